//! Compares the CPU time of two binaries per single refusal and per single hold.
//!
//! Many buyers get a hold first, because a small state would fit in the CPU's caches and hide the cost of
//! lookups. Every measured attempt is by a further new buyer.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use clap::Args;

use super::batch_reservations::{DEFAULT_BATCH_CONNECTION_COUNT, DEFAULT_BATCH_SIZE};
use super::summary_table::format_markdown;
use crate::load::{HttpClients, RESERVATION_GRANTED_STATUS, RESERVATION_REFUSED_STATUS, Workload};
use crate::measure::comparison::{Comparison, Metric};
use crate::report::ScenarioReport;
use crate::server::Server;
use crate::server_setup::{CommonOptions, LoadSetup};

/// In the group of `sample`, and therefore on its shard.
const SOLD_OUT_PRODUCT: &str = "sample.gone";

#[derive(Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("61")), mut_arg("seconds", |arg| arg.default_value("0.5")))]
#[command(mut_arg("against", |arg| arg.required(true)))]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) common: CommonOptions,
    /// Number of buyers who get a hold in each cluster before the first round.
    #[arg(long, default_value_t = 1_000_000, default_value_if("quick", "true", "5000"))]
    buyers: u64,
}

pub(crate) fn run(Options { common, buyers }: &Options, binary: &Path) -> ScenarioReport {
    let holds = LoadSetup::new(&common.http, RESERVATION_GRANTED_STATUS);
    let mut refusals = LoadSetup::new(&common.http, RESERVATION_REFUSED_STATUS);
    refusals.load.workload.products = vec![SOLD_OUT_PRODUCT.to_owned()];
    let binaries = [("flashsale", binary), ("against", common.analysis.against.as_deref().unwrap())];
    let servers = binaries.map(|(name, binary)| {
        let server = holds.start_cluster(binary, &[]);
        server.put_product(SOLD_OUT_PRODUCT, 0);
        eprintln!("{}: {} buyers have a hold", binary.display(), fill(&server, *buyers));
        (name, Rc::new(server))
    });
    let mut report =
        ScenarioReport::join([("refusals", refusals), ("holds", holds)].map(|(title, setup)| {
            let targets =
                servers.iter().map(|(name, server)| Some(setup.warm_up_target(name, Rc::clone(server))));
            let comparison = Comparison::run(targets, common);
            let label = format!("Single {title}: CPU time of all nodes ÷ the other binary's");
            comparison.report(title, &[], [comparison.ratio_row(&label, Metric::CpuPerRequest, "against")])
        }));
    report.text += &format_markdown(&report.ratio_rows);
    report
}

/// Grants at least `buyer_count` holds, and returns their number.
pub(super) fn fill(server: &Server, buyer_count: u64) -> u64 {
    let workload = Workload { batch_size: Some(DEFAULT_BATCH_SIZE.into()), ..Workload::default() };
    let mut clients =
        HttpClients::with_workload(&server.addresses, DEFAULT_BATCH_CONNECTION_COUNT.into(), &workload);
    let (mut granted, mut failed) = clients.count_last_responses(RESERVATION_GRANTED_STATUS);
    while granted < buyer_count {
        let result = clients.run_closed_loop(Duration::from_millis(250), RESERVATION_GRANTED_STATUS);
        (granted, failed) = (granted + result.expected_count, failed + result.unexpected_count);
        assert!(failed < buyer_count.max(1_000_000), "{failed} attempts failed, and {granted} were granted");
    }
    server.wait_until_idle();
    granted
}
