//! Measures how long a shard is unavailable after its leader is killed or shut down gracefully.
//!
//! A client sends back-to-back requests to the other two nodes of a cluster with default timeouts. The outage
//! is the longest gap between two definite responses.
//!
//! Run with `cargo bench --bench failover`. After `--`, `--times 3` sets the number of repetitions and
//! `--json` prints one JSON object.

#![allow(clippy::print_stdout, missing_docs, reason = "benchmarks print results and panic on errors")]

mod buyer;

use std::time::Duration;

use clap::Parser;
use cluster::{Cluster, Product, Settings};
use serde_json::{Value, json};

use buyer::Buyer;

/// Benchmark options.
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
    let mut cluster = Cluster::start(Settings::alone()).await;
    let product = Product::new("shoe", 1_000_000_000);
    cluster.api.put(&product).await;
    let (mut killed, mut stopped) = (Vec::new(), Vec::new());
    for _ in 0..options.times {
        killed.push(outage(&mut cluster, &product, Cluster::ends_at_once).await);
        stopped.push(outage(&mut cluster, &product, Cluster::ends_in_order).await);
    }
    tell(&[("killed", killed), ("told to stop", stopped)], options.json);
}

/// Ways to stop a node.
trait Ends {
    async fn ends_at_once(&mut self, node: u64);
    async fn ends_in_order(&mut self, node: u64);
}

impl Ends for Cluster {
    async fn ends_at_once(&mut self, node: u64) {
        self.kill(&[node]);
    }

    async fn ends_in_order(&mut self, node: u64) {
        let status = self.stop(node).await;
        assert!(status.success(), "graceful shutdown failed: {status}");
    }
}

/// Stops the product's leader, measures the outage and restarts the node.
async fn outage(
    cluster: &mut Cluster,
    product: &Product,
    ends: impl AsyncFnOnce(&mut Cluster, u64),
) -> Duration {
    let leader = cluster.leader_of(&product.id).await;
    let buyer = Buyer::enter(cluster.api.clone(), cluster.others(leader), &product.id).await;
    ends(cluster, leader).await;
    let longest = buyer.leave().await;
    cluster.start_node(leader);
    cluster.ready().await;
    longest
}

fn tell(all: &[(&str, Vec<Duration>)], as_json: bool) {
    let millis = |outage: &Duration| outage.as_secs_f64() * 1e3;
    if as_json {
        let all: Vec<Value> = all
            .iter()
            .map(|(leader, outages)| {
                let each: Vec<f64> = outages.iter().map(millis).collect();
                json!({ "leader": leader, "outage_ms": harness::spread(outages, millis), "outages_ms": each })
            })
            .collect();
        return println!("{}", json!({ "failover": all }));
    }
    println!("{:<13} {:>5} {:>9} {:>9} {:>9}", "leader", "times", "min ms", "median ms", "max ms");
    for (leader, outages) in all {
        let [least, median, most] = harness::spread(outages, millis);
        println!("{leader:<13} {:>5} {least:>9.0} {median:>9.0} {most:>9.0}", outages.len());
    }
}
