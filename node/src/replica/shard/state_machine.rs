//! The openraft state machine. It passes committed entries to the shard's actor and waits until they are
//! applied.

use std::future::ready;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use engine::snapshot::{SnapshotLoader, StateSnapshot};
use engine::{Batch, MAX_STATE_MACHINE_VERSION, ShardId};
use futures_util::{Stream, StreamExt, TryStreamExt};
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use openraft::storage::{
    ApplyResponder, EntryResponder, RaftLogReader, RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine,
};
use raft::io_throttle::IoThrottle;
use raft::log::ShardLog;
use raft::snapshot::{self, SnapshotFile, SnapshotStore, SnapshotWriter};
use raft::types::{Entry, LogId, NodeId, RaftTypes, SnapshotMeta, StoredMembership};
use raft::{blocking, fatal_exit};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::inbox::{InternalWork, ShardInbox};
use super::message::CommittedEntry;
use crate::storage::event_journal::Journal;

pub type Raft = openraft::Raft<RaftTypes, ShardStateMachine>;
/// A snapshot's metadata and file.
pub type Snapshot = openraft::alias::SnapshotOf<RaftTypes, SnapshotFile>;

/// Limits on the entries passed to the actor at once, so that other tasks on its thread can run in between.
/// The last entry can take a batch past the byte limit. A full batch is about 500 KB and takes a few
/// milliseconds.
const APPLY_ENTRIES_MAX: usize = 64;
const APPLY_BYTES_MAX: u64 = 256 << 10;
/// Initial and maximum backoff for retrying a snapshot on a full disk.
const DISK_FULL_BACKOFF_MIN: Duration = Duration::from_secs(1);
const DISK_FULL_BACKOFF_MAX: Duration = Duration::from_secs(60);
/// Read size when loading a snapshot. It is small, so that the bytes are still in the CPU cache when they are
/// decoded.
const SNAPSHOT_READ_BYTES: usize = 64 << 10;

/// The state machine of one shard on one node.
pub struct ShardStateMachine {
    shard: ShardId,
    inbox: Arc<ShardInbox>,
    snapshot_store: SnapshotStore,
    event_journal: Journal,
    max_state_machine_version: u16,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    /// Cancelled on drop, to abandon any snapshot being written.
    shutdown: CancellationToken,
}

impl ShardStateMachine {
    /// Creates a state machine that passes entries to the actor behind `inbox`. `loaded_snapshot_meta`
    /// describes the snapshot that the actor's state was loaded from, and is `None` if that state is empty.
    pub(crate) fn new(
        shard: ShardId,
        inbox: Arc<ShardInbox>,
        snapshot_store: SnapshotStore,
        event_journal: Journal,
        loaded_snapshot_meta: Option<&SnapshotMeta>,
    ) -> ShardStateMachine {
        let last_applied = loaded_snapshot_meta.and_then(|meta| meta.last_log_id);
        let membership = loaded_snapshot_meta.map(|meta| meta.last_membership.clone()).unwrap_or_default();
        let shutdown = CancellationToken::new();
        ShardStateMachine {
            shard,
            inbox,
            snapshot_store,
            event_journal,
            max_state_machine_version: MAX_STATE_MACHINE_VERSION,
            last_applied,
            membership,
            shutdown,
        }
    }

    #[must_use]
    pub fn with_max_state_machine_version(mut self, max_state_machine_version: u16) -> ShardStateMachine {
        self.max_state_machine_version = max_state_machine_version;
        self
    }

    /// Returns a token that is cancelled when openraft drops the state machine. The drop can happen after
    /// Raft's shutdown has returned.
    pub(crate) fn dropped_token(&self) -> CancellationToken {
        self.shutdown.clone()
    }

    /// Applies the entries that were committed before a restart. openraft would load 64 at a time, whatever their
    /// size. Then makes the journal end where the state does.
    pub(crate) async fn replay(&mut self, mut log: ShardLog, own_id: NodeId) -> io::Result<()> {
        if let Some(committed) = log.read_committed().await? {
            let entries = log.entries_stream(self.next_index()..=committed.index).await;
            self.apply(entries.map_ok(|entry| (entry, None)).boxed()).await?;
        }

        // A sole voter cannot get its entries back. It notes the loss now, because the node serves its feed even while
        // the replica is in doubt.
        let has_loss = log.doubt().is_some() && self.membership.membership().voter_ids().eq([own_id]);
        if has_loss {
            self.replay_rest_as_sole_voter(&mut log).await?;
        }

        self.discard_stale_events().await?;
        if has_loss {
            self.event_journal.note_loss().await?;
        }
        Ok(())
    }

    fn next_index(&self) -> u64 {
        self.last_applied.map_or(0, |applied| applied.index + 1)
    }

    /// Applies the entries after the stored commit index, which lags. Otherwise their events would count as lost, and
    /// every torn write would make the feed's readers resynchronize.
    async fn replay_rest_as_sole_voter(&mut self, log: &mut ShardLog) -> io::Result<()> {
        let Some(last) = log.get_log_state().await?.last_log_id else { return Ok(()) };

        // The sole voter is a quorum, but only until the membership changes.
        let is_committed = |entry: &Entry| ready(Ok(!matches!(entry.payload, EntryPayload::Membership(_))));
        let entries = log.entries_stream(self.next_index()..=last.index).await.try_take_while(is_committed);
        self.apply(entries.map_ok(|entry| (entry, None)).boxed()).await?;
        log.save_committed(self.last_applied).await
    }

    async fn discard_stale_events(&self) -> io::Result<()> {
        let losses = self.inbox.inspect(|core| core.engine().recovery().losses().to_vec()).await;
        // The node may have crashed after it stored a leader's snapshot, and before it installed it.
        let had_lost = self.event_journal.discard_lost(losses.ok_or_else(actor_stopped_error)?).await?;
        let had_unapplied = self.event_journal.discard_unapplied().await?;
        if !had_lost && !had_unapplied {
            return Ok(());
        }

        // The engine skips the events that the journal had at the last apply, so it must look again.
        let (done_sender, applied) = oneshot::channel();
        self.inbox.push_work(InternalWork::Committed { entries: Vec::new(), payload_bytes: 0, done_sender });
        applied.await.map_err(|_| actor_stopped_error())
    }

    async fn apply_pending(&mut self, pending: &mut Vec<PendingEntry>, payload_bytes: u64) -> io::Result<()> {
        if pending.is_empty() {
            return Ok(());
        }
        self.event_journal.wait_for_queue_space().await;
        #[cfg(feature = "simulation")]
        crate::replica::simulation::delay_apply().await;

        let (applied_tx, applied_rx) = oneshot::channel();
        let (entries, responders): (Vec<CommittedEntry>, Vec<_>) =
            pending.drain(..).map(|pending| (pending.committed, pending.responder)).unzip();
        self.inbox.push_work(InternalWork::Committed { entries, payload_bytes, done_sender: applied_tx });
        applied_rx.await.map_err(|_| actor_stopped_error())?;
        for responder in responders.into_iter().flatten() {
            responder.send(());
        }
        Ok(())
    }

    /// Decodes `entry` and updates the applied log id and membership. Also returns the payload size.
    fn decode_entry(&mut self, entry: Entry) -> io::Result<(CommittedEntry, u64)> {
        let log_id = entry.log_id();
        self.last_applied = Some(log_id);
        let (batch, bytes) = match entry.payload {
            EntryPayload::Normal(payload) => {
                let batch = crate::base::log_entry::from_payload(&payload).map_err(|error| {
                    io::Error::new(
                        io::ErrorKind::InvalidData,
                        format!("shard {} at {log_id}: {error}", self.shard),
                    )
                })?;
                self.check_state_machine_version(log_id, &batch.batch);
                (Some(batch), payload.bytes.len() as u64)
            }
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(log_id), membership);
                #[cfg(feature = "simulation")]
                crate::replica::simulation::on_membership(self.shard, &self.membership);
                (None, 0)
            }
            EntryPayload::Blank => (None, 0),
        };
        Ok((CommittedEntry { log_id, batch }, bytes))
    }

    /// Exits the process if `batch` activates a state machine version that this node does not support. If the
    /// node continued, its state would diverge, and later entries might not decode.
    fn check_state_machine_version(&self, log_id: LogId, batch: &Batch) {
        let shard = self.shard;
        let max_state_machine_version = self.max_state_machine_version;
        if let Some(version) =
            batch.activated_state_machine_version().filter(|&version| version > max_state_machine_version)
        {
            fatal_exit::exit_with_error(&format!(
                "shard {shard} requires rules version {version} from {log_id}, but this node supports only \
                 versions 1 to {max_state_machine_version}: exiting with data intact; start this node with a newer flashsale"
            ));
        }
    }
}

impl Drop for ShardStateMachine {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

struct PendingEntry {
    committed: CommittedEntry,
    responder: Option<ApplyResponder<RaftTypes>>,
}

fn actor_stopped_error() -> io::Error {
    io::Error::other("shard actor has stopped")
}

impl RaftStateMachine<RaftTypes> for ShardStateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = ShardSnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<RaftTypes>, io::Error>> + Unpin + Send,
    {
        let mut pending = Vec::new();
        let mut bytes = 0;
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let (committed, entry_bytes) = self.decode_entry(entry)?;
            bytes += entry_bytes;
            pending.push(PendingEntry { committed, responder });
            if pending.len() == APPLY_ENTRIES_MAX || bytes >= APPLY_BYTES_MAX {
                self.apply_pending(&mut pending, std::mem::take(&mut bytes)).await?;
            }
        }
        self.apply_pending(&mut pending, bytes).await
    }

    async fn get_snapshot_builder(&mut self) -> ShardSnapshotBuilder {
        let meta = SnapshotMeta { last_log_id: self.last_applied, last_membership: self.membership.clone() };
        ShardSnapshotBuilder {
            shard: self.shard,
            inbox: Arc::clone(&self.inbox),
            snapshot_store: self.snapshot_store.clone(),
            event_journal: self.event_journal.clone(),
            state: self.inbox.inspect(|core| core.engine().snapshot()).await,
            meta,
            shutdown: self.shutdown.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        let last_log_id = meta
            .last_log_id
            .ok_or_else(|| io::Error::other("cannot install a snapshot that covers no entries"))?;
        let shard = self.shard;
        let max_state_machine_version = self.max_state_machine_version;
        let snapshot_bytes = snapshot.file_size();

        // The replica's size tells healing that the load has begun. It would otherwise add the whole estimate to the
        // memory that the load has already taken, and give back a move that fits.
        self.inbox.push_work(InternalWork::SnapshotSaved(snapshot_bytes));
        let shard_state =
            blocking::run(move || load_snapshot(shard, &snapshot, max_state_machine_version)).await??;
        self.event_journal.discard_lost(shard_state.recovery().losses().to_vec()).await?;

        let (installed_tx, installed_rx) = oneshot::channel();
        self.inbox.push_work(InternalWork::InstallSnapshot {
            state: Box::new(shard_state),
            last_applied: last_log_id,
            done_sender: installed_tx,
        });
        self.inbox.push_work(InternalWork::SnapshotSaved(snapshot_bytes));
        installed_rx.await.map_err(|_| actor_stopped_error())?;
        self.last_applied = Some(last_log_id);
        self.membership = meta.last_membership.clone();
        info!(%shard, index = last_log_id.index, bytes = snapshot_bytes, "installed the leader's snapshot");
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let snapshots = self.snapshot_store.clone();
        let shard = self.shard;
        let current = blocking::run(move || snapshots.current(shard).map_err(io::Error::other)).await??;
        Ok(current.map(|file| Snapshot { meta: file.meta().clone(), snapshot: file }))
    }
}

/// Writes one snapshot of a shard's state. The snapshot is postponed if the disk is full, or if the files
/// that store the shard's events cannot be synced. Postponing is safe, because the Raft log retains the
/// entries that the snapshot would cover.
pub struct ShardSnapshotBuilder {
    shard: ShardId,
    inbox: Arc<ShardInbox>,
    snapshot_store: SnapshotStore,
    event_journal: Journal,
    state: Option<StateSnapshot>,
    meta: SnapshotMeta,
    shutdown: CancellationToken,
}

impl RaftSnapshotBuilder<RaftTypes> for ShardSnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let state = self.state.take().ok_or_else(actor_stopped_error)?;
        let snapshots = self.snapshot_store.clone();
        let shard = self.shard;
        let current = blocking::run(move || snapshots.current(shard).map_err(io::Error::other)).await??;
        match current {
            Some(current) => self.build_replacement_snapshot(state, current).await,
            None => self.build_first_snapshot(state).await,
        }
    }
}

const DISK_FULL_CAUSE: &str = "not enough disk space for a snapshot";

/// The reason why a snapshot cannot be written now.
struct SnapshotPostponed {
    cause: &'static str,
    error: String,
}

impl ShardSnapshotBuilder {
    /// Builds a snapshot to replace `current`. If the write is postponed, returns `current` instead. It then
    /// reports a snapshot size of zero, so that the actor retries as early as possible: the actor's interval
    /// between snapshots grows with the reported size.
    async fn build_replacement_snapshot(
        &self,
        state: StateSnapshot,
        current: SnapshotFile,
    ) -> Result<Snapshot, io::Error> {
        match self.write_or_postpone(state).await? {
            Ok(snapshot) => Ok(snapshot),
            Err(SnapshotPostponed { cause, error }) => {
                self.inbox.push_work(InternalWork::SnapshotSaved(0));
                warn!(shard = %self.shard, "{cause}, keeping the previous one: {error}");
                Ok(Snapshot { meta: current.meta().clone(), snapshot: current })
            }
        }
    }

    /// Builds the first snapshot, retrying while postponed. Memory grows meanwhile, because `state` is a
    /// copy-on-write view that keeps the old version of every page that the shard modifies.
    async fn build_first_snapshot(&self, state: StateSnapshot) -> Result<Snapshot, io::Error> {
        let mut backoff = DISK_FULL_BACKOFF_MIN;
        loop {
            match self.write_or_postpone(state.clone()).await? {
                Ok(snapshot) => return Ok(snapshot),
                Err(SnapshotPostponed { cause, error }) => {
                    warn!(shard = %self.shard, "{cause}, retrying in {backoff:?}: {error}");
                }
            }
            tokio::select! {
                () = tokio::time::sleep(backoff) => {}
                () = self.shutdown.cancelled() => return Err(actor_stopped_error()),
            }
            backoff = (backoff * 2).min(DISK_FULL_BACKOFF_MAX);
        }
    }

    /// Syncs the shard's event files, which must happen before a snapshot is written. A restart does not
    /// replay the entries that a snapshot covers, so it could not recreate the events that they emitted.
    async fn sync_event_journal(&self) -> io::Result<()> {
        #[cfg(feature = "injected-bugs")]
        if engine::injected_bugs::is_active(engine::injected_bugs::Bug::PurgeBeforeJournal) {
            return Ok(());
        }
        self.event_journal.sync().await
    }

    async fn write_or_postpone(
        &self,
        state: StateSnapshot,
    ) -> io::Result<Result<Snapshot, SnapshotPostponed>> {
        if let Err(error) = self.sync_event_journal().await {
            let is_full = error.kind() == io::ErrorKind::StorageFull;
            let cause =
                if is_full { DISK_FULL_CAUSE } else { "cannot sync the event journal for a snapshot" };
            return Ok(Err(SnapshotPostponed { cause, error: error.to_string() }));
        }
        let snapshots = self.snapshot_store.clone();
        let shard = self.shard;
        let meta = self.meta.clone();
        let shutdown = self.shutdown.clone();
        let write_result =
            blocking::run(move || write_snapshot(&snapshots, shard, meta, state.chunks(), &shutdown)).await?;
        match write_result {
            Ok(None) => Err(actor_stopped_error()),
            Ok(Some(snapshot)) => {
                self.inbox.push_work(InternalWork::SnapshotSaved(snapshot.file_size()));
                Ok(Ok(Snapshot { meta: self.meta.clone(), snapshot }))
            }
            Err(error) if error.is_out_of_space() => {
                Ok(Err(SnapshotPostponed { cause: DISK_FULL_CAUSE, error: error.to_string() }))
            }
            Err(error) => Err(io::Error::other(error)),
        }
    }
}

/// Writes a snapshot. The writes are throttled, unless another task has bypassed the throttle because it is
/// waiting for the snapshot. Returns `None` if `shutdown` is cancelled.
fn write_snapshot(
    snapshot_store: &SnapshotStore,
    shard: ShardId,
    meta: SnapshotMeta,
    chunks: impl Iterator<Item = Vec<u8>>,
    shutdown: &CancellationToken,
) -> Result<Option<SnapshotFile>, snapshot::Error> {
    write_chunks(snapshot_store, shard, meta, chunks, shutdown)?.map(SnapshotWriter::finish).transpose()
}

/// Like [`write_snapshot`], but leaves it to the caller to finish the file.
pub(crate) fn write_chunks(
    snapshot_store: &SnapshotStore,
    shard: ShardId,
    meta: SnapshotMeta,
    chunks: impl Iterator<Item = Vec<u8>>,
    shutdown: &CancellationToken,
) -> Result<Option<SnapshotWriter>, snapshot::Error> {
    let mut writer = snapshot_store.create(shard, meta)?;
    let mut throttle = IoThrottle::new(snapshot_store.throttle_bypass());
    for chunk in chunks {
        if shutdown.is_cancelled() {
            return Ok(None);
        }
        // Chunks vary in size, so each is prefixed with its length.
        let length = u32::try_from(chunk.len()).expect("chunks are about 64 KiB");
        writer.write(&length.to_le_bytes())?;
        writer.write(&chunk)?;
        if throttle.is_active() {
            writer.flush_blocks()?;
        }
        throttle.pause();
    }
    Ok(Some(writer))
}

/// Reads and decodes the whole state in `snapshot`, on a node that supports state machine versions up to
/// `max_state_machine_version`.
///
/// # Errors
/// Fails if the file cannot be read, is not a snapshot of `shard`, or needs a newer state machine version.
pub fn load_snapshot(
    shard: ShardId,
    snapshot: &SnapshotFile,
    max_state_machine_version: u16,
) -> io::Result<engine::Shard> {
    decode_snapshot(shard, snapshot, max_state_machine_version, false)
}

/// Like [`load_snapshot`], but with `is_outline` keeps only the part of [`SnapshotLoader::feed_outline`].
pub(crate) fn decode_snapshot(
    shard: ShardId,
    snapshot: &SnapshotFile,
    max_state_machine_version: u16,
    is_outline: bool,
) -> io::Result<engine::Shard> {
    let feed = if is_outline { SnapshotLoader::feed_outline } else { SnapshotLoader::feed };
    let invalid_data = |error: &dyn std::fmt::Display| {
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("cannot load the snapshot of shard {shard}: {error}"),
        )
    };

    let mut loader = SnapshotLoader::new(shard).with_max_state_machine_version(max_state_machine_version);
    let mut offset = 0;
    let mut buffer = Vec::new();
    loop {
        let bytes = snapshot.read_at(offset, SNAPSHOT_READ_BYTES).map_err(io::Error::other)?;
        offset += bytes.len() as u64;
        buffer.extend_from_slice(&bytes);

        let mut rest = buffer.as_slice();
        while let Some((chunk, tail)) = split_length_prefixed_chunk(rest) {
            feed(&mut loader, chunk).map_err(|error| invalid_data(&error))?;
            rest = tail;
        }
        let consumed = buffer.len() - rest.len();
        buffer.drain(..consumed);
        if bytes.is_empty() {
            break;
        }
    }

    if !buffer.is_empty() {
        return Err(invalid_data(&format_args!("{} trailing bytes", buffer.len())));
    }
    if is_outline { Ok(loader.into_outline()) } else { loader.finish().map_err(|error| invalid_data(&error)) }
}

fn split_length_prefixed_chunk(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use raft::disk::{Disk, SimDisk};

    use super::*;

    #[test]
    fn cancelled_snapshot_leaves_no_files() {
        let (disk, dir) = (SimDisk::new(), Path::new("/snapshots"));
        let snapshots = SnapshotStore::open(Arc::new(disk.clone()), dir).expect("store opens");
        let write = |shutdown: &CancellationToken| {
            let (shard, meta) = (ShardId(0), SnapshotMeta::default());
            let written = write_snapshot(
                &snapshots,
                shard,
                meta,
                engine::Shard::new(shard).snapshot().chunks(),
                shutdown,
            );
            written.expect("write succeeds").is_some()
        };
        let shutdown = CancellationToken::new();
        shutdown.cancel();
        assert!(!write(&shutdown));
        assert_eq!(disk.list(dir).expect("directory exists"), Vec::<String>::new());
        assert!(write(&CancellationToken::new()));
    }

    #[test]
    fn throttled_snapshot_uses_small_writes() {
        let [throttled_write_count, bypassed_write_count] = [false, true].map(|is_bypassed| {
            let disk = SimDisk::new();
            let snapshots =
                SnapshotStore::open(disk.process_handle(), Path::new("/snapshots")).expect("store opens");
            let _guard = is_bypassed.then(|| snapshots.throttle_bypass().engage());
            let (chunks, shutdown) = (std::iter::repeat_n(vec![7; 64 << 10], 16), CancellationToken::new());
            write_snapshot(&snapshots, ShardId(0), SnapshotMeta::default(), chunks, &shutdown)
                .expect("write succeeds");
            disk.write_count()
        });
        assert_eq!(throttled_write_count - bypassed_write_count, 16 - 4);
    }
}
