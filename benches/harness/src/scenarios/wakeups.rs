//! Counts how often a node's main thread wakes its HTTP thread, a cost that instruction counts miss.

use std::path::Path;
use std::process::ExitCode;

use cluster::Product;
use procfs::process::Process;
use serde_json::json;

use crate::load::{HttpClients, RESERVATION_REFUSED_STATUS, Workload};
use crate::measure::min_median_max;
use crate::nodes::{Nodes, RUNTIME, Topology, production_settings};
use crate::options::RunOptions;
use crate::report::ScenarioReport;

const CLIENT_COUNT: usize = 256;

#[derive(clap::Args)]
#[command(mut_arg("seconds", |arg| arg.default_value("1")))]
pub(crate) struct Options {
    #[command(flatten)]
    run: RunOptions,
    /// Fail if the wake-ups per refusal exceed this number.
    #[arg(long)]
    budget: Option<f64>,
}

pub(crate) fn run(options: &Options, binary: &Path) -> ExitCode {
    let figures = min_median_max(&count_rounds(&options.run, binary), f64::clone);
    let [min, median, max] = figures;
    let exceeded_budget = options.budget.filter(|&budget| median > budget);

    let verdict = exceeded_budget.map(|budget| format!(", over its budget of {budget}")).unwrap_or_default();
    let report = ScenarioReport {
        text: format!("Wake-ups per refusal: {median:.3} ({min:.3} to {max:.3}){verdict}\n"),
        json: json!({ "wakeups": figures }),
        ratio_rows: Vec::new(),
    };
    report.print(&options.run);
    if exceeded_budget.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// Returns the wake-ups per refusal in each round.
fn count_rounds(options: &RunOptions, binary: &Path) -> Vec<f64> {
    let topology =
        Topology { storage_node_count: 1, shard_count: 1, threads_per_node: Some(2), ..Topology::default() };
    let mut nodes = Nodes::create(binary, topology, production_settings());
    RUNTIME.block_on(nodes.launcher.start_all());
    RUNTIME.block_on(nodes.launcher.api.put_product(&Product::new("sample", 0)));
    let mut clients =
        HttpClients::with_workload(&[nodes.http_address(0)], CLIENT_COUNT, &Workload::default());

    // This thread serves no client, and the log has its own. Its `write` calls therefore go to an eventfd.
    let main_thread = Process::new(nodes.pids()[0]).unwrap().task_main_thread().unwrap();
    let write_count = || main_thread.io().expect("the kernel has I/O accounting").syscw;

    let mut rounds = Vec::new();
    for _ in 0..options.round_count() {
        let count_before = write_count();
        let result = clients.run_closed_loop(options.round_duration(), RESERVATION_REFUSED_STATUS);
        assert_eq!(result.unexpected_count, 0, "some attempts were not refused as sold out");
        rounds.push((write_count() - count_before) as f64 / result.expected_count as f64);
    }
    rounds
}
