//! Benchmarks the ways to scale a cluster out, such as adding nodes, gateways or shards, or splitting
//! a product's stock across shards.
//!
//! All nodes share this machine, so more capacity shows as less CPU time on the busiest node, not as more
//! throughput.

mod cpu_distribution;
mod fixture;
mod load_measurement;
mod shard_counts;

use std::path::Path;

use clap::{Args, Subcommand, value_parser};

use crate::nodes::Topology;
use crate::options::RunOptions;
use crate::scenarios::batch_reservations;

#[derive(Subcommand)]
pub(crate) enum Scenario {
    /// Compare the cost of granting reservations on six nodes and on three.
    Nodes(LoadOptions),
    /// Compare granted and refused reservation requests for a product whose stock is split across six shards
    /// (lanes) and for a product on one shard.
    Lanes(LoadOptions),
    /// Measure each node's CPU time per reservation request, sent either directly to the leader or through a
    /// gateway.
    Gateway(LoadOptions),
    /// Measure startup time, idle cost, throughput and failover time for different numbers of shards.
    Shards(shard_counts::Options),
}

#[derive(Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("9")), mut_arg("seconds", |arg| arg.default_value("1")))]
pub(crate) struct LoadOptions {
    #[command(flatten)]
    run: RunOptions,
    /// Number of clients that send one reservation request at a time.
    #[arg(long, default_value_t = 256, value_parser = value_parser!(u16).range(1..))]
    connections: u16,
    /// Number of reservation requests in a batch.
    #[arg(long, default_value_t = batch_reservations::DEFAULT_BATCH_SIZE, default_value_if("quick", "true", "12"))]
    #[arg(value_parser = value_parser!(u16).range(1..=1_000))]
    batch_size: u16,
    /// Number of clients that send batches.
    #[arg(long, default_value_t = 24, value_parser = value_parser!(u16).range(1..))]
    batch_connections: u16,
    /// Each node's `limits.threads` setting [default: the server's].
    #[arg(long, value_parser = value_parser!(u16).range(1..))]
    threads: Option<u16>,
    /// The `cluster.heartbeat` setting in milliseconds. The election timeout is 3 to 6 times as long
    /// [default: 100].
    #[arg(long, value_parser = value_parser!(u64).range(10..=10_000))]
    heartbeat_ms: Option<u64>,
}

impl LoadOptions {
    fn topology(&self, storage_node_count: u16, shard_count: u16) -> Topology {
        let default = Topology::default();
        let heartbeat_ms = self.heartbeat_ms.unwrap_or(default.heartbeat_ms);
        Topology { storage_node_count, shard_count, threads_per_node: self.threads, heartbeat_ms, ..default }
    }
}

pub(crate) fn run(scenario: &Scenario, binary: &Path) {
    let (mut report, load) = match scenario {
        Scenario::Nodes(options) => (cpu_distribution::compare_node_counts(options, binary), options),
        Scenario::Lanes(options) => (cpu_distribution::compare_lane_counts(options, binary), options),
        Scenario::Gateway(options) => {
            (cpu_distribution::compare_gateway_with_leader(options, binary), options)
        }
        Scenario::Shards(options) => (shard_counts::run(options, binary), &options.load),
    };
    report.text = format!(
        "{}\n\n{}",
        report.text.trim_end(),
        crate::scenarios::summary_table::format_markdown(&report.ratio_rows)
    );
    report.print(&load.run);
}
