//! What does a replicated hold cost, without HTTP?
//!
//! A client that the three nodes of a cluster take for one of theirs hands holds to a shard's leader, as nodes do, in chunks of
//! different sizes and from as many callers at once. Each hold is another buyer's, with another key, and is on a majority's disks
//! before its caller hears. All are on this machine, and so is the client, whose CPU time counts as well. What is more than
//! may wait for a leader is turned away, and costs time all the same.
//!
//! `cargo bench --bench replicated`. `-- --quick` sees within seconds that it runs, `--json` prints one object, `--callers` and
//! `--chunks` say which sizes, `--against PATH` takes another build into the run, and `--stages` tells where the nodes' time goes.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    missing_docs,
    reason = "a bench prints, and ends where it cannot go on"
)]

mod table;

use std::path::Path;
use std::time::Duration;

use clap::Parser;

use harness::{Against, Detail, Insider, Pace, Profile, Server, Then, counters, measured, spent};
use table::{Round, Row};

/// A node's: the client stands for one.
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
    /// How many callers wait for an answer at once.
    #[arg(long, value_delimiter = ',', default_value = "1,8,256")]
    callers: Vec<usize>,
    /// How many holds each hands over together.
    #[arg(long, value_delimiter = ',', default_value = "1,100,1000,8189")]
    chunks: Vec<usize>,
}

/// More than are held in a run, and no more than a product may have.
const UNITS: u32 = 999_000_000;
/// For how long a new cluster is pressed before it is measured.
const WARM_UP: Duration = Duration::from_millis(500);
/// What is read off the nodes: bytes written, syncs and entries of their logs.
const COUNTED: [&str; 3] = [
    "flashsale_log_written_bytes_total",
    "flashsale_log_sync_duration_seconds_count",
    "flashsale_batch_commands_count",
];

/// A build of flashsale that runs, and its client.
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

/// Measures a row on clusters of its own, so that it does not carry the holds of the rows before it.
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
    assert!(load.held > 0, "nothing was held, and {} holds were turned away", load.turned_away);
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
