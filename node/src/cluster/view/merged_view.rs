//! Merges what each node reports about shard leaders and Raft memberships into one view of the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use engine::ShardId;
use raft::members::Members;
use raft::types::NodeId;

use super::report_feed::RaftGroupReport;
use crate::base::config::{Config, Role};
use crate::base::placement;
use crate::cluster::membership::layout::ClusterLayout;
use crate::replica::shard::request::LeaderTerm;

#[derive(Clone, Debug, Default)]
pub(super) struct ShardView {
    /// The leader of the highest term. It may have failed since.
    pub(super) leader: Option<LeaderTerm>,
    /// The shard's Raft membership. It is empty until a node reports on the shard.
    pub(super) members: Members,
    /// The highest state machine version that a replica has reported as active.
    pub(super) active_state_machine_version: u16,
}

pub(super) struct MergedView {
    shards: Vec<ShardView>,
    /// The cluster's stored list of nodes and preferred leaders. It is `None` until the cluster's first
    /// reconfiguration.
    pub(super) layout: Option<Arc<ClusterLayout>>,
    /// Each shard's preferred leader, used if `layout` is `None`. Computed on demand, and cleared when a
    /// shard's membership changes.
    balanced_leaders: Vec<NodeId>,
    /// Configured nodes that get no replica when the cluster is first bootstrapped.
    initial_nodes_without_replicas: BTreeSet<NodeId>,
    /// Whether this node appears in the configuration file of some peer that belongs to the cluster.
    pub(super) is_configured_by_member: bool,
}

impl MergedView {
    pub(super) fn new(config: &Config) -> MergedView {
        let initial_placement = config.initial_placement();
        let voters: BTreeSet<NodeId> =
            initial_placement.iter().flat_map(|shard| &shard.voters).copied().collect();
        let has_no_replica = |node: &NodeId| {
            config.attributes_of(*node).role == Role::Gateway || !(voters.is_empty() || voters.contains(node))
        };
        MergedView {
            shards: vec![ShardView::default(); usize::from(config.shard_count)],
            layout: None,
            balanced_leaders: Vec::new(),
            initial_nodes_without_replicas: config
                .peer_addresses
                .keys()
                .copied()
                .filter(has_no_replica)
                .collect(),
            is_configured_by_member: false,
        }
    }

    /// # Panics
    /// Panics if the cluster has no such shard.
    pub(super) fn shard(&self, shard: ShardId) -> &ShardView {
        &self.shards[usize::from(shard.0)]
    }

    /// Returns the nodes that `layout` lists. Without a layout, returns only the configured nodes that have
    /// no replica; callers can find the others in the Raft memberships.
    pub(super) fn nodes(&self) -> BTreeSet<NodeId> {
        match &self.layout {
            Some(layout) => layout.nodes.keys().copied().collect(),
            None => self.initial_nodes_without_replicas.clone(),
        }
    }

    /// Returns whether this node (`own_id`) would belong to the cluster even without holding a replica.
    pub(super) fn is_member_without_replica(&self, own_id: NodeId) -> bool {
        self.nodes().contains(&own_id) && (self.layout.is_some() || self.is_configured_by_member)
    }

    /// Returns whether the layout or any membership lists `node`.
    pub(super) fn lists_node(&self, node: NodeId) -> bool {
        self.layout.as_ref().is_some_and(|layout| layout.nodes.contains_key(&node))
            || self.shards.iter().any(|shard| shard.members.contains(node))
    }

    /// Adopts `layout` if it is newer, and returns whether it was.
    pub(super) fn set_layout(&mut self, layout: &Arc<ClusterLayout>) -> bool {
        let is_newer = self.layout.as_ref().is_none_or(|current| current.version < layout.version);
        if is_newer {
            self.layout = Some(Arc::clone(layout));
        }
        is_newer
    }

    /// Returns the node that should lead `shard`. All nodes must agree, or they would pass the leadership
    /// back and forth. The result therefore does not depend on the configuration file, which may differ
    /// between nodes.
    pub(super) fn preferred_leader(&mut self, shard: ShardId) -> Option<NodeId> {
        let index = usize::from(shard.0);
        if let Some(layout) = &self.layout {
            return layout.preferred_leaders.get(index).copied();
        }
        if self.balanced_leaders.is_empty() {
            let voters = Vec::from_iter(self.shards.iter().map(|shard| shard.members.target_voters()));
            if voters.iter().all(|voters| !voters.is_empty()) {
                self.balanced_leaders = placement::choose_leaders(&voters);
            }
        }
        self.balanced_leaders.get(index).copied()
    }

    /// Merges the reports of the peer `from`, and returns the shards whose members changed.
    ///
    /// A peer may hold the data of another cluster of the same name, whose Raft terms and log indexes mean
    /// nothing here. A peer is therefore fully trusted only if [`MergedView::lists_node`] is true for it.
    /// Other peers' reports are accepted only for shards whose membership is still unknown.
    pub(super) fn merge_from_peer(&mut self, from: NodeId, reports: &[RaftGroupReport]) -> Vec<ShardId> {
        let mut changed_shards = Vec::new();
        for only_unknown_shards in [true, false] {
            if !only_unknown_shards && !self.lists_node(from) {
                break;
            }
            for report in reports {
                let Some(shard_view) = self.shards.get(usize::from(report.shard.0)) else { continue };
                if !(only_unknown_shards && shard_view.members.log_index.is_some()) && self.merge(report) {
                    changed_shards.push(report.shard);
                }
            }
        }
        changed_shards
    }

    /// Merges one report, and returns whether the shard's members changed.
    pub(super) fn merge(&mut self, report: &RaftGroupReport) -> bool {
        let shard_view = &mut self.shards[usize::from(report.shard.0)];
        // Compare leaders as well as log indexes. A membership with a higher log index may be outdated,
        // because a new leader may have truncated its log entry.
        let is_newer = report.leader >= shard_view.leader
            && (report.is_leader || report.members.log_index > shard_view.members.log_index);
        shard_view.leader = shard_view.leader.max(report.leader);
        shard_view.active_state_machine_version =
            shard_view.active_state_machine_version.max(report.active_state_machine_version);
        if !is_newer || shard_view.members == report.members {
            return false;
        }
        shard_view.members = report.members.clone();
        self.balanced_leaders.clear();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(0);

    fn two_shard_view() -> MergedView {
        MergedView {
            shards: vec![ShardView::default(); 2],
            layout: None,
            balanced_leaders: Vec::new(),
            initial_nodes_without_replicas: BTreeSet::new(),
            is_configured_by_member: false,
        }
    }

    fn report(from: NodeId, (term, leader): (u64, NodeId), index: u64, voters: &[NodeId]) -> RaftGroupReport {
        let members = Members::from_config(voters.iter().map(|&node| (node, String::new())).collect());
        RaftGroupReport {
            shard: SHARD,
            leader: Some(LeaderTerm { term, node: leader }),
            is_leader: from == leader,
            members: Members { log_index: Some(index), ..members },
            active_state_machine_version: 1,
        }
    }

    fn leader_and_membership_index(view: &MergedView) -> (Option<NodeId>, Option<u64>) {
        let shard = view.shard(SHARD);
        (shard.leader.map(|leader| leader.node), shard.members.log_index)
    }

    #[test]
    fn stale_and_truncated_memberships_are_overridden() {
        let mut view = two_shard_view();
        let steps = [
            (report(2, (1, 1), 5, &[1, 2, 3]), (1, 5), "the first report"),
            (report(1, (1, 1), 9, &[1, 2, 4]), (1, 9), "a newer entry"),
            (report(3, (2, 2), 5, &[1, 2, 3]), (2, 9), "a follower may lag"),
            (report(2, (2, 2), 5, &[1, 2, 3]), (2, 5), "the new leader lacks the entry"),
            (report(1, (1, 1), 9, &[1, 2, 4]), (2, 5), "the old leader does not know yet"),
        ];
        for (report, (leader, index), reason) in steps {
            view.merge(&report);
            assert_eq!(leader_and_membership_index(&view), (Some(leader), Some(index)), "{reason}");
        }
    }

    #[test]
    fn unlisted_peer_cannot_override_a_known_shard() {
        let mut view = two_shard_view();
        assert_eq!(view.merge_from_peer(1, &[report(1, (1, 1), 5, &[1, 2, 3])]), [SHARD]);
        let foreign_report = report(9, (7, 9), 50, &[9]);
        let unknown_shard_report = RaftGroupReport { shard: ShardId(2), ..foreign_report.clone() };
        assert!(
            view.merge_from_peer(9, &[foreign_report, unknown_shard_report]).is_empty()
                && !view.lists_node(9)
        );
        assert_eq!(leader_and_membership_index(&view), (Some(1), Some(5)));

        let other_shard = RaftGroupReport { shard: ShardId(1), ..report(4, (1, 4), 1, &[4, 5, 6]) };
        view.merge_from_peer(4, &[report(4, (2, 4), 8, &[2, 3, 4]), other_shard]);
        assert_eq!(leader_and_membership_index(&view), (Some(4), Some(8)), "the second shard lists node 4");
    }

    #[test]
    fn preferred_leader_is_computed_from_memberships_unless_layout_sets_it() {
        let (mut view, second_shard) = (two_shard_view(), ShardId(1));
        let members = |shard, index, voters| RaftGroupReport { shard, ..report(1, (1, 1), index, voters) };
        view.merge(&members(second_shard, 2, &[2, 3, 4]));
        assert_eq!(view.preferred_leader(second_shard), None, "the first shard is unknown");
        view.merge(&members(SHARD, 1, &[1, 2, 3]));
        assert_eq!([SHARD, second_shard].map(|shard| view.preferred_leader(shard)), [Some(1), Some(2)]);
        view.merge(&members(SHARD, 2, &[2, 3, 4]));
        assert_eq!([SHARD, second_shard].map(|shard| view.preferred_leader(shard)), [Some(2), Some(3)]);
        view.set_layout(&Arc::new(ClusterLayout {
            preferred_leaders: vec![4, 5],
            ..ClusterLayout::default()
        }));
        assert_eq!(view.preferred_leader(SHARD), Some(4));
    }
}
