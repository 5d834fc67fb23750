//! Publishes the membership in a replica's Raft log to the rest of the node.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft::members::Members;
use raft::peer::Peers;
use raft::types::{NodeId, StoredMembership};

use crate::replica::Replica;
use crate::replicas::Replicas;

#[derive(Clone)]
pub(crate) struct MembershipPublisher {
    pub(crate) replicas: Replicas,
    pub(crate) peers: Peers,
    /// These take precedence over the addresses in the log.
    pub(crate) configured_addresses: Arc<BTreeMap<NodeId, String>>,
}

impl MembershipPublisher {
    /// Updates the shard's shared membership, whether the replica serves and whether it may start elections, and
    /// connects to new members. Returns whether the replica serves.
    pub(crate) fn publish(&self, replica: &Replica, stored: &StoredMembership) -> bool {
        let Some((members, slot)) = Members::from_log(stored).zip(self.replicas.slot(replica.shard)) else {
            return false;
        };
        let own_id = *replica.raft.node_id();
        let is_current =
            replica.tombstone.is_none_or(|tombstone| tombstone.precedes_membership(*stored.log_id()));
        if replica.tombstone.is_some() {
            replica.raft.runtime_config().elect(is_current);
        }
        let is_serving = is_current && members.is_voter(own_id);
        // A learner replays memberships that are older than the one that the node knows from its peers.
        let is_newest = is_serving || members.log_index >= slot.membership.get().log_index;
        if is_newest && slot.membership.set(members.clone()) {
            for (node, address) in members.addresses.iter().filter(|(node, _)| **node != own_id) {
                if !self.configured_addresses.contains_key(node) {
                    self.peers.set_address(*node, address);
                }
            }
            // Connecting fails only during shutdown.
            drop(self.peers.connect_all());
        }
        self.replicas.set_serving(slot, is_serving);
        is_serving
    }
}
