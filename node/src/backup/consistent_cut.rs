//! Takes a consistent cut for a backup: snapshots of several shards that agree on the stock transferred
//! between those shards.
//!
//! A product's stock can be split over several shards, and each share is called a lane. Transfers between
//! lanes are paused while those shards are snapshotted. See ADR 15.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use engine::ShardId;
use engine::lanes::lane_shard;
use futures_util::future::{join_all, try_join_all};
use raft::types::NodeId;
use tokio::time::Instant;

use super::BackupSnapshotError;
use super::exports::{LANE_PAUSE_MAX, new_export_id};
use crate::backup::Backups;
use crate::base::call_error::CallError;
use crate::base::peer_call::ANY_SHARD;
use crate::reads::remote::BackupRequest;

/// Timeout for the request that ends a cut. A node that misses the request resumes transfers after
/// [`LANE_PAUSE_MAX`].
const END_CUT_TIMEOUT: Duration = Duration::from_secs(1);

/// Identifies the snapshots that one node took for one cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CutSnapshotId {
    pub(super) node: NodeId,
    pub(super) cut_id: u64,
}

impl CutSnapshotId {
    /// Parses the output of `Display`.
    pub fn parse(text: &str) -> Option<CutSnapshotId> {
        let (node, id) = text.split_once('-')?;
        Some(CutSnapshotId { node: node.parse().ok()?, cut_id: u64::from_str_radix(id, 16).ok()? })
    }
}

impl fmt::Display for CutSnapshotId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{:016x}", self.node, self.cut_id)
    }
}

impl Backups {
    /// Makes the leader of each shard with a lane take a snapshot, which [`Self::download_cut_snapshot`] can
    /// then fetch. The snapshots include every write acknowledged before the call.
    ///
    /// The caller must check the cut with [`engine::lanes::check_lane_consistency`], because it can still be
    /// inconsistent. Pausing does not stop a transfer that an earlier leader proposed, and it can miss a
    /// product that is not yet in this node's product cache.
    pub async fn take_consistent_cut(&self) -> Result<BTreeMap<ShardId, CutSnapshotId>, BackupSnapshotError> {
        let cut_id = new_export_id();
        let mut snapshot_ids = BTreeMap::new();
        for product in self.product_cache.multi_lane_products() {
            for lane in 0..self.product_cache.lane_count(&product) {
                let shard = lane_shard(&product, lane, self.config.shard_count);
                let leader = self.replicas.slot(shard).and_then(|slot| *slot.leader.borrow());
                snapshot_ids.insert(
                    shard,
                    CutSnapshotId { node: leader.ok_or(BackupSnapshotError::NoQuorum)?, cut_id },
                );
            }
        }

        // Only these leaders need to pause. Every transfer of a product's stock is sent by one of them: the
        // leader of the shard that has the product's first lane.
        let leaders: BTreeSet<NodeId> = snapshot_ids.values().map(|snapshot_id| snapshot_id.node).collect();
        let deadline = Instant::now() + LANE_PAUSE_MAX;
        let request = |reply| BackupRequest::PauseLaneTransfers { id: cut_id, reply };
        let pause =
            |&node: &NodeId| self.remote_reads.backup_peer_client(node).call(ANY_SHARD, request, deadline);
        let pauses: Vec<_> = leaders.iter().map(pause).collect();
        // Wait for every reply, even after a failure, so that no node starts its pause after `EndCut` was
        // sent.
        let mut result: Result<(), CallError> = join_all(pauses).await.into_iter().collect();

        if result.is_ok() {
            let request = |reply| BackupRequest::TakeCutSnapshot { id: cut_id, reply };
            let request_snapshot = |(&shard, snapshot_id): (&ShardId, &CutSnapshotId)| {
                self.remote_reads.backup_peer_client(snapshot_id.node).call(shard, request, deadline)
            };
            let requests: Vec<_> = snapshot_ids.iter().map(request_snapshot).collect();
            result = try_join_all(requests).await.map(drop);
        }

        let is_complete = result.is_ok();
        let deadline = Instant::now() + END_CUT_TIMEOUT;
        let request = |reply| BackupRequest::EndCut { id: cut_id, is_complete, reply };
        let end = |node| self.remote_reads.backup_peer_client(node).call(ANY_SHARD, request, deadline);
        join_all(leaders.into_iter().map(end)).await;
        result.map(|()| snapshot_ids).map_err(|error| BackupSnapshotError::Unreadable(error.to_string()))
    }

    /// Frees the disk space of a node's snapshots for a cut. If that fails, they expire later.
    pub async fn release_cut(&self, CutSnapshotId { node, cut_id }: CutSnapshotId) {
        let request = |reply| BackupRequest::EndCut { id: cut_id, is_complete: false, reply };
        let deadline = Instant::now() + END_CUT_TIMEOUT;
        drop(self.remote_reads.backup_peer_client(node).call(ANY_SHARD, request, deadline).await);
    }
}
