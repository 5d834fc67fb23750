//! Disagreements with peers about data directories and releases. Unlike the rest of the [`PeerRegistry`], they are not stored.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use super::PeerRegistry;
use crate::blocking::lock;
use crate::types::NodeId;

/// A disagreement with a peer. Either node may be the stale one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Dispute {
    /// The peer rejects this node, but is not known to belong to this node's cluster.
    Rejected { reason: String, demands_exit: bool, may_rejoin: bool },
    /// The peer's data directory is not the registered one.
    PeerChanged,
    /// The peer has no usable data directory, and waits to rejoin.
    PeerApplies,
    /// The peer runs a release that is too old.
    PeerOutdated,
}

#[derive(Default)]
pub(super) struct Disputes {
    is_voter: AtomicBool,
    by_peer: Mutex<BTreeMap<NodeId, Dispute>>,
}

impl PeerRegistry {
    /// Sets whether this node votes in any shard. Only a voter demands that a rejected peer exits: a gateway
    /// or a spare has no log that ties its records to the running cluster.
    pub fn set_is_voter(&self, is_voter: bool) {
        self.dispute_state().is_voter.store(is_voter, Ordering::Relaxed);
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.dispute_state().is_voter.load(Ordering::Relaxed)
    }

    /// Returns the unretired peers whose last dial ended in a dispute.
    pub fn disputes(&self) -> BTreeMap<NodeId, Dispute> {
        let mut disputes = lock(&self.dispute_state().by_peer).clone();
        disputes.retain(|node, _| !self.retired_nodes().contains(node));
        disputes
    }

    pub(crate) fn is_outdated(&self, node: NodeId) -> bool {
        lock(&self.dispute_state().by_peer).get(&node) == Some(&Dispute::PeerOutdated)
    }

    pub(crate) fn set_dispute(&self, node: NodeId, dispute: Option<Dispute>) {
        let mut disputes = lock(&self.dispute_state().by_peer);
        disputes.remove(&node);
        disputes.extend(dispute.map(|dispute| (node, dispute)));
    }
}
