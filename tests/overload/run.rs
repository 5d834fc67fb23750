//! A run: ten times as many buyers as before, without a break, and what was seen meanwhile; then the few and the many in turns.
//!
//! A virtual machine does not always do as much, so that spans which lie a minute apart differ by a tenth and more under the same
//! load. Short turns have the same machine, the same state and the same snapshots (ADR 33).

use std::time::Duration;

use crate::buyer::PRODUCT;
use crate::crowd::Crowd;
use crate::load::Load;
use crate::operator::{Looks, Operator};
use cluster::{Cluster, NODES, Product, Settings};

/// How many times as many come.
const TIMES: usize = 10;
/// What a granted attempt may take of a node's memory: a hold, its buyer and key, the events, and their place in the lists.
const BYTES_PER_GRANT: u64 = 1 << 10;
/// What else a node's memory may grow by: buffers of connections, and queues up to their bounds.
const BYTES_MORE: u64 = 256 << 20;
/// How long an operator may wait.
const OPERATOR_WAITS: Duration = Duration::from_secs(4);
/// What part of the peak is still sold, in turns.
const KEPT: f64 = 0.8;
/// The same of spans that lie apart, where only a collapse can be told from the machine's changes.
const KEPT_APART: f64 = 0.6;
/// A turn of the few: too short for a node to forget how long it told the many to wait.
const TURN_OF_FEW: Duration = Duration::from_millis(500);
/// A turn of the many: they are served a dozen times over.
const TURN_OF_MANY: Duration = Duration::from_millis(1_500);
/// How long the slowest of a hundred waits, of those who are let in.
const SERVED_WITHIN: Duration = Duration::from_secs(4);

/// What a run is to be like.
pub(crate) struct Plan {
    /// How many the few are.
    pub(crate) buyers: usize,
    /// That part of the configuration: as many may be under way at one node as the few are at all three.
    pub(crate) limits: &'static str,
    /// For how long the few buy at first.
    pub(crate) before: Duration,
    /// For how long the many do then.
    pub(crate) overload: Duration,
    /// How many turns each have after that.
    pub(crate) turns: usize,
}

/// What a run was like.
pub(crate) struct Run {
    _cluster: Cluster,
    buyers: usize,
    before: Load,
    pub(crate) overload: Load,
    /// All turns of the few, and all of the many.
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
        eprintln!("{few} buyers before: {}", self.before);
        eprintln!("{many} without a break: {}", self.overload);
        eprintln!("{few} in turns: {}", self.turns[0]);
        eprintln!("{many} in turns: {}", self.turns[1]);
        let (kept, unbroken) = (100.0 * self.kept(), 100.0 * self.kept_unbroken());
        eprintln!("kept of the peak: {kept:.1} % in turns, {unbroken:.1} % without a break");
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
        assert_eq!(of_few, 0, "of the few nobody is turned away");
        let half = (TIMES * self.buyers / 2) as u64;
        assert!(self.overload.turned_away > half, "{}", self.overload);
    }

    pub(crate) fn nobody_was_elected(&self) {
        let [before, after] = &self.terms;
        assert_eq!(before, after, "the terms of the shards");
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
                "{before} bytes became {after}, and {allowed} were expected at the most"
            );
        }
    }

    pub(crate) fn most_was_sold_all_the_same(&self) {
        let (kept, unbroken) = (self.kept(), self.kept_unbroken());
        let many = &self.turns[1];
        assert!(many.turned_away > (TIMES * self.buyers) as u64, "in turns they are too many still: {many}");
        assert!(kept >= KEPT, "{kept:.2} of the peak in turns");
        assert!(unbroken >= KEPT_APART, "{unbroken:.2} of the peak without a break");
        let after = self.turns[0].goodput() / self.before.goodput();
        assert!(after >= KEPT_APART, "the few buy {after:.2} of what they did before");
    }

    pub(crate) fn who_was_let_in_was_served_in_time(&self) {
        let waited = self.overload.waited(10);
        assert!(waited <= SERVED_WITHIN, "the slowest of a hundred waited {waited:?}");
    }
}

/// What the `few` and the `many` buy in so many `turns` each.
async fn in_turns(mut few: Crowd, mut many: Crowd, turns: usize) -> [Load; 2] {
    // Connecting is not to lower the peak.
    few.press(TURN_OF_FEW).await;
    let (mut of_few, mut of_many) = (Load::default(), Load::default());
    for _ in 0..turns {
        of_many += many.press(TURN_OF_MANY).await;
        of_few += few.press(TURN_OF_FEW).await;
    }
    [of_few, of_many]
}

/// The term of each shard.
async fn terms(cluster: &Cluster) -> Vec<u64> {
    let shards = cluster.api.shards(1).await.expect("node 1 answers");
    shards.iter().map(|shard| shard.term).collect()
}
