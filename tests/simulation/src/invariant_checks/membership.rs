//! Tracks the committed Raft membership of each shard. Checks that no voter deletes its replica, and that the
//! replicas are placed correctly after nodes are added or removed.

use std::collections::{BTreeMap, BTreeSet};

use engine::ShardId;
use raft::members::Members;

use crate::cluster_layout::ClusterLayout;

pub(crate) struct MembershipCheck {
    /// The newest membership that any replica has applied.
    committed_members: BTreeMap<ShardId, Members>,
    /// The replicas that were deleted and have not been opened again.
    deleted_replicas: BTreeSet<(u64, ShardId)>,
}

impl MembershipCheck {
    pub(super) fn new(shards: impl Iterator<Item = ShardId>) -> MembershipCheck {
        let committed_members = shards.map(|shard| (shard, Members::default())).collect();
        MembershipCheck { committed_members, deleted_replicas: BTreeSet::new() }
    }

    pub(crate) fn members(&self, shard: ShardId) -> &Members {
        &self.committed_members[&shard]
    }

    pub(crate) fn voters(&self, shard: ShardId) -> BTreeSet<u64> {
        self.committed_members[&shard].all_voters()
    }

    pub(crate) fn is_voter(&self, node: u64, shard: ShardId) -> bool {
        self.committed_members[&shard].is_voter(node)
    }

    /// Records that a replica applied a membership. Returns whether it was the first to do so.
    pub(super) fn on_membership_applied(&mut self, shard: ShardId, members: &Members) -> bool {
        let is_new = members.log_index > self.committed_members[&shard].log_index;
        if is_new {
            self.committed_members.insert(shard, members.clone());
        }
        is_new
    }

    /// Records that a node opened a replica. Returns whether the node had deleted its previous replica of the
    /// shard.
    pub(super) fn on_replica_opened(&mut self, node: u64, shard: ShardId) -> bool {
        self.deleted_replicas.remove(&(node, shard))
    }

    /// Records that a node deleted its replica, and returns a violation if the node is a voter of the shard.
    /// Being a learner is allowed, because the leader may add the node back between the closing of the
    /// replica and its deletion. The leader cannot promote a closed replica to voter.
    pub(super) fn on_replica_deleted(&mut self, node: u64, shard: ShardId) -> Option<String> {
        self.deleted_replicas.insert((node, shard));
        self.is_voter(node, shard).then(|| {
            format!("membership (I19): node {node} deleted its replica of shard {shard}, but is a voter")
        })
    }

    /// Checks that each shard has the number of voters that `layout` specifies, that every voter is a storage
    /// node in `layout`, and that the shard has no other member.
    pub(crate) fn placement_violations(&self, layout: &ClusterLayout) -> Vec<String> {
        let (storage_nodes, replica_count) =
            (BTreeSet::from_iter(layout.storage_nodes()), layout.replica_count);
        let is_placed_correctly = |members: &Members| {
            let nodes = BTreeSet::from_iter(members.nodes());
            nodes.len() == usize::from(replica_count)
                && nodes.is_subset(&storage_nodes)
                && members.voter_sets == [nodes]
        };
        let misplaced = self.committed_members.iter().filter(|(_, members)| !is_placed_correctly(members));
        let violations = misplaced.map(|(shard, members)| {
            format!(
                "membership (I19): after a complete change, shard {shard} should have {replica_count} voters among \
                 {storage_nodes:?}, but has {members:?}"
            )
        });
        violations.collect()
    }
}
