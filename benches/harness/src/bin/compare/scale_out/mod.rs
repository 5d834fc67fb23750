//! Scenarios for clusters with more nodes, lanes (a product's stock split over shards), gateways, zones or
//! shards. All nodes share this machine, so more capacity shows as less CPU time on the busiest node, not as
//! more throughput.

mod capacity;
mod case;
mod delay_proxy;
mod fixture;
mod regions;
mod replica_moves;
mod shards;

use std::path::Path;

use clap::{Args, Subcommand, value_parser};
use harness::RunOptions;

use crate::batch;
use crate::cluster::Topology;

#[derive(Subcommand)]
pub(crate) enum Scenario {
    /// Holds on six nodes, beside three.
    Nodes(LoadOptions),
    /// Holds and refusals of one product with six lanes, beside one lane.
    Lanes(LoadOptions),
    /// What a leader, a follower and a gateway spend on an attempt, with and without the gateway.
    Gateway(LoadOptions),
    /// Holds while replicas move to a new node, beside holds before that.
    Moves(replica_moves::Options),
    /// Latency and throughput with a delay between three zones.
    Regions(regions::Options),
    /// Start, idle cost, throughput and failover by number of shards.
    Shards(shards::Options),
}

#[derive(Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("9")), mut_arg("seconds", |arg| arg.default_value("1")))]
pub(crate) struct LoadOptions {
    #[command(flatten)]
    run: RunOptions,
    /// Number of clients of the single route.
    #[arg(long, default_value_t = 256, value_parser = value_parser!(u16).range(1..))]
    connections: u16,
    /// Number of attempts in a batch.
    #[arg(long, default_value_t = batch::DEFAULT_SIZE, default_value_if("quick", "true", "12"))]
    #[arg(value_parser = value_parser!(u16).range(1..=1_000))]
    batch_size: u16,
    /// Number of clients that send batches.
    #[arg(long, default_value_t = 24, value_parser = value_parser!(u16).range(1..))]
    batch_connections: u16,
    /// Each node's `limits.threads`. With 2, the main thread serves no HTTP requests.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u16).range(1..))]
    threads: u16,
    /// `cluster.heartbeat` in milliseconds; elections start after 3 to 6 times as long [default: 100, or twice the
    /// round trip if that is longer].
    #[arg(long, value_parser = value_parser!(u64).range(10..=10_000))]
    heartbeat_ms: Option<u64>,
}

impl LoadOptions {
    fn topology(&self, storage_nodes: u16, shards: u16) -> Topology {
        let default = Topology::default();
        let heartbeat_ms = self.heartbeat_ms.unwrap_or(default.heartbeat_ms);
        Topology { storage_nodes, shards, threads: self.threads, heartbeat_ms, ..default }
    }
}

pub(crate) fn run(scenario: &Scenario, binary: &Path) {
    let (mut report, load) = match scenario {
        Scenario::Nodes(options) => (capacity::compare_node_counts(options, binary), options),
        Scenario::Lanes(options) => (capacity::compare_lane_counts(options, binary), options),
        Scenario::Gateway(options) => (capacity::compare_gateway_with_leader(options, binary), options),
        Scenario::Moves(options) => (replica_moves::run(options, binary), &options.load),
        Scenario::Regions(options) => (regions::run(options, binary), &options.load),
        Scenario::Shards(options) => (shards::run(options, binary), &options.load),
    };
    report.text = format!("{}\n\n{}", report.text.trim_end(), crate::table::format_markdown(&report.rows));
    report.print(&load.run);
}
