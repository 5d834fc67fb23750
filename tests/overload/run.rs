//! One overload run: a baseline, sustained tenfold load, and then short rounds that alternate between the two
//! loads.
//!
//! The speed of a virtual machine drifts, so measurements taken a minute apart can differ by over 10% under
//! the same load. Short alternating rounds see the same machine, state and snapshots (ADR 33).

use std::time::Duration;

use crate::buyer::PRODUCT;
use crate::crowd::Crowd;
use crate::load::Load;
use crate::operator::{Looks, Operator};
use cluster::{Cluster, NODES, Product, Settings};

/// The ratio of overload buyers to baseline buyers.
const TIMES: usize = 10;
/// Memory allowed per granted attempt, for the hold, buyer, idempotency key, events and list entries.
const BYTES_PER_GRANT: u64 = 1 << 10;
/// Additional memory growth allowed for connection buffers and bounded queues.
const BYTES_MORE: u64 = 256 << 20;
const OPERATOR_WAITS: Duration = Duration::from_secs(4);
/// The fraction of peak goodput that must remain under overload in the alternating rounds.
const KEPT: f64 = 0.8;
/// The same fraction for phases that are far apart in time, where only a collapse stands out from drift.
const KEPT_APART: f64 = 0.6;
/// Length of a baseline round: too short for a node's adaptive `Retry-After` to decay.
const TURN_OF_FEW: Duration = Duration::from_millis(500);
/// Length of an overload round: long enough to serve all buyers about a dozen times.
const TURN_OF_MANY: Duration = Duration::from_millis(1_500);
/// Maximum p99 latency of granted attempts.
const SERVED_WITHIN: Duration = Duration::from_secs(4);

/// The parameters of a run.
pub(crate) struct Plan {
    /// The number of buyers at baseline.
    pub(crate) buyers: usize,
    /// The `[limits]` section. Each node's in-flight limit should equal `buyers`.
    pub(crate) limits: &'static str,
    /// Length of the baseline phase.
    pub(crate) before: Duration,
    /// Length of the sustained overload phase.
    pub(crate) overload: Duration,
    /// The number of alternating rounds for each load.
    pub(crate) turns: usize,
}

/// The measurements of a run.
pub(crate) struct Run {
    _cluster: Cluster,
    buyers: usize,
    before: Load,
    pub(crate) overload: Load,
    /// Totals of the baseline rounds and of the overload rounds.
    turns: [Load; 2],
    looks: Looks,
    terms: [Vec<u64>; 2],
    /// The memory of each node before and after, in bytes.
    memory: Vec<(u64, u64)>,
}

impl Run {
    pub(crate) async fn make(plan: Plan) -> Run {
        let Plan { buyers, limits, .. } = plan;
        let mut cluster = Cluster::start(Settings { limits, ..Settings::alone() }).await;
        cluster.api.put(&Product::new(PRODUCT, 100_000_000)).await;
        let doors = NODES.map(|node| cluster.ports.http(node));
        let before = Crowd::new(&doors, buyers).press(plan.before).await;
        let first_terms = terms(&cluster).await;
        let memory = NODES.map(|node| cluster.node(node).memory_bytes());
        let operator = Operator::begin(cluster.api.clone());
        let mut many = Crowd::new(&doors, TIMES * buyers);
        let overload = many.press(plan.overload).await;
        let turns = in_turns(Crowd::new(&doors, buyers), many, plan.turns).await;
        let memory = memory.into_iter().zip(NODES.map(|node| cluster.node(node).memory_bytes())).collect();
        let looks = operator.end().await;
        let terms = [first_terms, terms(&cluster).await];
        let run = Run { _cluster: cluster, buyers, before, overload, turns, looks, terms, memory };
        run.tell();
        run
    }

    fn tell(&self) {
        let (few, many) = (self.buyers, TIMES * self.buyers);
        eprintln!("{few} buyers, baseline: {}", self.before);
        eprintln!("{many} buyers, sustained: {}", self.overload);
        eprintln!("{few} buyers, alternating: {}", self.turns[0]);
        eprintln!("{many} buyers, alternating: {}", self.turns[1]);
        let (kept, unbroken) = (100.0 * self.kept(), 100.0 * self.kept_unbroken());
        eprintln!("share of peak goodput: {kept:.1} % alternating, {unbroken:.1} % sustained");
        let memory =
            self.memory.iter().map(|(before, after)| format!("{} to {} MiB", before >> 20, after >> 20));
        eprintln!("terms {:?}; {:?}; memory {:?}", self.terms, self.looks, memory.collect::<Vec<_>>());
    }

    fn kept(&self) -> f64 {
        let [few, many] = &self.turns;
        many.goodput() / few.goodput()
    }

    fn kept_unbroken(&self) -> f64 {
        self.overload.goodput() / self.before.goodput().midpoint(self.turns[0].goodput())
    }

    pub(crate) fn only_of_the_many_some_were_turned_away(&self) {
        let of_few = self.before.turned_away + self.turns[0].turned_away;
        assert_eq!(of_few, 0, "no request may be shed at baseline load");
        let half = (TIMES * self.buyers / 2) as u64;
        assert!(self.overload.turned_away > half, "{}", self.overload);
    }

    pub(crate) fn nobody_was_elected(&self) {
        let [before, after] = &self.terms;
        assert_eq!(before, after, "shard terms must not change");
    }

    pub(crate) fn operators_were_answered(&self) {
        let Looks { answered, unanswered, longest } = self.looks;
        assert!(answered > 0 && unanswered == 0 && longest < OPERATOR_WAITS, "{:?}", self.looks);
    }

    pub(crate) fn memory_stayed(&self) {
        let granted = self.overload.granted() + self.turns.iter().map(Load::granted).sum::<u64>();
        for &(before, after) in &self.memory {
            let allowed = before + granted * BYTES_PER_GRANT + BYTES_MORE;
            assert!(
                after <= allowed,
                "memory grew from {before} to {after} bytes, above the limit of {allowed}"
            );
        }
    }

    pub(crate) fn most_was_sold_all_the_same(&self) {
        let (kept, unbroken) = (self.kept(), self.kept_unbroken());
        let many = &self.turns[1];
        assert!(
            many.turned_away > (TIMES * self.buyers) as u64,
            "the alternating rounds should still overload the nodes: {many}"
        );
        assert!(kept >= KEPT, "goodput is {kept:.2} of the peak in alternating rounds");
        assert!(unbroken >= KEPT_APART, "goodput is {unbroken:.2} of the peak under sustained overload");
        let after = self.turns[0].goodput() / self.before.goodput();
        assert!(after >= KEPT_APART, "baseline goodput fell to {after:.2} of its initial value");
    }

    pub(crate) fn who_was_let_in_was_served_in_time(&self) {
        let waited = self.overload.waited(10);
        assert!(waited <= SERVED_WITHIN, "p99 latency is {waited:?}");
    }
}

/// Alternates between the two pools for `rounds` rounds, and returns the totals of each.
async fn in_turns(mut few: Crowd, mut many: Crowd, turns: usize) -> [Load; 2] {
    // Warm up, so that connection setup does not lower the measured peak.
    few.press(TURN_OF_FEW).await;
    let (mut of_few, mut of_many) = (Load::default(), Load::default());
    for _ in 0..turns {
        of_many += many.press(TURN_OF_MANY).await;
        of_few += few.press(TURN_OF_FEW).await;
    }
    [of_few, of_many]
}

/// Returns the Raft term of each shard.
async fn terms(cluster: &Cluster) -> Vec<u64> {
    let shards = cluster.api.shards(1).await.expect("node 1 responds");
    shards.iter().map(|shard| shard.term).collect()
}
