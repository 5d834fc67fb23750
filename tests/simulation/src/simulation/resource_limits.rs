//! Gives the nodes limits on memory and disk space while one of them is away, and checks that its evacuation takes no
//! node past them (I25).
//!
//! A limit grows with the shards that its node had at the start, so that only a move can exceed it, and not a sale.
//!
//! A simulated node's memory follows from its own estimate, so this checks only the planning.
//! `tests/e2e/membership/move_memory.rs` checks the estimate against real nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engine::ShardId;
use node::{ClusterChange, Cure, Node};

use super::simulation::{NodeSlot, Simulation};
use crate::machine::NodeState;
use crate::rng::SimRng;

/// A replica takes this much of its estimate, which errs high.
const USED_PERCENT: u64 = 75;
/// The memory of a node without replicas.
const BASE_MEMORY_BYTES: u64 = 4_096;
/// With less free space than this many log segments, a node drops events early.
const FREE_SEGMENTS_MIN: u64 = 4;
const UNLIMITED_DISK_BYTES: u64 = 1 << 50;

#[derive(Clone, Copy, Debug)]
enum Limit {
    /// The node's own shards take this percentage of its memory.
    Memory(u64),
    /// Above the minimum, the node has this many log segments of free space, and as many times its own shards.
    Disk(u64),
    /// The node has room until the evacuation has run for this many milliseconds. That tests a move that is given back.
    RunsShortAfter(u64),
}

struct LimitedNode {
    limit: Limit,
    own_shards: BTreeSet<ShardId>,
    gained_shards: BTreeSet<ShardId>,
}

/// The limits during one outage.
pub(super) struct ResourceLimits {
    absent_node: u64,
    ends_at_ms: u64,
    evacuated_at_ms: Option<u64>,
    nodes: BTreeMap<u64, LimitedNode>,
}

impl ResourceLimits {
    /// Returns `None` if a change is in progress, because that was planned without the limits.
    pub(super) fn start(
        sim: &Simulation,
        absent_node: u64,
        millis: u64,
        rng: &SimRng,
    ) -> Option<ResourceLimits> {
        if changes_in_progress(sim).next().is_some() {
            return None;
        }

        let checker = sim.checker.borrow();
        let mut nodes = BTreeMap::new();
        for (slot, node) in running_nodes(sim) {
            let id = slot.machine.node_id;
            let limit = match rng.below(6) {
                0..=2 => Limit::Memory(*rng.choose(&[40, 60, 78, 78])),
                3 => Limit::Disk(*rng.choose(&[0, 5])),
                4 => Limit::RunsShortAfter(rng.in_range(0..=400)),
                _ => continue,
            };

            let is_own = |&shard: &ShardId| {
                node.replicas.serves_shard(shard) || checker.membership_check.is_voter(id, shard)
            };
            let own_shards = shards(sim).filter(is_own).collect();
            sim.timeline.log(format_args!("node {id} gets the limit {limit:?}"));
            nodes.insert(id, LimitedNode { limit, own_shards, gained_shards: BTreeSet::new() });
        }

        let ends_at_ms = sim.clock.now_ms() + millis;
        Some(ResourceLimits { absent_node, ends_at_ms, evacuated_at_ms: None, nodes })
    }

    /// Tells each node what it uses, and checks the replicas that have arrived. Returns `None` once the limits are lifted.
    pub(super) fn step(mut self, sim: &Simulation) -> Option<ResourceLimits> {
        let now = sim.clock.now_ms();
        let evacuation = ClusterChange::Heal { cure: Cure::Evacuate, node: self.absent_node };

        // An operator's change may exceed a limit.
        let is_over = now >= self.ends_at_ms || changes_in_progress(sim).any(|change| change != evacuation);
        if self.evacuated_at_ms.is_none() && !is_over && changes_in_progress(sim).next().is_some() {
            sim.timeline.increment("evacuations under limits");
            self.evacuated_at_ms = Some(now);
        }

        // A new process answers its peers before the simulation can tell it its usage.
        for slot in sim.slots.iter().filter(|slot| is_over || !slot.machine.is_serving()) {
            if self.nodes.remove(&slot.machine.node_id).is_some() {
                slot.machine.disk.report_available_space(UNLIMITED_DISK_BYTES);
            }
        }

        for (slot, node) in running_nodes(sim) {
            let served = BTreeSet::from_iter(shards(sim).filter(|&shard| node.replicas.serves_shard(shard)));
            let evacuated_for_ms = self.evacuated_at_ms.map(|at| now - at);

            match self.nodes.get_mut(&slot.machine.node_id) {
                Some(limited) => limited.update(sim, slot, &node, &served, evacuated_for_ms),
                None => node.memory_room.set_usage(memory_of(&node, &served), None),
            }
        }
        (!is_over).then_some(self)
    }
}

impl LimitedNode {
    fn update(
        &mut self,
        sim: &Simulation,
        slot: &NodeSlot,
        node: &Node,
        served: &BTreeSet<ShardId>,
        evacuated_for_ms: Option<u64>,
    ) {
        let gained = served - &self.own_shards;
        let used_bytes = memory_of(node, &(served | &self.own_shards));

        let (memory_limit, is_exceeded) = match self.limit {
            Limit::Memory(percent) => {
                let limit_bytes = memory_of(node, &self.own_shards) * 100 / percent;
                (Some(limit_bytes), used_bytes > limit_bytes)
            }
            Limit::Disk(factor) => {
                let segment_bytes = u64::from(node.config.segment_bytes);
                let room = factor * (segment_bytes + state_of(node, &self.own_shards));
                let taken = state_of(node, &gained);
                slot.machine
                    .disk
                    .report_available_space(FREE_SEGMENTS_MIN * segment_bytes + room.saturating_sub(taken));
                (None, taken > room)
            }
            Limit::RunsShortAfter(millis) => {
                ((evacuated_for_ms >= Some(millis)).then_some(used_bytes), false)
            }
        };
        node.memory_room.set_usage(used_bytes, memory_limit);

        // Afterwards, it is the sale that makes a replica grow.
        for shard in &gained - &self.gained_shards {
            self.gained_shards.insert(shard);
            sim.timeline.increment("replicas moved under limits");
            if is_exceeded {
                let (id, limit) = (slot.machine.node_id, self.limit);
                sim.report_violation(format!(
                    "room (I25): shard {shard} took node {id} past its limit {limit:?}"
                ));
            }
        }
    }
}

fn state_of(node: &Node, shards: &BTreeSet<ShardId>) -> u64 {
    shards.iter().map(|&shard| node.replicas.size(shard, &node.config).state_bytes).sum()
}

fn memory_of(node: &Node, shards: &BTreeSet<ShardId>) -> u64 {
    let estimates = shards.iter().map(|&shard| node.replicas.size(shard, &node.config).memory_bytes());
    BASE_MEMORY_BYTES + estimates.sum::<u64>() * USED_PERCENT / 100
}

fn shards(sim: &Simulation) -> impl Iterator<Item = ShardId> + use<> {
    (0..sim.plan.shard_count).map(ShardId)
}

fn running_nodes(sim: &Simulation) -> impl Iterator<Item = (&NodeSlot, Arc<Node>)> {
    sim.slots.iter().filter_map(|slot| match slot.machine.state()? {
        NodeState::Up(node) => Some((slot, node)),
        _ => None,
    })
}

/// Returns the change that each running node knows to be in progress.
fn changes_in_progress(sim: &Simulation) -> impl Iterator<Item = ClusterChange> {
    running_nodes(sim)
        .filter_map(|(_, node)| Some(node.cluster_view.layout()?.active_change.as_ref()?.requested_change()))
}
