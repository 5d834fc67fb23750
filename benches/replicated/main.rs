//! Measures the cost of a replicated hold without HTTP.
//!
//! A client uses the peer protocol to send holds to a shard leader of a three-node cluster, for several chunk
//! sizes and numbers of concurrent callers. Each hold has a new buyer and idempotency key, and is durable on
//! a quorum before the response. The nodes and the client share this machine, and the client's CPU time is
//! included. Holds that exceed the leader's queue limit are rejected but still cost CPU time.
//!
//! Run with `cargo bench --bench replicated`. After `--`, `--quick` runs a smoke test, `--json` prints one
//! JSON object, `--callers` and `--chunks` select the sizes, `--against PATH` adds another build, and
//! `--stages` breaks the nodes' CPU time down by stage.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    missing_docs,
    reason = "benchmarks print results and panic on errors"
)]

mod table;

use std::path::Path;
use std::time::Duration;

use clap::Parser;

use harness::{Against, Detail, Insider, Pace, Profile, Server, Then, counters, measured, spent};
use table::{Round, Row};

/// The allocator that nodes use, since the client stands in for a node.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    pace: Pace,
    #[command(flatten)]
    against: Against,
    #[command(flatten)]
    detail: Detail,
    /// Numbers of concurrent callers to measure.
    #[arg(long, value_delimiter = ',', default_value = "1,8,256")]
    callers: Vec<usize>,
    /// Chunk sizes (holds per call) to measure.
    #[arg(long, value_delimiter = ',', default_value = "1,100,1000,8189")]
    chunks: Vec<usize>,
}

/// More stock than a run can hold, but within the per-product maximum.
const UNITS: u32 = 999_000_000;
/// Duration of the unmeasured load on a new cluster.
const WARM_UP: Duration = Duration::from_millis(500);
/// Metrics for the log's bytes written, syncs and entries.
const COUNTED: [&str; 3] = [
    "flashsale_log_written_bytes_total",
    "flashsale_log_sync_duration_seconds_count",
    "flashsale_batch_commands_count",
];

/// A running cluster of one flashsale build, and its client.
struct Build {
    client: Insider,
    cluster: Server,
}

fn main() {
    let options = Options::parse();
    let sync_micros = harness::sync_micros();
    let rows = options
        .callers
        .iter()
        .flat_map(|&callers| options.chunks.iter().map(move |&chunk| Row::new(callers, chunk)));
    let rows: Vec<Row> = rows.map(|row| filled(row, &options)).collect();
    table::print(&rows, sync_micros, options.pace.json);
}

/// Measures a row on new clusters, so that holds from earlier rows do not affect it.
fn filled(mut row: Row, options: &Options) -> Row {
    let own = start(&measured(env!("CARGO_BIN_EXE_flashsale")));
    let other = options.against.against.as_deref().map(start);
    let time = options.pace.round();
    for _ in 0..options.pace.rounds() {
        row.rounds.push(measure(&own, &row, time));
        row.others.extend(other.as_ref().map(|other| measure(other, &row, time)));
    }
    row.profile = options.detail.sampling().map(|time| sample(&own, &row, time));
    row
}

fn start(binary: &Path) -> Build {
    let cluster = Server::cluster(binary, &[]);
    cluster.stock(binary, UNITS);
    let client = Insider::of(&cluster, &["sample"], 3);
    client.press(8, 100, WARM_UP, Then::Keep);
    Build { client, cluster }
}

fn sample(Build { client, cluster }: &Build, row: &Row, time: Duration) -> Profile {
    let load = || drop(client.press(row.callers, row.chunk, time, Then::Keep));
    Profile::of(&cluster.processes, row.median(|round| round.cpu - round.client), time, load)
}

fn measure(Build { client, cluster }: &Build, row: &Row, time: Duration) -> Round {
    let spent = || [cluster.cpu(), spent::total(std::process::id().try_into().unwrap())];
    let (counted, before) = (counters(cluster, COUNTED), spent());
    let load = client.press(row.callers, row.chunk, time, Then::Keep);
    let after = spent();
    let [nodes, client] = [0, 1].map(|at| (after[at] as f64 - before[at] as f64) / 1e3);
    let counts = counters(cluster, COUNTED);
    let [bytes, syncs, entries] = std::array::from_fn(|at| counts[at] - counted[at]);
    assert!(load.held > 0, "no hold was granted and {} were rejected", load.turned_away);
    let (held, seconds) = (load.held as f64, load.took.as_secs_f64());
    let waited = |quantile| load.waited.value_at_quantile(quantile) as f64 / 1e3;
    Round {
        rate: held / seconds,
        turned_away: load.turned_away as f64 / (held + load.turned_away as f64),
        p50: waited(0.5),
        p99: waited(0.99),
        cpu: (nodes + client) / held,
        client: client / held,
        bytes: bytes / held,
        entries: entries / seconds,
        syncs: syncs / seconds,
    }
}
