//! Merges the reports of all nodes into one view of the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use engine::ShardId;
use raft::members::Members;
use raft::types::NodeId;

use super::feed::GroupReport;
use crate::membership::layout::Layout;
use crate::membership::placement::ShardPlacement;
use crate::shard::request::LeaderTerm;
use crate::{Config, Role};

#[derive(Clone, Debug, Default)]
pub(super) struct ShardView {
    /// The leader of the highest term. It may have failed since.
    pub(super) leader: Option<LeaderTerm>,
    /// Empty until the first report.
    pub(super) members: Members,
    pub(super) active_rules: u16,
}

pub(super) struct View {
    shards: Vec<ShardView>,
    pub(super) layout: Option<Arc<Layout>>,
    /// The placement that this node's configuration would give a new cluster.
    founding: Vec<ShardPlacement>,
    /// Shards whose voters differ from `founding`.
    moved: BTreeSet<ShardId>,
    /// Configured nodes to which `founding` assigns no replica.
    founders_without_replicas: BTreeSet<NodeId>,
    /// Whether a member of the cluster has this node in its configuration.
    pub(super) is_configured_by_member: bool,
}

impl View {
    pub(super) fn new(config: &Config) -> View {
        let founding = config.founding_placement();
        let voters: BTreeSet<NodeId> = founding.iter().flat_map(|shard| &shard.voters).copied().collect();
        let has_no_replica = |node: &NodeId| {
            config.attributes_of(*node).role == Role::Gateway || !(voters.is_empty() || voters.contains(node))
        };
        View {
            shards: vec![ShardView::default(); usize::from(config.shards)],
            layout: None,
            founding,
            moved: BTreeSet::new(),
            founders_without_replicas: config.members.keys().copied().filter(has_no_replica).collect(),
            is_configured_by_member: false,
        }
    }

    /// # Panics
    /// Panics if the cluster has no such shard.
    pub(super) fn shard(&self, shard: ShardId) -> &ShardView {
        &self.shards[usize::from(shard.0)]
    }

    /// Returns the nodes of the layout, or without one the founding nodes that no membership can list.
    pub(super) fn nodes(&self) -> BTreeSet<NodeId> {
        match &self.layout {
            Some(layout) => layout.nodes.keys().copied().collect(),
            None => self.founders_without_replicas.clone(),
        }
    }

    /// Returns whether this node, `own_id`, belongs to the cluster even if it holds no replica.
    pub(super) fn needs_no_replica(&self, own_id: NodeId) -> bool {
        self.nodes().contains(&own_id) && (self.layout.is_some() || self.is_configured_by_member)
    }

    /// Returns whether the layout or any membership lists `node`.
    pub(super) fn lists(&self, node: NodeId) -> bool {
        self.layout.as_ref().is_some_and(|layout| layout.nodes.contains_key(&node))
            || self.shards.iter().any(|shard| shard.members.contains(node))
    }

    /// Adopts `layout` if it is newer, and returns whether it was.
    pub(super) fn set_layout(&mut self, layout: &Arc<Layout>) -> bool {
        let is_newer = self.layout.as_ref().is_none_or(|current| current.version < layout.version);
        if is_newer {
            self.layout = Some(Arc::clone(layout));
        }
        is_newer
    }

    pub(super) fn preferred_leader(&self, shard: ShardId, voters: &BTreeSet<NodeId>) -> Option<NodeId> {
        let index = usize::from(shard.0);
        let planned = self.layout.as_ref().and_then(|layout| layout.leaders.get(index).copied());
        // A configuration that does not describe the cluster may differ between nodes. If they followed it, they
        // would pass the leadership back and forth.
        let founding = self.founding.get(index).filter(|_| self.moved.is_empty()).map(|shard| shard.leader);
        let round_robin = || voters.iter().nth(index.checked_rem(voters.len())?).copied();
        planned.or(founding).filter(|node| voters.contains(node)).or_else(round_robin)
    }

    /// Merges the reports of the peer `from`, and returns the shards whose members changed.
    ///
    /// A configured peer may hold the data of another cluster of the same name, whose terms and indexes mean
    /// nothing here. Unless [`View::lists`] the peer, it is therefore believed only about unknown shards.
    pub(super) fn merge_from_peer(&mut self, from: NodeId, reports: &[GroupReport]) -> Vec<ShardId> {
        let mut changed = Vec::new();
        for only_unknown in [true, false] {
            if !only_unknown && !self.lists(from) {
                break;
            }
            for report in reports {
                let Some(known) = self.shards.get(usize::from(report.shard.0)) else { continue };
                if !(only_unknown && known.members.log_index.is_some()) && self.merge(report) {
                    changed.push(report.shard);
                }
            }
        }
        changed
    }

    /// Merges one report, and returns whether the shard's members changed.
    pub(super) fn merge(&mut self, report: &GroupReport) -> bool {
        let index = usize::from(report.shard.0);
        let known = &mut self.shards[index];
        // A higher index alone does not decide: a new leader may have truncated that entry.
        let is_newer = report.leader >= known.leader
            && (report.is_leader || report.members.log_index > known.members.log_index);
        known.leader = known.leader.max(report.leader);
        known.active_rules = known.active_rules.max(report.active_rules);
        if !is_newer || known.members == report.members {
            return false;
        }
        known.members = report.members.clone();
        if self.founding.get(index).is_some_and(|founding| founding.voters == report.members.target_voters())
        {
            self.moved.remove(&report.shard);
        } else {
            self.moved.insert(report.shard);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(0);

    /// Returns a view of two shards, which were to be founded on nodes 1 to 3 and 4 to 6.
    fn view() -> View {
        let placement = |voters: [NodeId; 3], leader| ShardPlacement { voters: voters.into(), leader };
        View {
            shards: vec![ShardView::default(); 2],
            layout: None,
            founding: vec![placement([1, 2, 3], 3), placement([4, 5, 6], 4)],
            moved: BTreeSet::new(),
            founders_without_replicas: BTreeSet::new(),
            is_configured_by_member: false,
        }
    }

    fn report(from: NodeId, (term, leader): (u64, NodeId), index: u64, voters: &[NodeId]) -> GroupReport {
        let members = Members::from_config(voters.iter().map(|&node| (node, String::new())).collect());
        GroupReport {
            shard: SHARD,
            leader: Some(LeaderTerm { term, node: leader }),
            is_leader: from == leader,
            members: Members { log_index: Some(index), ..members },
            active_rules: 1,
        }
    }

    fn state(view: &View) -> (Option<NodeId>, Option<u64>) {
        let shard = view.shard(SHARD);
        (shard.leader.map(|leader| leader.node), shard.members.log_index)
    }

    #[test]
    fn stale_and_truncated_memberships_lose() {
        let mut view = view();
        let steps = [
            (report(2, (1, 1), 5, &[1, 2, 3]), (1, 5), "the first report"),
            (report(1, (1, 1), 9, &[1, 2, 4]), (1, 9), "a newer entry"),
            (report(3, (2, 2), 5, &[1, 2, 3]), (2, 9), "a follower may lag"),
            (report(2, (2, 2), 5, &[1, 2, 3]), (2, 5), "the new leader lacks the entry"),
            (report(1, (1, 1), 9, &[1, 2, 4]), (2, 5), "the old leader does not know yet"),
        ];
        for (report, (leader, index), reason) in steps {
            view.merge(&report);
            assert_eq!(state(&view), (Some(leader), Some(index)), "{reason}");
        }
    }

    #[test]
    fn unlisted_peer_cannot_override_a_known_shard() {
        let mut view = view();
        assert_eq!(view.merge_from_peer(1, &[report(1, (1, 1), 5, &[1, 2, 3])]), [SHARD]);
        let foreign = report(9, (7, 9), 50, &[9]);
        let beyond = GroupReport { shard: ShardId(2), ..foreign.clone() };
        assert!(view.merge_from_peer(9, &[foreign, beyond]).is_empty() && !view.lists(9));
        assert_eq!(state(&view), (Some(1), Some(5)));

        let other_shard = GroupReport { shard: ShardId(1), ..report(4, (1, 4), 1, &[4, 5, 6]) };
        view.merge_from_peer(4, &[report(4, (2, 4), 8, &[2, 3, 4]), other_shard]);
        assert_eq!(state(&view), (Some(4), Some(8)), "the second shard lists node 4");
    }

    #[test]
    fn founding_leader_is_preferred_only_while_no_shard_has_moved() {
        let mut view = view();
        let preferred = |view: &View| view.preferred_leader(SHARD, &[1, 2, 3].into());
        view.merge(&report(1, (1, 1), 1, &[1, 2, 3]));
        assert_eq!(preferred(&view), Some(3));
        view.merge(&GroupReport { shard: ShardId(1), ..report(1, (1, 1), 1, &[1, 2, 3]) });
        assert_eq!(preferred(&view), Some(1));
    }
}
