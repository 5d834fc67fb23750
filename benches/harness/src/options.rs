//! What a bench is told on its command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::contestant::Contestant;
use super::server::Server;

/// For how long it measures, and how it tells. As a bench is called by cargo, which adds `--bench`.
#[derive(Args)]
pub struct Pace {
    /// One short round.
    #[arg(long)]
    quick: bool,
    /// How often everything is measured.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// How many seconds a round takes. Many short rounds tell small differences apart where the machine's speed changes.
    #[arg(long, default_value_t = 4.0, value_parser = seconds)]
    seconds: f64,
    /// One JSON object.
    #[arg(long)]
    pub json: bool,
    #[arg(long, hide = true)]
    bench: bool,
}

impl Pace {
    /// Whether it is only to be seen that it runs.
    pub fn is_quick(&self) -> bool {
        self.quick
    }

    /// How often everything is measured.
    pub fn rounds(&self) -> usize {
        if self.quick { 1 } else { self.rounds.into() }
    }

    /// For how long each time.
    pub fn round(&self) -> Duration {
        Duration::from_secs_f64(if self.quick { 0.5 } else { self.seconds })
    }
}

fn seconds(text: &str) -> Result<f64, String> {
    let seconds = text.parse().ok().filter(|seconds| (0.1..=3600.0).contains(seconds));
    seconds.ok_or_else(|| "a number from 0.1 to 3600 is needed".to_owned())
}

/// The same for servers that answer HTTP.
#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    pub pace: Pace,
    /// How many clients ask at once, each by a connection of its own.
    #[arg(long, default_value_t = 64)]
    pub connections: usize,
}

/// How much is told of CPU time.
#[derive(Args)]
pub struct Detail {
    /// CPU time by stage and by function as well, from one more round in which `perf` takes samples.
    #[arg(long)]
    stages: bool,
}

impl Detail {
    /// For how long samples are taken, if they are.
    pub fn sampling(&self) -> Option<Duration> {
        self.stages.then_some(Duration::from_secs(5))
    }
}

/// What else is measured beside this build.
#[derive(Args)]
pub struct Against {
    /// Another build of flashsale.
    #[arg(long, value_name = "PATH")]
    pub against: Option<PathBuf>,
}

impl Against {
    /// A cluster of the other build, which answers with `status`, if one is named.
    pub fn start(&self, status: u16) -> Option<Contestant> {
        let other = self.against.as_ref()?;
        Some(Contestant::new("against", Server::cluster(other, &[]), status))
    }
}
