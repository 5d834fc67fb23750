//! Measures how much of a refusal's cost stays with the leader if a follower receives the attempt.

use std::path::Path;
use std::rc::Rc;

use clap::Args;

use super::batch_reservations::{DEFAULT_BATCH_CONNECTION_COUNT, DEFAULT_BATCH_SIZE};
use super::summary_table::format_markdown;
use crate::load::RESERVATION_REFUSED_STATUS;
use crate::measure::comparison::{Comparison, Metric};
use crate::nodes::{DEFAULT_NODE_COUNT, product_id_on_shard};
use crate::report::ScenarioReport;
use crate::server_setup::{CommonOptions, LoadSetup};

#[derive(Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("11")), mut_arg("seconds", |arg| arg.default_value("0.5")))]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) common: CommonOptions,
}

pub(crate) fn run(Options { common }: &Options, binary: &Path) -> ScenarioReport {
    let mut single = LoadSetup::new(&common.http, RESERVATION_REFUSED_STATUS);
    // The first node leads shard 0.
    single.load.workload.products = vec![product_id_on_shard("gone", 0, DEFAULT_NODE_COUNT)];
    let server = Rc::new(single.start_cluster(binary, &[]));
    let target = |setup: &LoadSetup, name, node, server: &Rc<_>| {
        let mut setup = setup.clone();
        setup.load.node = Some(node);
        Some(setup.warm_up_target(name, Rc::clone(server)))
    };
    let batched =
        single.clone().with_batches(DEFAULT_BATCH_SIZE.into(), DEFAULT_BATCH_CONNECTION_COUNT.into());
    let mut reports = Vec::from([("batched", &batched), ("single", &single)].map(|(title, setup)| {
        let targets = [target(setup, "follower", 1, &server), target(setup, "leader", 0, &server)];
        let comparison = Comparison::run(targets, common);
        let label = format!("Leader's CPU time per {title} refusal: received by a follower ÷ by itself");
        comparison.report(title, &[], [comparison.ratio_row(&label, Metric::FirstNodeCpu, "leader")])
    }));
    if let Some(other) = &common.analysis.against {
        single.load.connection_count = 1;
        let other = Rc::new(single.start_cluster(other, &[]));
        let comparison = Comparison::run(
            [target(&single, "follower", 1, &server), target(&single, "against", 1, &other)],
            common,
        );
        let label = "Refusals per second of one client of a follower ÷ the other binary's";
        reports.push(comparison.report(
            "light",
            &[],
            [comparison.ratio_row(label, Metric::RequestsPerSecond, "against")],
        ));
    }
    let mut report = ScenarioReport::join(reports);
    report.text += &format_markdown(&report.ratio_rows);
    report
}
