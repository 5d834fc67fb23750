//! Keeps a node's state for backups in progress, and serves their snapshot downloads.
//!
//! A product's lanes are on several shards. A backup takes a cut: a set of snapshots of those shards that
//! must agree with each other. During the cut, the backup pauses lane commands, which coordinate the lanes of
//! a product.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use engine::{ShardId, StateSnapshot};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, ready};
use raft::blocking;
use raft::peer::PeerRefusal;
use raft::snapshot::{SnapshotFile, SnapshotStore, SnapshotWriter};
use raft::types::{NodeId, SnapshotMeta};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::download::read_chunk;
use crate::backup::Backups;
use crate::reads::remote::{BackupRequest, SnapshotHandle};
use crate::replica::shard::state_machine;

/// Maximum time for which one cut pauses lane commands, even if the node that started the cut fails.
pub(super) const LANE_PAUSE_MAX: Duration = Duration::from_secs(2);
/// How long a cut's snapshot is kept if its download has not started. The time is long because the cut's
/// other snapshots may be downloaded first.
const CUT_SNAPSHOT_TTL: Duration = Duration::from_secs(3_600);
/// How long a snapshot is kept after the last request for it. A request may wait for the file to be written,
/// but it times out before the snapshot can expire.
const IDLE_TTL: Duration = Duration::from_secs(180);
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum snapshots kept per shard, because each may occupy a file on disk.
const SNAPSHOTS_PER_SHARD_MAX: usize = 4;

type PendingFile = Shared<BoxFuture<'static, Result<SnapshotFile, String>>>;

impl SnapshotHandle {
    fn new(node: NodeId, id: u64, file: &SnapshotFile) -> SnapshotHandle {
        let last_log_index = file.meta().last_log_id.map_or(0, |last| last.index);
        SnapshotHandle { node, id, last_log_index, size_bytes: file.file_size() }
    }
}

struct RetainedSnapshot {
    file: PendingFile,
    expires_at: Instant,
}

#[derive(Default)]
struct ExportState {
    /// The active pauses, by cut id. Each task holds the write lock that blocks lane commands.
    lane_pauses: BTreeMap<u64, AbortOnDropHandle<()>>,
    snapshots: BTreeMap<(ShardId, u64), RetainedSnapshot>,
}

pub(crate) struct SnapshotExports {
    state: Mutex<ExportState>,
    /// Has one permit, so that snapshot files are written one at a time.
    write_permit: Arc<Semaphore>,
}

impl Default for SnapshotExports {
    fn default() -> SnapshotExports {
        SnapshotExports { state: Mutex::default(), write_permit: Arc::new(Semaphore::new(1)) }
    }
}

impl SnapshotExports {
    fn state(&self) -> MutexGuard<'_, ExportState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Periodically removes the finished pauses and expired snapshots that backups leave behind. Never
    /// returns.
    pub(crate) async fn run_expiry_loop(&self) {
        loop {
            sleep(EXPIRY_CHECK_INTERVAL).await;
            let mut state = self.state();
            let now = Instant::now();
            state.lane_pauses.retain(|_, pause| !pause.is_finished());
            state.snapshots.retain(|_, kept| kept.expires_at > now);
        }
    }

    /// Keeps `file` readable for a download, even after a newer snapshot replaces it.
    pub(crate) fn export_file(&self, node: NodeId, shard: ShardId, file: SnapshotFile) -> SnapshotHandle {
        let handle = SnapshotHandle::new(node, new_export_id(), &file);
        self.retain_snapshot(shard, handle.id, ready(Ok(file)).boxed().shared(), IDLE_TTL);
        handle
    }

    pub(crate) async fn handle_request(
        &self,
        backups: &Backups,
        shard: ShardId,
        request: BackupRequest,
        deadline: Instant,
    ) -> Result<Bytes, PeerRefusal> {
        match request {
            BackupRequest::PauseLaneTransfers { id, reply } => {
                self.pause_lanes(backups, id).await?;
                reply.with(&())
            }
            BackupRequest::TakeCutSnapshot { id, reply } => {
                let (meta, state) = snapshot_as_leader(backups, shard, deadline).await?;
                let write = write_snapshot(
                    backups.snapshot_store.clone(),
                    Arc::clone(&self.write_permit),
                    shard,
                    meta,
                    state,
                );
                // Write the file now, not at download time, so that `state` is dropped soon. `state` is a
                // copy-on-write view, and its memory use grows with every page that the shard changes.
                let task = AbortOnDropHandle::new(tokio::spawn(write));
                let file = task.map(|joined| joined.unwrap_or_else(|error| Err(error.to_string())));
                self.retain_snapshot(shard, id, file.boxed().shared(), CUT_SNAPSHOT_TTL);
                reply.with(&())
            }
            BackupRequest::EndCut { id, is_complete, reply } => {
                let mut state = self.state();
                state.lane_pauses.remove(&id);
                state.snapshots.retain(|&(_, kept_id), _| is_complete || kept_id != id);
                reply.with(&())
            }
            BackupRequest::OpenCutSnapshot { id, reply } => {
                let _throttle_bypass = backups.snapshot_store.throttle_bypass().engage();
                let file = self.wait_for_file(shard, id).await?;
                reply.with(&file.map(|file| SnapshotHandle::new(backups.config.node, id, &file)))
            }
            BackupRequest::ReadChunk { id, offset, reply } => {
                let file = self.wait_for_file(shard, id).await?;
                let file =
                    file.ok_or_else(|| PeerRefusal::failed("the snapshot has expired; download it again"))?;
                reply.with(&read_chunk(file, offset).await.map_err(PeerRefusal::failed)?.into())
            }
        }
    }

    /// Waits for the lane commands in progress on this node, and holds back new ones.
    async fn pause_lanes(&self, backups: &Backups, cut_id: u64) -> Result<(), PeerRefusal> {
        let ends_at = Instant::now() + LANE_PAUSE_MAX;
        let guard =
            timeout_at(ends_at, Arc::clone(&backups.stock_lanes.backup_pause_lock).write_owned()).await;
        let guard =
            guard.map_err(|_| PeerRefusal::failed("a command between lanes did not finish in time"))?;
        let pause_task = tokio::spawn(async move {
            sleep_until(ends_at).await;
            drop(guard);
        });
        self.state().lane_pauses.insert(cut_id, AbortOnDropHandle::new(pause_task));
        Ok(())
    }

    fn retain_snapshot(&self, shard: ShardId, id: u64, file: PendingFile, ttl: Duration) {
        let snapshots = &mut self.state().snapshots;
        let shard_snapshots = snapshots.range((shard, 0)..=(shard, u64::MAX));
        if shard_snapshots.clone().count() >= SNAPSHOTS_PER_SHARD_MAX
            && let Some((&key, _)) = shard_snapshots.min_by_key(|(_, kept)| kept.expires_at)
        {
            snapshots.remove(&key);
        }
        snapshots.insert((shard, id), RetainedSnapshot { file, expires_at: Instant::now() + ttl });
    }

    /// Waits until the snapshot is written. Returns `None` if it is unknown or has expired.
    async fn wait_for_file(&self, shard: ShardId, id: u64) -> Result<Option<SnapshotFile>, PeerRefusal> {
        let pending = self.state().snapshots.get_mut(&(shard, id)).map(|kept| {
            kept.expires_at = Instant::now() + IDLE_TTL;
            kept.file.clone()
        });
        let Some(pending) = pending else { return Ok(None) };
        pending.await.map(Some).map_err(PeerRefusal::failed)
    }
}

pub(super) fn new_export_id() -> u64 {
    uuid::Uuid::new_v4().as_u64_pair().1
}

/// Returns a copy-on-write view of a shard that this node leads. The view includes every write acknowledged
/// before the call.
async fn snapshot_as_leader(
    backups: &Backups,
    shard: ShardId,
    deadline: Instant,
) -> Result<(SnapshotMeta, StateSnapshot), PeerRefusal> {
    let replica = backups.replicas.get_serving(shard).ok_or(PeerRefusal::UnknownShard)?;
    let term = || replica.leader_info.borrow().as_ref().map(|info| info.leader_term);
    let term_before = term();
    // The result of this query is unused. Running it confirms with a quorum that this node is the leader.
    backups.router.newest_event_sequence(shard, deadline).await.map_err(PeerRefusal::failed)?;
    if term_before.is_none() || term() != term_before {
        return Err(PeerRefusal::failed("this node no longer leads the shard"));
    }
    let applied_id_and_state =
        replica.inbox.inspect(|core| (core.last_applied(), core.engine().snapshot())).await;
    let (last_log_id, state) = applied_id_and_state.ok_or(PeerRefusal::Stopping)?;
    // The snapshot needs no Raft membership, because restoring a backup sets a new membership.
    Ok((SnapshotMeta { last_log_id, ..SnapshotMeta::default() }, state))
}

async fn write_snapshot(
    snapshot_store: SnapshotStore,
    write_permit: Arc<Semaphore>,
    shard: ShardId,
    meta: SnapshotMeta,
    state: StateSnapshot,
) -> Result<SnapshotFile, String> {
    let _permit = write_permit.acquire().await;
    let cancellation = CancellationToken::new();
    let _cancel_on_drop = cancellation.clone().drop_guard();
    let written = blocking::run(move || {
        let writer =
            state_machine::write_chunks(&snapshot_store, shard, meta, state.chunks(), &cancellation)?;
        writer.map(SnapshotWriter::finish_unlinked).transpose()
    });
    let file = written.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
    file.ok_or_else(|| "the backup snapshot was dropped".to_owned())
}
