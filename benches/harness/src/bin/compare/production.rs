//! Measures what a public deployment adds to the cost of a reservation request: TLS, JWTs, rate limits and
//! new connections, one factor at a time and all together.
//!
//! The baselines do the same work with the same libraries: rustls with ring and the cluster's certificate,
//! ring for JWT signatures, and governor for rate limits. With TLS, the nodes also encrypt the traffic
//! between them.

use std::path::Path;

use clap::{Args, ValueEnum};
use harness::{GRANTED, HttpOptions, REFUSED};

use crate::baselines::Baseline;
use crate::comparison::{Comparison, Metric};
use crate::report::Report;
use crate::setup::{CommonOptions, Setup};

#[derive(Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("9")), mut_arg("seconds", |arg| arg.default_value("0.5")))]
pub(crate) struct Options {
    /// The parts to run [default: every part].
    #[arg(value_enum)]
    parts: Vec<Part>,
    #[command(flatten)]
    pub(crate) common: CommonOptions,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Part {
    /// Refusals over TLS with keep-alive.
    Tls,
    /// Refusals with ES256 tokens that are signed in advance and sent once.
    Jwt,
    /// Refusals with every rate limit enabled, at thresholds that the load does not reach.
    Limits,
    /// Refusals with a new connection for each buyer.
    Connection,
    /// Refusals with all four factors, so that each buyer needs a full TLS handshake.
    All,
    /// Holds with all four factors, beside axum with Redis.
    Holds,
}

impl Part {
    pub(crate) fn setup(self, options: &HttpOptions) -> Setup {
        let has = |factor| self == factor || matches!(self, Part::All | Part::Holds);
        let mut setup = Setup::new(options, if self == Part::Holds { GRANTED } else { REFUSED });
        setup.has_limits = has(Part::Limits);
        setup.load.workload.uses_tls = has(Part::Tls);
        setup.load.workload.reconnects = has(Part::Connection);
        if has(Part::Jwt) { setup.with_jwts() } else { setup }
    }

    pub(crate) fn baseline(self) -> Baseline {
        if self == Part::Holds { Baseline::Redis } else { Baseline::Bare }
    }

    fn measurement(self) -> &'static str {
        match self {
            Part::Tls => "Refusal over TLS with keep-alive: CPU time ÷ axum",
            Part::Jwt => "Refusal with a first-seen JWT: CPU time ÷ axum",
            Part::Limits => "Refusal with limits on: CPU time ÷ axum",
            Part::Connection => "Refusal on a new connection: CPU time ÷ axum",
            Part::All => "Refusal with TLS, a first-seen JWT, limits and a new connection: CPU time ÷ axum",
            Part::Holds => {
                "Holds per second with TLS, first-seen JWTs, limits and new connections ÷ axum + Redis"
            }
        }
    }
}

pub(crate) fn run(options: &Options, binary: &Path) -> Report {
    let parts = if options.parts.is_empty() { Part::value_variants() } else { &options.parts };
    Report::join(parts.iter().map(|&part| run_part(part, &options.common, binary)))
}

fn run_part(part: Part, options: &CommonOptions, binary: &Path) -> Report {
    let setup = part.setup(&options.http);
    let cluster = setup.cluster("flashsale", binary);
    let baseline = setup.baseline(part.baseline(), &cluster);
    let comparison = Comparison::run([Some(cluster), setup.against(options), baseline], options);
    let (metric, baseline) =
        (if part == Part::Holds { Metric::Rate } else { Metric::Cpu }, part.baseline().name());
    let row = comparison.row(part.measurement(), metric, baseline, "");
    comparison.report(part.to_possible_value().unwrap().get_name(), &[baseline], [row])
}
