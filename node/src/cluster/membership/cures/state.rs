//! What a coordinator knows about the progress of cures: their obstacles, the nodes that rest, and the data
//! directories that a change waits for.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use raft::instance_id;
use raft::types::NodeId;
use tokio::time::Instant;

use super::steps::HealingStep;
use crate::base::config::Config;
use crate::cluster::membership::coordinator::MembershipCoordinator;
use crate::cluster::membership::layout::ClusterLayout;

/// A node that ran short during a move gets no replica for this many times `cluster.auto_heal_after`. The estimate said
/// that it had room, and would say so again.
const REST_FACTOR: u32 = 6;

/// For each node that needs a cure, why that cannot start or go on.
pub type Obstacles = BTreeMap<NodeId, String>;

#[derive(Clone, Debug, Default)]
pub struct HealingState {
    /// Empty unless this node leads shard 0.
    pub obstacles: Obstacles,
    /// The steps that this process has recorded.
    pub step_counts: BTreeMap<HealingStep, u64>,
    /// When this process last took back a move to each node.
    pub(crate) ran_short_at: BTreeMap<NodeId, Instant>,
}

impl MembershipCoordinator {
    pub fn healing_state(&self) -> HealingState {
        self.lock_healing().clone()
    }

    pub fn is_healing(&self) -> bool {
        let layout = self.cluster_view.layout().unwrap_or_default();
        layout.active_change.as_ref().is_some_and(|change| change.healed_node().is_some())
    }

    pub(crate) fn lock_healing(&self) -> MutexGuard<'_, HealingState> {
        self.healing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the nodes that ran short during a recent move, and for how much longer healing gives them nothing.
    pub(crate) fn resting_nodes(&self) -> BTreeMap<NodeId, Duration> {
        let rest = self
            .config
            .auto_heal_after
            .unwrap_or(Config::DEFAULT_AUTO_HEAL_AFTER)
            .saturating_mul(REST_FACTOR);

        let healing = self.lock_healing();
        healing
            .ran_short_at
            .iter()
            .filter_map(|(&node, at)| Some((node, rest.checked_sub(at.elapsed())?)))
            .collect()
    }

    /// Returns the generation of the directory with which `node` can connect to this node.
    pub(crate) fn known_generation(&self, node: NodeId) -> u32 {
        let own = (node == self.config.node).then(|| self.peer_registry.own_instance_id());
        own.or_else(|| self.peer_registry.instance_id(node)).map_or(0, instance_id::generation)
    }

    /// Returns a node that the change in progress must wait for, because it has not started with a new directory.
    pub(crate) fn awaited_rejoin(&self, layout: &ClusterLayout) -> Option<NodeId> {
        let is_awaited = |&node: &NodeId| {
            let record = layout.healing.rejoin(node);
            record.is_retiring || self.known_generation(node) < record.generation()
        };
        layout.rejoining_nodes().into_iter().find(is_awaited)
    }
}
