//! Publishes the membership in a replica's Raft log to the rest of the node.

use raft::members::Members;
use raft::types::StoredMembership;

use crate::replica::Replica;
use crate::replicas::Replicas;

/// Updates three things from `stored`: the node's shared copy of the shard's membership, whether the replica
/// serves reads, and whether it may start elections. Returns whether the replica serves reads.
///
/// This function must not connect to new members, because a Raft learner replays old memberships, which have
/// outdated addresses and removed nodes. The `cluster_view` module connects to them instead.
pub(crate) fn publish_membership(replicas: &Replicas, replica: &Replica, stored: &StoredMembership) -> bool {
    let Some((members, slot)) = Members::from_log(stored).zip(replicas.slot(replica.shard)) else {
        return false;
    };
    let is_current =
        replica.tombstone.is_none_or(|tombstone| tombstone.precedes_membership(*stored.log_id()));
    if replica.tombstone.is_some() {
        replica.raft.runtime_config().elect(is_current);
    }
    let is_serving = is_current && members.is_voter(*replica.raft.node_id());
    // A learner replays old memberships. They must not replace a newer membership that other nodes reported.
    if is_serving || members.log_index >= slot.membership.get().log_index {
        slot.membership.set(members);
    }
    replicas.set_serving(slot, is_serving);
    is_serving
}
