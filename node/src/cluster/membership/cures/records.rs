//! What the layout records about rejoins and evacuations.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use engine::{ShardId, extension};
use raft::instance_id;
use raft::types::NodeId;

use crate::cluster::membership::layout::{ActiveChange, ClusterChange, ClusterLayout};

/// A change that the cluster starts by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Cure {
    /// Retires a node's data directory, and fills its new one.
    Rejoin,
    /// Moves the replicas of an unreachable node to the others.
    Evacuate,
    /// Gives an evacuated node a share of the replicas again.
    Readmit,
}

extension! {
    pub struct HealingRecords {
        1 => pub rejoins: BTreeMap<NodeId, RejoinRecord>,
        /// The members that the planner leaves out.
        2 => pub evacuated_nodes: BTreeSet<NodeId>,
        /// The evacuated nodes whose remaining replicas stay, because of an abort. Needs rules version 7.
        3 => pub aborted_evacuations: BTreeSet<NodeId>,
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RejoinRecord {
    /// The id of the data directory that the node was last admitted with.
    pub instance_id: Option<u128>,
    /// Whether that directory is being retired, or has no successor yet. No shard adds the node meanwhile.
    pub is_retiring: bool,
    /// Whether an operator has asked for the rejoin in progress.
    pub is_requested: bool,
    /// How many retirements have followed each other closely.
    pub streak: u8,
    /// When the latest one started, by the wall clock.
    pub started_at_ms: u64,
}

impl RejoinRecord {
    /// Returns the generation of the node's latest data directory.
    pub(crate) fn generation(self) -> u32 {
        self.instance_id.map_or(0, instance_id::generation)
    }
}

impl HealingRecords {
    pub(crate) fn rejoin(&self, node: NodeId) -> RejoinRecord {
        self.rejoins.get(&node).copied().unwrap_or_default()
    }

    /// Returns whether the directory of `node` that has this `generation` is retired, or is being retired.
    pub(crate) fn is_retired(&self, node: NodeId, generation: u32) -> bool {
        let record = self.rejoin(node);
        record.generation() > generation || (record.is_retiring && record.generation() == generation)
    }
}

impl ClusterLayout {
    /// Returns the nodes whose rejoin the change in progress carries out.
    pub(crate) fn rejoining_nodes(&self) -> BTreeSet<NodeId> {
        let Some(change) = &self.active_change else { return BTreeSet::new() };

        let is_rejoining = |&(&node, record): &(&NodeId, &RejoinRecord)| {
            let is_awaited = record.is_retiring && change.has_target(node);
            let is_subject = change.request == ClusterChange::Heal { cure: Cure::Rejoin, node };
            (is_awaited || is_subject || record.is_requested) && !change.leaving_nodes.contains(&node)
        };
        self.healing.rejoins.iter().filter(is_rejoining).map(|(&node, _)| node).collect()
    }

    /// Returns whether a shard with these `voters` is short of one, until `node` has filled its new directory.
    ///
    /// A node that only takes over the replicas of another does not count. That can be every node at once.
    pub(crate) fn awaits_vote(&self, node: NodeId, shard: ShardId, voters: &BTreeSet<NodeId>) -> bool {
        let Some(change) = &self.active_change else { return false };
        let planned = change.moves.get(usize::from(shard.0));
        if !planned.is_some_and(|planned| planned.target_voters.contains(&node)) {
            return false;
        }

        // An operator's change can replace the rejoin, which then leaves only its record.
        let latest_rejoin = self.healing.rejoins.iter().max_by_key(|(_, record)| record.started_at_ms);
        let is_rejoining = self.rejoining_nodes().contains(&node)
            || latest_rejoin.is_some_and(|(&latest, _)| latest == node);
        let is_joining = change.joining_nodes.contains(&node);

        let is_replaced = |voter| is_joining && change.leaving_nodes.contains(voter);
        let others = voters.iter().filter(|&voter| *voter != node && !is_replaced(voter));
        (is_rejoining || is_joining) && others.count() < usize::from(change.previous_replica_count)
    }

    /// Returns the change in progress with the moves that are due now. A node that rejoins first leaves its shards, and
    /// returns to them once it is admitted.
    pub(crate) fn current_change(&self) -> Option<ActiveChange> {
        let mut change = self.active_change.clone()?;

        #[cfg(feature = "injected-bugs")]
        if engine::injected_bugs::is_active(engine::injected_bugs::Bug::VoteBeforeCatchingUp) {
            return Some(change);
        }

        for node in self.rejoining_nodes() {
            for planned in &mut change.moves {
                if self.healing.rejoin(node).is_retiring {
                    planned.target_voters.remove(&node);
                } else {
                    planned.original_voters.remove(&node);
                }
            }
        }
        Some(change)
    }
}
