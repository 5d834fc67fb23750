//! Serves the parts of a shard's backup: its snapshot, its journal and its archive files.

pub(crate) mod consistent_cut;
pub(crate) mod download;
pub(crate) mod exports;
pub(crate) mod journal_page;
pub(crate) mod log_compaction;
pub(crate) mod repeats;
pub mod restore;
pub(crate) mod restore_origin;
mod restore_target;
pub mod salvage;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engine::archive::ArchiveFileId;
use engine::{Shard, ShardId};
use openraft::async_runtime::watch::WatchReceiver;
use raft::blocking;
use raft::io_throttle::IoThrottle;
use raft::snapshot::{SnapshotFile, SnapshotStore};
use tokio::time::Instant;

use self::journal_page::JournalPage;
use crate::base::config::Config;
use crate::cluster::audit::replica_report::ReplicaReport;
use crate::cluster::health::Health;
use crate::cluster::view::ClusterView;
use crate::reads::events::EventReader;
use crate::reads::remote::{FileReply, RemoteRead, RemoteReadState};
use crate::replica::lane_requests::LanesHandle;
use crate::replica::product_cache::ProductCache;
use crate::replica::replicas::Replicas;
use crate::replica::shard::clock::ClockReading;
use crate::route::ShardRouter;
use crate::storage::event_journal::JournalReadError;
use crate::storage::event_journal::backup_files::{acknowledged_sequence, redact_blocks};
use crate::storage::order_archive::Archive;

/// Interval between checks of whether a requested snapshot is finished.
const SNAPSHOT_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Interval at which Raft is asked again for a snapshot, until one includes all acknowledged writes.
const SNAPSHOT_TRIGGER_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for reading about a megabyte from another node's busy disk.
const REMOTE_READ_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, thiserror::Error)]
pub enum BackupSnapshotError {
    #[error("no such shard")]
    UnknownShard,
    #[error("the capture is unknown or has expired; take a new cut")]
    UnknownCutSnapshot,
    /// Fewer than a quorum of members reported their last log index.
    #[error("cannot reach a quorum of the shard's members")]
    NoQuorum,
    /// This node did not apply and snapshot the required entries before the deadline.
    #[error("this node did not catch up with the shard's log in time")]
    Timeout,
    /// The snapshot could not be triggered or read.
    #[error("{0}")]
    Unreadable(String),
}

/// Why this node cannot serve a snapshot's events or archive file.
#[derive(Debug, thiserror::Error)]
pub enum BackupReadError {
    #[error("no such shard")]
    UnknownShard,
    /// The file has changed or must be rewritten, so the backup must start over with a newer snapshot.
    #[error(
        "a rewrite has replaced the archive file, or must first remove restored orders or an erased buyer"
    )]
    FileOutdated,
    /// Another node or a later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
}

fn unavailable_error(reason: impl ToString) -> BackupReadError {
    BackupReadError::Unavailable(reason.to_string())
}

const NOT_CAUGHT_UP_MESSAGE: &str = "this node has not caught up with the snapshot";

/// Takes the parts of a backup from this node's replicas, or fetches them from other nodes.
#[derive(Clone)]
pub struct Backups {
    pub(crate) config: Arc<Config>,
    pub(crate) replicas: Replicas,
    pub(crate) cluster_view: ClusterView,
    pub(crate) health: Health,
    pub(crate) router: ShardRouter,
    pub(crate) product_cache: Arc<ProductCache>,
    pub(crate) snapshot_store: SnapshotStore,
    pub(crate) archive: Archive,
    pub(crate) events: EventReader,
    pub(crate) remote_reads: RemoteReadState,
    pub(crate) stock_lanes: LanesHandle,
}

impl Backups {
    /// Returns a snapshot of this node's replica that includes every write acknowledged before this call.
    ///
    /// Writes the shard's state to disk unless the current snapshot is already up to date.
    pub async fn take_backup_snapshot(
        &self,
        shard: ShardId,
        deadline: Instant,
    ) -> Result<SnapshotFile, BackupSnapshotError> {
        let _throttle_bypass = self.snapshot_store.throttle_bypass().engage();
        self.take_throttled_snapshot(shard, deadline).await
    }

    /// Returns a log index of `shard` that covers every write acknowledged before this call.
    pub async fn acknowledged_log_index(&self, shard: ShardId) -> Result<u64, BackupSnapshotError> {
        let reports = self.cluster_view.replica_reports(shard, false, None).await;
        let nodes = reports.iter().map(|report| report.node).collect();
        // Every quorum includes a node whose log has all acknowledged entries, so the highest reported index
        // covers them.
        let is_quorum = match self.replicas.get(shard) {
            Some(replica) => replica.membership.get().is_quorum(&nodes),
            None => self.cluster_view.members(shard).is_quorum(&nodes),
        };
        let index = reports.iter().map(|ReplicaReport { last_log_index, .. }| *last_log_index).max();
        index.filter(|_| is_quorum).ok_or(BackupSnapshotError::NoQuorum)
    }

    /// Like [`Self::take_backup_snapshot`], but writes at the pace of background work.
    pub async fn take_throttled_snapshot(
        &self,
        shard: ShardId,
        deadline: Instant,
    ) -> Result<SnapshotFile, BackupSnapshotError> {
        let replica = self.replicas.get(shard).ok_or(BackupSnapshotError::UnknownShard)?;
        let required_index = self.acknowledged_log_index(shard).await?;
        let snapshot_index = || replica.raft.metrics().borrow_watched().snapshot.map_or(0, |last| last.index);
        let mut triggered_at: Option<Instant> = None;
        while snapshot_index() < required_index {
            if self.health.is_left_behind() {
                return Err(BackupSnapshotError::Unreadable(
                    "this node's log is waiting for the disk".to_owned(),
                ));
            }
            if Instant::now() >= deadline {
                return Err(BackupSnapshotError::Timeout);
            }
            // Trigger repeatedly: a snapshot already in progress may not cover the required index.
            let is_due =
                triggered_at.is_none_or(|triggered_at| triggered_at.elapsed() >= SNAPSHOT_TRIGGER_INTERVAL);
            if is_due && replica.stats.applied_index() >= required_index {
                let trigger_result = replica.raft.trigger().snapshot().await;
                trigger_result.map_err(|fatal| BackupSnapshotError::Unreadable(fatal.to_string()))?;
                triggered_at = Some(Instant::now());
            }
            tokio::time::sleep(SNAPSHOT_POLL_INTERVAL).await;
        }

        // An older file may have been damaged since it was written. The node then replaces it.
        let mut needs_check = triggered_at.is_none();
        loop {
            let snapshot = self.current_snapshot(shard, std::mem::take(&mut needs_check)).await?;
            match snapshot.damage() {
                None => return Ok(snapshot),
                Some(damage) if Instant::now() >= deadline => {
                    return Err(BackupSnapshotError::Unreadable(damage));
                }
                Some(_) => tokio::time::sleep(SNAPSHOT_POLL_INTERVAL).await,
            }
        }
    }

    async fn current_snapshot(
        &self,
        shard: ShardId,
        needs_check: bool,
    ) -> Result<SnapshotFile, BackupSnapshotError> {
        let store = self.snapshot_store.clone();
        let snapshot = blocking::run(move || {
            if needs_check {
                store.verify(shard, &mut IoThrottle::new(store.throttle_bypass()));
            }
            store.current(shard)
        });

        let snapshot = snapshot.await.map_err(|error| BackupSnapshotError::Unreadable(error.to_string()))?;
        let snapshot = snapshot.map_err(|error| BackupSnapshotError::Unreadable(error.to_string()))?;
        snapshot.ok_or(BackupSnapshotError::Timeout)
    }

    /// Returns an encoded [`JournalPage`] of events with sequence numbers in `after_sequence +
    /// 1..=through_sequence`. That range must not be empty. If a buyer's erasure has a sequence number up to
    /// `through_sequence`, the page omits that buyer's personal data.
    pub async fn journal_page(
        &self,
        shard: ShardId,
        after_sequence: u64,
        through_sequence: u64,
    ) -> Result<Bytes, BackupReadError> {
        if !self.replicas.serves_shard(shard) {
            let read = |reply| RemoteRead::EventJournalPage { after_sequence, through_sequence, reply };
            return self.read_remote_file(shard, read).await;
        }

        // A lagging replica could leak personal data: it may have the events but not know of a buyer's later
        // erasure. It therefore refuses until it has applied the events up to `through_sequence`.
        let applied = self.replicas.inspect_shard(shard, Shard::event_sequence).await;
        if applied.is_none_or(|applied| applied < through_sequence) {
            return Err(unavailable_error(NOT_CAUGHT_UP_MESSAGE));
        }

        let (last_sequence, blocks) =
            match self.events.read_event_blocks(shard, after_sequence, through_sequence).await {
                Ok(blocks) => (
                    blocks.last().ok_or_else(|| unavailable_error(NOT_CAUGHT_UP_MESSAGE))?.last_sequence(),
                    blocks,
                ),
                Err(JournalReadError::Missed { resume_after }) => {
                    (resume_after.min(through_sequence), Vec::new())
                }
                Err(error @ JournalReadError::Unavailable) => return Err(unavailable_error(error)),
            };

        let state = self
            .replicas
            .inspect_shard(shard, |state| (state.erased_buyers(), acknowledged_sequence(state)))
            .await;
        let (erasures, acknowledged_sequence) =
            state.ok_or_else(|| unavailable_error("this node is shutting down"))?;
        let page = blocking::run(move || {
            redact_blocks(&blocks, &erasures)
                .map(|blocks| JournalPage { last_sequence, acknowledged_sequence, blocks }.to_bytes())
        });
        Ok(page.await.map_err(unavailable_error)?.map_err(unavailable_error)?.into())
    }

    /// Returns the archive file `id` of the snapshot at `log_index`. Fails if the file may contain an erased
    /// buyer's data. Removing that data here would change the file's checksum, which the snapshot records.
    pub async fn archive_file_for_backup(
        &self,
        shard: ShardId,
        id: ArchiveFileId,
        log_index: u64,
    ) -> Result<Bytes, BackupReadError> {
        let Some(replica) = self.replicas.get_serving(shard) else {
            let read = |reply| RemoteRead::ArchiveFile { id, log_index, reply };
            return self.read_remote_file(shard, read).await;
        };
        if replica.stats.applied_index() < log_index {
            return Err(unavailable_error(NOT_CAUGHT_UP_MESSAGE));
        }

        let state = self.replicas.inspect_shard(shard, move |state| {
            (state.archive_manifest().file(id.number).cloned(), state.erased_buyers())
        });
        let (file, erasures) = state.await.ok_or_else(|| unavailable_error("this node is shutting down"))?;
        // Refuse a file if any of its orders were restored (moved back to memory). Erasing a buyer restores
        // that buyer's orders, but their personal data stays in the file until the file is rewritten.
        let file = file.filter(|file| file.id == id && file.restored_positions.is_empty());
        let file = file.ok_or(BackupReadError::FileOutdated)?;

        // An interrupted erasure may not have restored the orders yet, so also check the file's content.
        let no_erasures = Shard::new(shard).erased_buyers();
        let stored_orders =
            self.archive.read_archive_file(shard, &file, &no_erasures).await.map_err(unavailable_error)?;
        let has_erased_buyer = blocking::run(move || {
            stored_orders.into_iter().filter(|order| !order.buyer().is_erased()).any(|mut order| {
                erasures.redact_order(id.number, &mut order);
                order.buyer().is_erased()
            })
        });
        if has_erased_buyer.await.map_err(unavailable_error)? {
            return Err(BackupReadError::FileOutdated);
        }

        self.archive.read_archive_bytes(shard, id).await.map_err(unavailable_error)
    }

    /// Returns the term in which this node leads shard 0, and so takes the scheduled backups.
    pub fn backup_term(&self) -> Option<u64> {
        self.replicas.watch_leader_info(ShardId(0))?.borrow().as_ref().map(|info| info.leader_term.term)
    }

    /// Returns the log time of shard 0, if this node leads it.
    pub fn log_time(&self) -> Option<engine::UnixMillis> {
        let leader_info = self.replicas.watch_leader_info(ShardId(0))?;
        leader_info.borrow().as_ref().map(|info| info.clock.now(ClockReading::now()))
    }

    /// Confirms with a quorum that this node still leads shard 0 in `term`.
    pub async fn confirm_backup_term(&self, term: u64) -> bool {
        let Some(replica) = self.replicas.get(ShardId(0)) else { return false };
        let reports = self.cluster_view.replica_reports(ShardId(0), false, None).await;
        // A later leader would have raised the term on a member of every quorum.
        let nodes = reports.iter().filter(|report| report.term == term).map(|report| report.node).collect();
        replica.membership.get().is_quorum(&nodes) && self.backup_term() == Some(term)
    }

    async fn read_remote_file(
        &self,
        shard: ShardId,
        read: impl FnOnce(FileReply) -> RemoteRead,
    ) -> Result<Bytes, BackupReadError> {
        self.replicas.slot(shard).ok_or(BackupReadError::UnknownShard)?;
        let response = self.remote_reads.read_remote(shard, read, REMOTE_READ_TIMEOUT).await;
        let file = response.map_err(unavailable_error)?;
        file.map(Bytes::from).ok_or(BackupReadError::FileOutdated)
    }
}
