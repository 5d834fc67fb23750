//! The scaling dimensions and how each is measured.

use clap::ValueEnum;
use harness::{
    AfterHold, HttpClients, PeerClient, RunOptions, Server, binary_under_test, create_products,
    product_id_on_shard,
};

use crate::row::Round;

/// The quantity that is scaled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Dimension {
    /// Live holds.
    Holds,
    /// Products receiving holds, all on one shard.
    Products,
    /// Shards, all under equal load.
    Shards,
    /// HTTP connections, whose attempts are all refused.
    Connections,
}

/// Number of concurrent callers, and holds per call.
const CALLERS: usize = 16;
const CHUNK: usize = 100;
/// Holds per call when creating the initial live holds.
const PRELOAD_CHUNK: usize = 8_189;
/// Shard count when another dimension is scaled.
const SHARDS: u16 = 3;
/// More stock per product than a run can hold.
const UNITS: u32 = 999_000_000;
const REFUSED: u16 = 409;

impl Dimension {
    /// Returns the sizes to measure, in ascending order.
    pub(crate) fn sizes(self) -> &'static [usize] {
        match self {
            Dimension::Holds => &[1_000, 10_000, 100_000, 1_000_000, 10_000_000],
            Dimension::Products => &[1, 100, 10_000],
            Dimension::Shards => &[1, 4, 16],
            Dimension::Connections => &[64, 512, 4_096, 10_000],
        }
    }

    /// Starts a cluster and measures it at `size`.
    pub(crate) fn measure(self, size: usize, options: &RunOptions) -> Vec<Round> {
        let binary = binary_under_test(env!("CARGO_BIN_EXE_flashsale"));
        let shards = if self == Dimension::Shards { u16::try_from(size).unwrap() } else { SHARDS };
        let cluster = Server::cluster(&binary, &[("FLASHSALE__CLUSTER__SHARDS", &shards.to_string())]);
        if self == Dimension::Connections {
            return measure_refusals(&cluster, size, options);
        }
        let products: Vec<String> = match self {
            Dimension::Products => (0..size).map(|number| product_id_on_shard(0, shards, number)).collect(),
            Dimension::Shards => (0..shards).map(|shard| product_id_on_shard(shard, shards, 0)).collect(),
            _ => vec![product_id_on_shard(0, shards, 0)],
        };
        create_products(&cluster, &products, UNITS);
        let products: Vec<&str> = products.iter().map(String::as_str).collect();
        let client = PeerClient::connect(&cluster, &products, shards);
        let live = if self == Dimension::Holds { size } else { CHUNK };
        client.hold_all(live, CHUNK.max(PRELOAD_CHUNK.min(live)));
        (0..options.rounds()).map(|_| measure_holds(&cluster, &client, options)).collect()
    }
}

fn measure_holds(cluster: &Server, client: &PeerClient, options: &RunOptions) -> Round {
    let before = cluster.cpu_nanos();
    let result = client.run_closed_loop(CALLERS, CHUNK, options.round_duration(), AfterHold::Cancel);
    let count = result.held as f64;
    assert_eq!(result.rejected, 0, "{count} holds were granted, but others were rejected");
    Round {
        rate: count / result.elapsed.as_secs_f64(),
        p50: result.latency.value_at_quantile(0.5) as f64 / 1e3,
        p99: result.latency.value_at_quantile(0.99) as f64 / 1e3,
        cpu: (cluster.cpu_nanos() - before) as f64 / 1e3 / count,
    }
}

fn measure_refusals(cluster: &Server, connections: usize, options: &RunOptions) -> Vec<Round> {
    let mut clients = HttpClients::connect(&cluster.addresses, connections);
    // Sell out the sample product.
    clients.run_closed_loop(options.round_duration(), REFUSED);
    let round = |_| {
        let before = cluster.cpu_nanos();
        let result = clients.run_closed_loop(options.round_duration(), REFUSED);
        let count = result.expected as f64;
        assert_eq!(result.unexpected, 0, "{count} responses had status {REFUSED}, but others did not");
        Round {
            rate: count / result.elapsed.as_secs_f64(),
            p50: result.latency.value_at_quantile(0.5) as f64 / 1e3,
            p99: result.latency.value_at_quantile(0.99) as f64 / 1e3,
            cpu: (cluster.cpu_nanos() - before) as f64 / 1e3 / count,
        }
    };
    (0..options.rounds()).map(round).collect()
}
