//! Measures the CPU time needed to refuse a reservation request, and compares it with a minimal web server.
//!
//! A cluster whose product is sold out receives requests, each with a new buyer id and idempotency key. A
//! bare axum server receives the same load. It parses the body, reads the buyer id and idempotency key
//! headers, and returns a response of the same length. The servers compete with the client for this machine's
//! cores, so the benchmark compares server CPU time instead of throughput.

use std::path::Path;

use clap::Args;

use crate::baselines::Baseline;
use crate::load::RESERVATION_REFUSED_STATUS;
use crate::measure::comparison::{Comparison, Metric};
use crate::report::ScenarioReport;
use crate::server_setup::{CommonOptions, LoadSetup};

#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) common: CommonOptions,
    /// Also measure a cluster with all rate and connection limits enabled.
    #[arg(long)]
    limited: bool,
    /// Send the requests over shared HTTP/2 connections.
    #[arg(long)]
    http2: bool,
}

pub(crate) fn run(options: &Options, binary: &Path) -> ScenarioReport {
    let setup = LoadSetup::new(&options.common.http, RESERVATION_REFUSED_STATUS).with_http2(options.http2);
    let cluster = setup.start_cluster_target("flashsale", binary);
    let limited_cluster = options.limited.then(|| {
        LoadSetup { has_rate_limits: true, ..setup.clone() }.start_cluster_target("with limits", binary)
    });
    let bare_server = setup.start_baseline_target(Baseline::Bare, &cluster);
    let comparison = Comparison::run(
        [Some(cluster), limited_cluster, setup.start_other_build_target(&options.common), bare_server],
        &options.common,
    );
    let bare_name = Baseline::Bare.name();
    let row =
        comparison.ratio_row("Refusal: CPU time of all nodes ÷ bare axum", Metric::CpuPerRequest, bare_name);
    comparison.report("attempts", &[bare_name], [row])
}
