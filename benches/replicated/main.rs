//! Measures the cost of a replicated hold without HTTP.
//!
//! A client sends reservation requests to a shard leader of a three-node cluster, over the peer
//! (node-to-node) protocol. The benchmark varies the chunk size (requests per call) and the number of
//! concurrent callers. Each hold has a new buyer and idempotency key, and is durable on a quorum before the
//! response. The nodes and the client share this machine, and the client's CPU time is included. Requests
//! that exceed the leader's queue limit are rejected but still cost CPU time.
//!
//! Run with `cargo bench --bench replicated`. After `--`, `--quick` runs a smoke test, `--json` prints one
//! JSON object, `--callers` and `--chunks` select the sizes, `--against PATH` adds another build, and
//! `--stages` breaks the nodes' CPU time down by stage.

#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

#[path = "../shared/peer_client.rs"]
mod peer_client;
mod table;

use std::path::Path;
use std::time::Duration;

use clap::Parser;
use harness::{AnalysisOptions, CpuProfile, RunOptions, RunningDeployment, binary_under_test, cpu_time};
use peer_client::{AfterHold, PeerProtocolClient};
use table::{CaseResults, RoundResult};

/// The same allocator as the server, because the client plays the part of a node that forwards requests.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    run: RunOptions,
    #[command(flatten)]
    analysis: AnalysisOptions,
    /// Numbers of concurrent callers to measure.
    #[arg(long, value_delimiter = ',', default_value = "1,8,256")]
    callers: Vec<usize>,
    /// Chunk sizes (holds per call) to measure.
    #[arg(long, value_delimiter = ',', default_value = "1,100,1000,8189")]
    chunks: Vec<usize>,
}

/// Duration of the unmeasured load on a new cluster.
const WARM_UP_DURATION: Duration = Duration::from_millis(500);
/// The metrics that count the Raft log's written bytes, disk syncs and entries, in that order.
const RAFT_LOG_COUNTERS: [&str; 3] = [
    "flashsale_log_written_bytes_total",
    "flashsale_log_sync_duration_seconds_count",
    "flashsale_batch_commands_count",
];

/// A running cluster of one flashsale build, and its client.
struct RunningBuild {
    client: PeerProtocolClient,
    cluster: RunningDeployment,
}

fn main() {
    let options = Options::parse();
    let fdatasync_micros = harness::measure_fdatasync_micros();
    let cases = options.callers.iter().flat_map(|&callers| {
        options.chunks.iter().map(move |&chunk_size| CaseResults::new(callers, chunk_size))
    });
    let cases: Vec<CaseResults> = cases.map(|case| measure_case(case, &options)).collect();
    table::print_results(&cases, fdatasync_micros, options.run.json);
}

/// Measures one row of the result table on new clusters, so that holds from earlier rows do not affect it.
fn measure_case(mut case: CaseResults, options: &Options) -> CaseResults {
    let build = start_build(&binary_under_test(env!("CARGO_BIN_EXE_flashsale")));
    let baseline = options.analysis.against.as_deref().map(start_build);
    let duration = options.run.round_duration();
    for _ in 0..options.run.round_count() {
        case.rounds.push(measure_round(&build, &case, duration));
        case.baseline_rounds
            .extend(baseline.as_ref().map(|baseline| measure_round(baseline, &case, duration)));
    }
    case.cpu_profile =
        options.analysis.profile_duration().map(|duration| record_profile(&build, &case, duration));
    case
}

fn start_build(binary: &Path) -> RunningBuild {
    let cluster = RunningDeployment::start_cluster(binary, &[]);
    cluster.add_stock_to_sample_product(binary);
    let client = PeerProtocolClient::connect(&cluster, &["sample"], 3);
    client.run_closed_loop(8, 100, WARM_UP_DURATION, AfterHold::Keep);
    RunningBuild { client, cluster }
}

fn record_profile(
    RunningBuild { client, cluster }: &RunningBuild,
    case: &CaseResults,
    duration: Duration,
) -> CpuProfile {
    let run_load =
        || drop(client.run_closed_loop(case.caller_count, case.holds_per_call, duration, AfterHold::Keep));
    CpuProfile::record(
        &cluster.pids,
        case.median(|round| round.cpu_us_per_hold - round.client_cpu_us_per_hold),
        duration,
        run_load,
    )
}

fn measure_round(
    RunningBuild { client, cluster }: &RunningBuild,
    case: &CaseResults,
    duration: Duration,
) -> RoundResult {
    let cpu_nanos = || [cluster.cpu_nanos(), cpu_time::total_nanos(std::process::id().try_into().unwrap())];
    let (counters_before, cpu_before) = (cluster.read_counters(RAFT_LOG_COUNTERS), cpu_nanos());
    let result = client.run_closed_loop(case.caller_count, case.holds_per_call, duration, AfterHold::Keep);
    let cpu_after = cpu_nanos();
    let [nodes_cpu, client_cpu] =
        [0, 1].map(|index| (cpu_after[index] as f64 - cpu_before[index] as f64) / 1e3);
    let counters_after = cluster.read_counters(RAFT_LOG_COUNTERS);
    let [bytes, syncs, entries] = std::array::from_fn(|index| counters_after[index] - counters_before[index]);
    assert!(result.expected_count > 0, "no hold was granted and {} were rejected", result.unexpected_count);
    let (hold_count, seconds) = (result.expected_count as f64, result.elapsed.as_secs_f64());
    RoundResult {
        holds_per_second: result.expected_per_second(),
        rejected_fraction: result.unexpected_count as f64 / (hold_count + result.unexpected_count as f64),
        p50_ms: result.latency_ms(0.5),
        p99_ms: result.latency_ms(0.99),
        cpu_us_per_hold: (nodes_cpu + client_cpu) / hold_count,
        client_cpu_us_per_hold: client_cpu / hold_count,
        log_bytes_per_hold: bytes / hold_count,
        log_entries_per_second: entries / seconds,
        disk_syncs_per_second: syncs / seconds,
    }
}
