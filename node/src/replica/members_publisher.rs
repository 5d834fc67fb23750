//! Publishes the membership in a replica's Raft log to the rest of the node.

use std::sync::atomic::Ordering;

use raft::members::Members;
use raft::types::StoredMembership;

use crate::replica::Replica;
use crate::replica::replicas::Replicas;

/// Updates three things from `stored_membership`: the node's shared copy of the shard's membership, whether
/// the replica serves reads, and whether it may start elections. Returns whether the replica serves reads.
///
/// This function must not connect to the listed members. A Raft learner replays old memberships, which have
/// outdated addresses and removed nodes. The `cluster_view` module opens the connections instead.
pub(crate) fn publish_membership(
    replicas: &Replicas,
    replica: &Replica,
    stored_membership: &StoredMembership,
) -> bool {
    let Some((members, replica_slot)) =
        Members::from_log(stored_membership).zip(replicas.slot(replica.shard))
    else {
        return false;
    };
    // A tombstone means that this node deleted an earlier replica of the shard. Memberships from before that
    // removal may still list this node, but must not let it serve reads or start elections.
    let is_after_last_removal = replica
        .tombstone
        .is_none_or(|tombstone| tombstone.is_membership_after_removal(*stored_membership.log_id()));
    let may_elect = is_after_last_removal && replica.log.doubt().is_none();
    // This runs for every message from the leader, and the switch wakes the Raft task.
    if replica.may_elect.swap(may_elect, Ordering::Relaxed) != may_elect {
        replica.raft.runtime_config().elect(may_elect);
    }

    let is_serving = is_after_last_removal && members.is_voter(*replica.raft.node_id());
    // Do not let an old membership that a learner replays replace a newer one that other nodes reported.
    if is_serving || members.log_index >= replica_slot.membership.get().log_index {
        replica_slot.membership.set(members);
    }
    replicas.set_serving(replica_slot, is_serving);
    is_serving
}
