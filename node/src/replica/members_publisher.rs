//! Publishes the membership in a replica's Raft log to the rest of the node.

use std::sync::atomic::Ordering;

use raft::members::Members;
use raft::tombstone::Tombstone;
use raft::types::{LogId, NodeId, StoredMembership};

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
    let own_id = *replica.raft.node_id();
    let may_elect = allows_campaign(own_id, replica.tombstone, stored_membership, replica.log.last_log_id())
        && replica.log.doubt().is_none();
    // This runs for every message from the leader, and the switch wakes the Raft task.
    if replica.may_elect.swap(may_elect, Ordering::Relaxed) != may_elect {
        replica.raft.runtime_config().elect(may_elect);
    }

    let is_serving = is_after_last_removal(replica.tombstone, stored_membership) && members.is_voter(own_id);
    // Do not let an old membership that a learner replays replace a newer one that other nodes reported.
    if is_serving || members.log_index >= replica_slot.membership.get().log_index {
        replica_slot.membership.set(members);
    }
    replicas.set_serving(replica_slot, is_serving);
    is_serving
}

/// Returns whether the replica on `own_id` may start an election, provided that openraft counts it as a voter.
///
/// openraft also counts a removed voter until it knows that the removal is committed, because the shard may need its
/// log. A restart can make it forget the commit. But if it has a later entry of another leader, it has been added
/// again since. It must not campaign then, because the other nodes take that entry as proof that it cannot (ADR 38).
pub(crate) fn allows_campaign(
    own_id: NodeId,
    tombstone: Option<Tombstone>,
    membership: &StoredMembership,
    last_log_id: Option<LogId>,
) -> bool {
    let is_voter = membership.voter_ids().any(|node| node == own_id);
    let has_later_entry = last_log_id > *membership.log_id()
        && last_log_id.is_some_and(|last| last.leader_id.node_id != own_id);

    is_after_last_removal(tombstone, membership) && (is_voter || !has_later_entry)
}

/// A tombstone means that this node deleted an earlier replica of the shard. Memberships from before that removal may
/// still list this node, but must not let it serve reads or start elections.
fn is_after_last_removal(tombstone: Option<Tombstone>, membership: &StoredMembership) -> bool {
    tombstone.is_none_or(|tombstone| tombstone.is_membership_after_removal(*membership.log_id()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use openraft::Membership;
    use raft::types::LeaderId;

    use super::*;

    fn log_id(leader: NodeId, index: u64) -> Option<LogId> {
        Some(LogId { leader_id: LeaderId { term: 4, node_id: leader }, index })
    }

    #[test]
    fn removed_voter_campaigns_only_until_it_has_a_later_entry_of_another_leader() {
        let voters = Membership::new_with_defaults(vec![BTreeSet::from([1, 3, 4])], []);
        let written_by = |leader| StoredMembership::new(log_id(leader, 7), voters.clone());

        assert!(allows_campaign(2, None, &written_by(1), log_id(1, 7)));
        assert!(allows_campaign(2, None, &written_by(2), log_id(2, 8)));
        assert!(!allows_campaign(2, None, &written_by(1), log_id(1, 8)));
        assert!(allows_campaign(3, None, &written_by(1), log_id(1, 8)), "node 3 is a voter");
    }
}
