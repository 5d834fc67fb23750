//! Measures how long a shard is unavailable after its leader is killed or shut down gracefully.
//!
//! The cluster has three nodes and default timeouts. A client sends back-to-back reservation requests to the
//! two followers. The outage is the longest gap between two responses that grant or refuse a request.
//!
//! Run with `cargo bench --bench failover`. After `--`, `--times 3` sets the number of repetitions and
//! `--json` prints one JSON object.

#![allow(clippy::print_stdout, reason = "benchmarks print results and panic on errors")]

mod probe;

use std::time::Duration;

use clap::Parser;
use cluster::{Cluster, ClusterSettings, Product};
use probe::OutageProbe;
use serde_json::{Value, json};

#[derive(Parser)]
struct Options {
    /// Number of repetitions of each scenario.
    #[arg(long, default_value_t = 20)]
    times: usize,
    /// Print the results as one JSON object.
    #[arg(long)]
    json: bool,
    #[arg(long, hide = true)]
    bench: bool,
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let options = Options::parse();
    let mut cluster = Cluster::start(ClusterSettings::with_exclusive_machine_use()).await;
    let product = Product::new("shoe", 1_000_000_000);
    cluster.api.put_product(&product).await;
    let (mut kill_outages, mut shutdown_outages) = (Vec::new(), Vec::new());
    for _ in 0..options.times {
        kill_outages.push(measure_outage(&mut cluster, &product, kill).await);
        shutdown_outages.push(measure_outage(&mut cluster, &product, shut_down).await);
    }
    print_results(&[("killed", kill_outages), ("told to stop", shutdown_outages)], options.json);
}

async fn kill(cluster: &mut Cluster, node: u64) {
    cluster.kill(&[node]);
}

async fn shut_down(cluster: &mut Cluster, node: u64) {
    let status = cluster.stop(node).await;
    assert!(status.success(), "graceful shutdown failed: {status}");
}

/// Stops the leader of the product's shard, measures the outage and restarts the node.
async fn measure_outage(
    cluster: &mut Cluster,
    product: &Product,
    stop_leader: impl AsyncFnOnce(&mut Cluster, u64),
) -> Duration {
    let leader = cluster.leader_of(&product.id).await;
    let probe = OutageProbe::start(cluster.api.clone(), cluster.other_nodes(leader), &product.id).await;
    stop_leader(cluster, leader).await;
    let longest_gap = probe.stop().await;
    cluster.start_node(leader);
    cluster.wait_until_ready().await;
    longest_gap
}

fn print_results(scenarios: &[(&str, Vec<Duration>)], as_json: bool) {
    let millis = |outage: &Duration| outage.as_secs_f64() * 1e3;
    if as_json {
        let scenarios: Vec<Value> = scenarios
            .iter()
            .map(|(scenario, outages)| {
                let outages_ms: Vec<f64> = outages.iter().map(millis).collect();
                json!({ "leader": scenario, "outage_ms": harness::min_median_max(outages, millis), "outages_ms": outages_ms })
            })
            .collect();
        return println!("{}", json!({ "failover": scenarios }));
    }
    println!("{:<13} {:>5} {:>9} {:>9} {:>9}", "leader", "times", "min ms", "median ms", "max ms");
    for (scenario, outages) in scenarios {
        let [min, median, max] = harness::min_median_max(outages, millis);
        println!("{scenario:<13} {:>5} {min:>9.0} {median:>9.0} {max:>9.0}", outages.len());
    }
}
