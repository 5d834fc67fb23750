//! The parameters that a seed fixes before a run: sizes and the enabled kinds of fault.
//!
//! Each run enables only a few kinds, which reaches states that a run with all of them never does (swarm
//! testing).

use std::collections::BTreeSet;

use raft::node::{Config, Timing};
use std::time::Duration;

use crate::bank::mishaps;
use crate::chance::Chance;
use crate::network::address;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// `kill -9` of a node between two steps.
    Kill,
    /// `kill -9` just before an upcoming write, sync or rename.
    KillAtDisk,
    /// `kill -9` just before an upcoming message or response.
    KillAtAct,
    /// A machine loses power, immediately or before an upcoming disk operation.
    Power,
    /// A majority of the nodes, or all of them, crash at the same time.
    Several,
    /// A node shuts down gracefully and restarts.
    Restart,
    /// A node's process is paused.
    Pause,
    /// A minority is partitioned from the other nodes.
    Isolate,
    /// A minority is partitioned in one direction only.
    OneWay,
    /// One node reaches all others, which cannot reach each other.
    Bridge,
    /// Links have high latency.
    Delay,
    /// Links lose segments, which arrive after retransmission.
    Loss,
    /// All connections of a node break.
    Reset,
    /// Syncs on one disk take seconds.
    Stall,
    /// A sync fails.
    SyncFails,
    /// A disk is full.
    Full,
    /// A wall clock is skewed by 30 seconds, an hour or a day, or is corrected.
    WallClock,
    /// The provider is unreachable.
    BankAway,
    /// The provider link has a latency of seconds.
    BankSlow,
    /// The provider link loses requests and responses.
    BankLoses,
}

const ALL: [Fault; 17] = [
    Fault::Kill,
    Fault::KillAtDisk,
    Fault::KillAtAct,
    Fault::Power,
    Fault::Several,
    Fault::Restart,
    Fault::Pause,
    Fault::Isolate,
    Fault::OneWay,
    Fault::Bridge,
    Fault::Delay,
    Fault::Loss,
    Fault::Reset,
    Fault::Stall,
    Fault::SyncFails,
    Fault::Full,
    Fault::WallClock,
];

/// A single node has no links. It must also trust its wall clock after a restart, because it has no other.
const SINGLE_NODE: [Fault; 9] = [
    Fault::Kill,
    Fault::KillAtDisk,
    Fault::KillAtAct,
    Fault::Power,
    Fault::Restart,
    Fault::Pause,
    Fault::Stall,
    Fault::SyncFails,
    Fault::Full,
];

/// Faults that apply only to runs with a payment provider.
const AT_THE_BANK: [Fault; 3] = [Fault::BankAway, Fault::BankSlow, Fault::BankLoses];

impl Fault {
    /// Returns the name used in the report's counters.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Fault::Kill => "kill",
            Fault::KillAtDisk => "kill at the disk",
            Fault::KillAtAct => "kill at an act",
            Fault::Power => "power",
            Fault::Several => "several at once",
            Fault::Restart => "restart",
            Fault::Pause => "pause",
            Fault::Isolate => "isolate",
            Fault::OneWay => "one way",
            Fault::Bridge => "bridge",
            Fault::Delay => "delay",
            Fault::Loss => "loss",
            Fault::Reset => "reset",
            Fault::Stall => "stalled disk",
            Fault::SyncFails => "sync fails",
            Fault::Full => "disk full",
            Fault::WallClock => "wall clock",
            Fault::BankAway => "bank away",
            Fault::BankSlow => "bank slow",
            Fault::BankLoses => "bank loses",
        }
    }
}

/// The parameters of a run.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) nodes: Vec<u64>,
    pub(crate) shards: u16,
    pub(crate) buyers: u64,
    /// Duration of the fault injection phase.
    pub(crate) stormy_for: u64,
    pub(crate) faults: Vec<Fault>,
    /// Minimum and maximum time between faults, in milliseconds.
    pub(crate) between: (u64, u64),
    /// Multiplier for the maximum duration of a fault. In a few runs, faults last tens of seconds.
    pub(crate) lasting: u64,
    pub(crate) bank: Option<BankPlan>,
    segment_bytes: u32,
    cache_bytes: usize,
    snapshot_log_bytes: u64,
    kept_entries: u64,
}

/// The payment provider parameters of a run.
#[derive(Clone, Debug)]
pub(crate) struct BankPlan {
    /// Faults inside the provider simulator.
    pub(crate) mishaps: String,
    /// Whether nodes may time out calls that the provider is still processing.
    pub(crate) short_patience: bool,
}

impl BankPlan {
    fn of(chance: &Chance) -> BankPlan {
        BankPlan { mishaps: mishaps(chance), short_patience: chance.percent(50) }
    }
}

/// Percentage of runs with long faults, and the duration multiplier in those runs.
const LASTING_PERCENT: u64 = 10;
const LASTING: u64 = 8;

impl Plan {
    pub(crate) fn of(chance: &Chance, nodes: u64) -> Plan {
        let possible: &[Fault] = if nodes == 1 { &SINGLE_NODE } else { &ALL };
        let mut faults: BTreeSet<Fault> = BTreeSet::new();
        let kinds = chance.within(2..=7);
        while (faults.len() as u64) < kinds {
            faults.insert(*chance.pick(possible));
        }
        let bank = chance.percent(50).then(|| BankPlan::of(chance));
        if bank.is_some() {
            faults.extend(AT_THE_BANK.iter().filter(|_| chance.percent(40)));
        }
        let shortest = *chance.pick(&[150, 400, 1_000]);
        let lasting = if chance.percent(LASTING_PERCENT) { LASTING } else { 1 };
        Plan {
            nodes: (1..=nodes).collect(),
            shards: u16::try_from(chance.within(1..=3)).expect("the shard count fits in u16"),
            buyers: chance.within(10..=40),
            stormy_for: chance.within(8_000..=20_000) * lasting.min(3),
            lasting,
            faults: faults.into_iter().collect(),
            between: (shortest, shortest * 4),
            bank,
            segment_bytes: *chance.pick(&[64 << 10, 128 << 10, 1 << 20]),
            cache_bytes: *chance.pick(&[4 << 10, 64 << 10, 4 << 20]),
            snapshot_log_bytes: *chance.pick(&[4 << 10, 16 << 10, 64 << 10, 1 << 20]),
            kept_entries: *chance.pick(&[0, 4, 32, Config::KEPT_ENTRIES]),
        }
    }

    /// Returns the configuration of `node`.
    pub(crate) fn config(&self, node: u64) -> Config {
        let millis = Duration::from_millis;
        Config {
            cluster: "simulated".to_owned(),
            node,
            http: String::new(),
            members: self.nodes.iter().map(|&node| (node, address(node).to_string())).collect(),
            shards: self.shards,
            data: "/data".into(),
            timing: Timing { heartbeat: millis(50), election_min: millis(150), election_max: millis(300) },
            segment_bytes: self.segment_bytes,
            cache_bytes: self.cache_bytes,
            snapshot_log_bytes: self.snapshot_log_bytes,
            kept_entries: self.kept_entries,
            rules: engine::RULES,
        }
    }
}
