//! The scaling dimensions and how each is measured.

use clap::ValueEnum;
use harness::{Clients, Insider, Pace, Server, Then, id_on, measured, put_on_sale};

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
const LARGE: usize = 8_189;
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
    pub(crate) fn measure(self, size: usize, pace: &Pace) -> Vec<Round> {
        let own = measured(env!("CARGO_BIN_EXE_flashsale"));
        let shards = if self == Dimension::Shards { u16::try_from(size).unwrap() } else { SHARDS };
        let cluster = Server::cluster(&own, &[("FLASHSALE__CLUSTER__SHARDS", &shards.to_string())]);
        if self == Dimension::Connections {
            return refused(&cluster, size, pace);
        }
        let products: Vec<String> = match self {
            Dimension::Products => (0..size).map(|number| id_on(0, shards, number)).collect(),
            Dimension::Shards => (0..shards).map(|shard| id_on(shard, shards, 0)).collect(),
            _ => vec![id_on(0, shards, 0)],
        };
        put_on_sale(&cluster, &products, UNITS);
        let products: Vec<&str> = products.iter().map(String::as_str).collect();
        let insider = Insider::of(&cluster, &products, shards);
        let live = if self == Dimension::Holds { size } else { CHUNK };
        insider.hold_all(live, CHUNK.max(LARGE.min(live)));
        (0..pace.rounds()).map(|_| held(&cluster, &insider, pace)).collect()
    }
}

fn held(cluster: &Server, insider: &Insider, pace: &Pace) -> Round {
    let before = cluster.cpu();
    let held = insider.press(CALLERS, CHUNK, pace.round(), Then::GiveBack);
    let count = held.held as f64;
    assert_eq!(held.turned_away, 0, "{count} holds were granted, but others were rejected");
    Round {
        rate: count / held.took.as_secs_f64(),
        p50: held.waited.value_at_quantile(0.5) as f64 / 1e3,
        p99: held.waited.value_at_quantile(0.99) as f64 / 1e3,
        cpu: (cluster.cpu() - before) as f64 / 1e3 / count,
    }
}

fn refused(cluster: &Server, connections: usize, pace: &Pace) -> Vec<Round> {
    let mut clients = Clients::connect(&cluster.doors, connections);
    // Sell out the sample product.
    clients.press(pace.round(), REFUSED);
    let round = |_| {
        let before = cluster.cpu();
        let load = clients.press(pace.round(), REFUSED);
        let count = load.answered as f64;
        assert_eq!(load.others, 0, "{count} responses had status {REFUSED}, but others did not");
        Round {
            rate: count / load.took.as_secs_f64(),
            p50: load.waited.value_at_quantile(0.5) as f64 / 1e3,
            p99: load.waited.value_at_quantile(0.99) as f64 / 1e3,
            cpu: (cluster.cpu() - before) as f64 / 1e3 / count,
        }
    };
    (0..pace.rounds()).map(round).collect()
}
