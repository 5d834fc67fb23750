//! Keeps a node replacement and a cluster change (add, remove or rebalance) from starting at the same time.
//!
//! A cluster change is stored with the layout, in a value on shard 0 that is written by compare-and-set. A
//! replacement is stored elsewhere, in each node's replacement history. Before a cluster change starts, it
//! reads the layout first and the histories afterwards.
//!
//! A replacement therefore stores a lock with the layout, records its old and new node ids in the histories,
//! and then releases the lock. Taking and releasing the lock both require that no cluster change is in
//! progress. A change that reads the layout before the release either finds the lock or fails its own
//! compare-and-set. A change that reads the layout after the release finds the ids in the histories.

use bincode::{Decode, Encode};
use engine::ShardId;
use raft::types::NodeId;
use tokio::time::{Instant, timeout_at};

use crate::cluster::membership::change_requests::ChangeError;
use crate::cluster::membership::coordinator::{MembershipCoordinator, StoredLayout};
use crate::cluster::membership::layout::ClusterLayout;
use crate::cluster::membership::replace::{ReplaceError, WriteOutcome};
use crate::replica::shard::clock::ClockReading;

/// Time after which a lock counts as abandoned. A wrong clock can make a lock expire early and let a change
/// start. Releasing the lock then fails, so the replacement is refused before any membership has changed.
const LOCK_TTL_MS: u64 = 10_000;

/// Marks that a replacement is recording its old and new node ids. Cluster changes are refused meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct NodeReplacementLock {
    pub(crate) old: NodeId,
    pub(crate) new: NodeId,
    /// When the lock was taken, by the wall clock of the node that took it.
    pub(crate) locked_at_ms: u64,
}

impl NodeReplacementLock {
    pub(crate) fn new(old: NodeId, new: NodeId) -> NodeReplacementLock {
        NodeReplacementLock { old, new, locked_at_ms: ClockReading::now().wall_ms }
    }

    /// Returns the reason to refuse a cluster change, or `None` if the lock is abandoned.
    pub(super) fn conflict_reason(self) -> Option<String> {
        let NodeReplacementLock { old, new, locked_at_ms } = self;
        (ClockReading::now().wall_ms.abs_diff(locked_at_ms) < LOCK_TTL_MS).then(|| {
            format!("node {new} is starting to replace node {old}: retry when the replacement is complete")
        })
    }
}

impl MembershipCoordinator {
    /// Returns whether a cluster change could be recorded now. If none could, for example because shard 0 has
    /// no quorum, a replacement needs no lock. It can then still replace the node in the other shards.
    pub(super) fn can_record_change(&self) -> bool {
        let reachable = self.peers.connected_nodes().into_iter().chain([self.config.node]).collect();
        self.cluster_view.members(ShardId(0)).is_quorum(&reachable)
    }

    /// Stores the given lock with the layout, or releases the lock if given `None`. `validated_layout` is the
    /// layout against which the replacement was checked.
    pub(crate) async fn set_replacement_lock(
        &self,
        replacement_lock: Option<NodeReplacementLock>,
        validated_layout: Option<&ClusterLayout>,
        deadline: Instant,
    ) -> Result<WriteOutcome, ReplaceError> {
        let write = async {
            let StoredLayout { version, mut layout, .. } = self.read_layout().await?;
            if let Some(change) = layout.as_ref().and_then(|layout| layout.active_change.as_ref()) {
                return Err(ChangeError::Refused(change.conflict_reason()));
            }
            if layout.as_ref().map(|layout| &layout.nodes) != validated_layout.map(|layout| &layout.nodes) {
                return Ok(false);
            }
            self.write_layout_and_lock(version, layout.as_mut(), replacement_lock).await
        };
        match timeout_at(deadline, Box::pin(write)).await {
            Ok(Ok(true)) => Ok(WriteOutcome::Stored),
            Ok(Ok(false)) => Ok(WriteOutcome::Retry("the layout changed concurrently".to_owned())),
            Ok(Err(ChangeError::Refused(reason))) => Err(ReplaceError::Refused(reason)),
            Ok(Err(ChangeError::Unavailable(reason))) => Ok(WriteOutcome::Retry(reason)),
            Err(_) => Ok(WriteOutcome::Retry(
                "shard 0, which stores the layout, did not respond in time".to_owned(),
            )),
        }
    }
}
