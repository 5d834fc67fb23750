//! Measures how the number of past orders affects a node's memory, its restart time, and the time to list a
//! buyer's orders.
//!
//! The benchmark compares two one-node clusters. The larger has ten times as many orders as the smaller. Both
//! start from snapshots of sales that ended days ago, and each order has its own buyer. The nodes first serve
//! the orders from memory, then archive them (move them to files), and then take turns restarting. The files
//! stay in the page cache.

mod fixture;
mod past_sales;

use std::path::Path;
use std::time::{Duration, Instant};

use clap::{Args, value_parser};
use serde_json::json;

use self::fixture::NodeFixture;
use crate::measure::min_median_max;
use crate::options::RunOptions;

/// How many times the benchmark lists orders after each start of a node, each time for a different buyer.
const LIST_REQUESTS_PER_START: u64 = 200;
/// The maximum number of measurement rounds before archiving. These rounds are slow, because each one starts
/// a node, which loads all of its live (not yet archived) orders.
const LIVE_ROUNDS_MAX: usize = 3;
/// Time for the allocator to return freed memory to the system.
const IDLE_TIME: Duration = Duration::from_secs(5);

#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    run: RunOptions,
    /// Number of orders of the larger node.
    #[arg(long, default_value_t = 3_000_000, default_value_if("quick", "true", "30000"))]
    #[arg(value_parser = value_parser!(u64).range(1_000..))]
    orders: u64,
    /// Number of orders of the smaller node. The default is a tenth of `--orders`.
    #[arg(long, value_parser = value_parser!(u64).range(100..))]
    baseline_orders: Option<u64>,
}

/// The samples of one quantity on one node.
struct Series {
    name: &'static str,
    samples: Vec<f64>,
}

/// One node's measurements, in the order in which they were first taken.
#[derive(Default)]
struct NodeMeasurements(Vec<Series>);

impl NodeMeasurements {
    fn record(&mut self, name: &'static str, sample: f64) {
        match self.0.iter_mut().find(|series| series.name == name) {
            Some(series) => series.samples.push(sample),
            None => self.0.push(Series { name, samples: vec![sample] }),
        }
    }
}

pub(crate) async fn run(options: &Options, binary: &Path) {
    let order_counts = [options.baseline_orders.unwrap_or(options.orders / 10), options.orders];
    let started_at = Instant::now();
    let log = |step: &str| eprintln!("{:>4} s  {step}", started_at.elapsed().as_secs());

    log("writing the snapshots");
    let mut nodes =
        order_counts.map(|orders| (NodeFixture::prepare(binary, orders), NodeMeasurements::default()));
    log("listing live orders");
    for _ in 0..options.run.round_count().min(LIVE_ROUNDS_MAX) {
        for (fixture, results) in &mut nodes {
            measure_before_archiving(fixture, results).await;
        }
    }
    for (fixture, results) in &mut nodes {
        log(&format!("archiving {} orders", fixture.order_count));
        measure_archiving(fixture, results).await;
    }
    log("restarting");
    for _ in 0..options.run.round_count() {
        for (fixture, results) in &mut nodes {
            measure_restart(fixture, results).await;
        }
    }
    log("done");
    print_report(order_counts, &nodes.map(|(_, results)| results), options.run.json);
}

async fn measure_before_archiving(fixture: &mut NodeFixture, results: &mut NodeMeasurements) {
    results.record("live: start until ready, ms", millis(fixture.start("off").await));
    results.record("live: first order list, ms", millis(fixture.time_next_order_list().await));
    results.record("live: memory, MiB", fixture.memory_mib());
    for _ in 0..LIST_REQUESTS_PER_START {
        results.record("live: median order list, ms", millis(fixture.time_next_order_list().await));
    }
    fixture.stop().await;
}

async fn measure_archiving(fixture: &mut NodeFixture, results: &mut NodeMeasurements) {
    fixture.start("0s").await;
    let ready_at = Instant::now();
    fixture.wait_until_archived().await;
    results.record("archiving: until all orders are in files, ms", millis(ready_at.elapsed()));
    // Wait until the node has indexed every archive file: listing orders is retried until then.
    fixture.time_next_order_list().await;
    results.record("archiving: until they are indexed, ms", millis(ready_at.elapsed()));
    fixture.wait_for_snapshots().await;
    results.record("archiving: until they left the snapshots, ms", millis(ready_at.elapsed()));
    results.record("archived: memory right after archiving, MiB", fixture.memory_mib());
    cluster::let_time_pass(IDLE_TIME).await;
    results.record("archived: memory 5 s later, MiB", fixture.memory_mib());
    fixture.stop().await;
}

async fn measure_restart(fixture: &mut NodeFixture, results: &mut NodeMeasurements) {
    let (startup_time, list_time) = (fixture.start("0s").await, fixture.time_next_order_list().await);
    results.record("archived: memory after restart and a read, MiB", fixture.memory_mib());
    results.record("archived: restart until ready, ms", millis(startup_time));
    results.record("archived: restart until first read, ms", millis(startup_time + list_time));
    results.record("archived: first order list, ms", millis(list_time));
    for _ in 0..LIST_REQUESTS_PER_START {
        results.record("archived: median order list, ms", millis(fixture.time_next_order_list().await));
    }
    // Also measure a restart after a crash, when the node may have to repair its index of archived orders.
    fixture.kill();
    let (startup_time, list_time) = (fixture.start("0s").await, fixture.time_next_order_list().await);
    results.record("archived: SIGKILL, restart until ready, ms", millis(startup_time));
    results.record("archived: SIGKILL, restart until first read, ms", millis(startup_time + list_time));
    fixture.stop().await;
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

fn print_report(order_counts: [u64; 2], [baseline, large]: &[NodeMeasurements; 2], is_json: bool) {
    let rows = baseline.0.iter().zip(&large.0).map(|(baseline, large)| {
        let medians = [baseline, large].map(|series| min_median_max(&series.samples, |&sample| sample)[1]);
        (large.name, medians, medians[1] / medians[0])
    });
    if is_json {
        let rows =
            rows.map(|(name, medians, ratio)| json!({ "name": name, "medians": medians, "ratio": ratio }));
        return println!("{}", json!({ "orders": order_counts, "results": Vec::from_iter(rows) }));
    }
    println!("{:<48}{:>11}{:>11}{:>7}", "orders", order_counts[0], order_counts[1], "ratio");
    for (name, [baseline, large], ratio) in rows {
        println!("{name:<48}{baseline:>11.2}{large:>11.2}{ratio:>7.2}");
    }
}
