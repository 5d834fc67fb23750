//! The quantities that the scale benchmark varies, and how it measures each one.

use clap::ValueEnum;
use harness::{
    HttpClients, LoadResult, RESERVATION_REFUSED_STATUS, RunOptions, RunningDeployment, binary_under_test,
};

use crate::peer_client::{AfterHold, PeerProtocolClient};
use crate::product_id::product_id_on_shard;

/// The quantity that is scaled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Dimension {
    /// The number of live holds.
    Holds,
    /// The number of products that are being reserved, all on one shard.
    Products,
    /// The number of shards, all under equal load.
    Shards,
    /// The number of HTTP connections. All their requests are refused as sold out.
    Connections,
}

/// Number of clients that call the cluster concurrently.
const CALLER_COUNT: usize = 16;
/// Number of holds that one call requests during the measurement.
const HOLDS_PER_CALL: usize = 100;
/// Maximum number of holds that one call requests while the cluster is filled before the measurement.
const PRELOAD_HOLDS_PER_CALL: usize = 8_189;
/// Shard count when another dimension is scaled.
const DEFAULT_SHARD_COUNT: u16 = 3;

/// The results of one measurement round.
pub(crate) struct RoundResult {
    pub(crate) responses_per_second: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    /// CPU time that the nodes spent per response, in microseconds.
    pub(crate) cpu_us_per_response: f64,
}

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
    pub(crate) fn measure(self, size: usize, options: &RunOptions) -> Vec<RoundResult> {
        let binary = binary_under_test(env!("CARGO_BIN_EXE_flashsale"));
        let shard_count =
            if self == Dimension::Shards { u16::try_from(size).unwrap() } else { DEFAULT_SHARD_COUNT };
        let cluster = RunningDeployment::start_cluster(
            &binary,
            &[("FLASHSALE__CLUSTER__SHARDS", &shard_count.to_string())],
        );
        let duration = options.round_duration();
        if self == Dimension::Connections {
            let mut clients = HttpClients::connect(&cluster.addresses, size);
            // The cluster starts with one demo product, which the clients reserve. Sell it out first, so that
            // every measured request is refused.
            clients.run_closed_loop(duration, RESERVATION_REFUSED_STATUS);
            return measure_rounds(&cluster, options, || {
                clients.run_closed_loop(duration, RESERVATION_REFUSED_STATUS)
            });
        }
        let products: Vec<String> = match self {
            Dimension::Products => {
                (0..size).map(|number| product_id_on_shard(0, shard_count, number)).collect()
            }
            Dimension::Shards => {
                (0..shard_count).map(|shard| product_id_on_shard(shard, shard_count, 0)).collect()
            }
            _ => vec![product_id_on_shard(0, shard_count, 0)],
        };
        cluster.create_products(&products);
        let products: Vec<&str> = products.iter().map(String::as_str).collect();
        let client = PeerProtocolClient::connect(&cluster, &products, shard_count);
        let live_hold_count = if self == Dimension::Holds { size } else { HOLDS_PER_CALL };
        client.create_holds(live_hold_count, HOLDS_PER_CALL.max(PRELOAD_HOLDS_PER_CALL.min(live_hold_count)));
        measure_rounds(&cluster, options, || {
            client.run_closed_loop(CALLER_COUNT, HOLDS_PER_CALL, duration, AfterHold::Cancel)
        })
    }
}

fn measure_rounds(
    cluster: &RunningDeployment,
    options: &RunOptions,
    mut run_load: impl FnMut() -> LoadResult,
) -> Vec<RoundResult> {
    let measure_round = |_| {
        let cpu_before = cluster.cpu_nanos();
        let result = run_load();
        assert_eq!(
            result.unexpected_count, 0,
            "{} requests had the expected result, but others did not",
            result.expected_count
        );
        let cpu_us_per_response = result.micros_per_request(cluster.cpu_nanos() - cpu_before);
        RoundResult {
            responses_per_second: result.expected_per_second(),
            p50_ms: result.latency_ms(0.5),
            p99_ms: result.latency_ms(0.99),
            cpu_us_per_response,
        }
    };
    (0..options.round_count()).map(measure_round).collect()
}
