//! openraft state machine that has the shard's actor apply committed entries, and waits for it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use engine::snapshot::{Capture, Loader};
use engine::{Batch, RULES, ShardId};
use futures_util::{Stream, StreamExt};
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use openraft::storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::inbox::{Inbox, Work};
use super::message::Committed;
use crate::blocking;
use crate::leisure::Leisure;
use crate::process;
use crate::snapshot::{self, SnapshotFile, SnapshotStore};
use crate::types::{Entry, LogId, SnapshotMeta, StoredMembership, Types};

/// One shard's Raft handle.
pub type Raft = openraft::Raft<Types, Machine>;
/// A snapshot's metadata and file.
pub type Snapshot = openraft::alias::SnapshotOf<Types, SnapshotFile>;

/// Limits on the entries passed to the actor at once, so that other tasks on its thread can run in between. A
/// full batch is about 500 KB and takes a few milliseconds (ADR 12).
const ENTRIES_MAX: usize = 64;
const ENTRY_BYTES_MAX: u64 = 256 << 10;
/// Initial and maximum backoff for retrying a snapshot on a full disk.
const FULL_PAUSE: Duration = Duration::from_secs(1);
const FULL_PAUSE_MAX: Duration = Duration::from_secs(60);
/// Read size when loading a snapshot.
const READ_BYTES: usize = 1 << 20;

/// The state machine of one shard on one node.
pub struct Machine {
    shard: ShardId,
    inbox: Arc<Inbox>,
    snapshots: SnapshotStore,
    /// Newest rules version that this node supports.
    known_rules: u16,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// Cancelled on drop, to abandon any snapshot being written.
    ended: CancellationToken,
}

impl Machine {
    /// Creates a state machine for the actor behind `inbox`, whose state is loaded from `snapshot` or empty.
    pub fn new(
        shard: ShardId,
        inbox: Arc<Inbox>,
        snapshots: SnapshotStore,
        snapshot: Option<&SnapshotMeta>,
    ) -> Machine {
        let applied = snapshot.and_then(|meta| meta.last_log_id);
        let membership = snapshot.map(|meta| meta.last_membership.clone()).unwrap_or_default();
        let ended = CancellationToken::new();
        Machine { shard, inbox, snapshots, known_rules: RULES, applied, membership, ended }
    }

    /// Sets the newest rules version that this node supports.
    #[must_use]
    pub fn knowing(mut self, known: u16) -> Machine {
        self.known_rules = known;
        self
    }

    async fn hand_over(&mut self, waiting: &mut Vec<Waiting>, bytes: u64) -> io::Result<()> {
        if waiting.is_empty() {
            return Ok(());
        }
        let (done, applied) = oneshot::channel();
        let (entries, responders): (Vec<Committed>, Vec<_>) =
            waiting.drain(..).map(|waiting| (waiting.committed, waiting.responder)).unzip();
        self.inbox.push(Work::Committed { entries, bytes, done });
        applied.await.map_err(|_| stopped())?;
        responders.into_iter().flatten().for_each(|responder| responder.send(()));
        Ok(())
    }

    /// Decodes `entry` and updates the applied log id and membership. Also returns the payload size.
    fn take_in(&mut self, entry: Entry) -> io::Result<(Committed, u64)> {
        let log_id = entry.log_id();
        self.applied = Some(log_id);
        let (batch, bytes) = match entry.payload {
            EntryPayload::Normal(payload) => {
                let batch = payload.batch().map_err(|error| {
                    io::Error::new(
                        io::ErrorKind::InvalidData,
                        format!("shard {} at {log_id}: {error}", self.shard),
                    )
                })?;
                self.go_by(log_id, &batch.batch);
                (Some(batch), payload.bytes.len() as u64)
            }
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(log_id), membership);
                (None, 0)
            }
            EntryPayload::Blank => (None, 0),
        };
        Ok((Committed { log_id, batch }, bytes))
    }

    /// Exits the process if `batch` activates an unsupported rules version. The state would diverge from that
    /// point on, and later entries might not decode.
    fn go_by(&self, log_id: LogId, batch: &Batch) {
        let (shard, known) = (self.shard, self.known_rules);
        if let Some(version) = batch.activates().filter(|&version| version > known) {
            process::fail(&format!(
                "shard {shard} requires rules version {version} from {log_id}, but this node supports only \
                 versions 1 to {known}: exiting with data intact; start this node with a newer flashsale"
            ));
        }
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.ended.cancel();
    }
}

struct Waiting {
    committed: Committed,
    responder: Option<ApplyResponder<Types>>,
}

fn stopped() -> io::Error {
    io::Error::other("shard actor has stopped")
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + Send,
    {
        let (mut waiting, mut bytes) = (Vec::new(), 0);
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let (committed, size) = self.take_in(entry)?;
            bytes += size;
            waiting.push(Waiting { committed, responder });
            if waiting.len() == ENTRIES_MAX || bytes >= ENTRY_BYTES_MAX {
                self.hand_over(&mut waiting, std::mem::take(&mut bytes)).await?;
            }
        }
        self.hand_over(&mut waiting, bytes).await
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let meta = SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        Builder {
            shard: self.shard,
            inbox: Arc::clone(&self.inbox),
            snapshots: self.snapshots.clone(),
            capture: self.inbox.look(|core| core.engine().capture()).await,
            meta,
            ended: self.ended.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        let applied = meta
            .last_log_id
            .ok_or_else(|| io::Error::other("cannot install a snapshot that covers no entries"))?;
        let (shard, known, bytes) = (self.shard, self.known_rules, snapshot.file_bytes());
        let engine = blocking::run(move || load(shard, &snapshot, known)).await??;
        let (done, installed) = oneshot::channel();
        self.inbox.push(Work::Install { engine: Box::new(engine), applied, done });
        self.inbox.push(Work::Saved(bytes));
        installed.await.map_err(|_| stopped())?;
        self.applied = Some(applied);
        self.membership = meta.last_membership.clone();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let (snapshots, shard) = (self.snapshots.clone(), self.shard);
        let current = blocking::run(move || snapshots.current(shard).map_err(io::Error::other)).await??;
        Ok(current.map(|file| Snapshot { meta: file.meta().clone(), snapshot: file }))
    }
}

/// Writer of one snapshot from a captured state. A full disk is not fatal, because the log retains the
/// entries that the snapshot would cover.
pub struct Builder {
    shard: ShardId,
    inbox: Arc<Inbox>,
    snapshots: SnapshotStore,
    capture: Option<Capture>,
    meta: SnapshotMeta,
    ended: CancellationToken,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let capture = self.capture.take().ok_or_else(stopped)?;
        let (snapshots, shard) = (self.snapshots.clone(), self.shard);
        let current = blocking::run(move || snapshots.current(shard).map_err(io::Error::other)).await??;
        match current {
            Some(current) => self.build_next(capture, current).await,
            None => self.build_first(capture).await,
        }
    }
}

impl Builder {
    /// Builds a snapshot to replace `current`. On a full disk, returns `current` and reports a size of zero,
    /// so that the actor retries after the minimum amount of log.
    async fn build_next(&self, capture: Capture, current: SnapshotFile) -> Result<Snapshot, io::Error> {
        match self.write(capture).await? {
            Ok(snapshot) => Ok(snapshot),
            Err(full) => {
                self.inbox.push(Work::Saved(0));
                warn!(shard = %self.shard, "not enough disk space for a snapshot, keeping the previous one: {full}");
                Ok(Snapshot { meta: current.meta().clone(), snapshot: current })
            }
        }
    }

    /// Builds the first snapshot, retrying on a full disk. Modified pages are held twice until then.
    async fn build_first(&self, capture: Capture) -> Result<Snapshot, io::Error> {
        let mut pause = FULL_PAUSE;
        loop {
            match self.write(capture.clone()).await? {
                Ok(snapshot) => return Ok(snapshot),
                Err(full) => {
                    warn!(shard = %self.shard, "not enough disk space for a snapshot, retrying in {pause:?}: {full}");
                }
            }
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = self.ended.cancelled() => return Err(stopped()),
            }
            pause = (pause * 2).min(FULL_PAUSE_MAX);
        }
    }

    /// Writes the snapshot. The inner error means that the disk is full.
    async fn write(&self, capture: Capture) -> io::Result<Result<Snapshot, snapshot::Error>> {
        let (snapshots, shard, meta) = (self.snapshots.clone(), self.shard, self.meta.clone());
        let ended = self.ended.clone();
        let written = blocking::run(move || write(&snapshots, shard, meta, capture.chunks(), &ended)).await?;
        match written {
            Ok(None) => Err(stopped()),
            Ok(Some(snapshot)) => {
                self.inbox.push(Work::Saved(snapshot.file_bytes()));
                Ok(Ok(Snapshot { meta: self.meta.clone(), snapshot }))
            }
            Err(error) if error.is_full() => Ok(Err(error)),
            Err(error) => Err(io::Error::other(error)),
        }
    }
}

/// Writes a snapshot, throttled unless a caller is waiting for it. Returns `None` if `shutdown` is cancelled.
fn write(
    snapshots: &SnapshotStore,
    shard: ShardId,
    meta: SnapshotMeta,
    chunks: impl Iterator<Item = Vec<u8>>,
    ended: &CancellationToken,
) -> Result<Option<SnapshotFile>, snapshot::Error> {
    let mut writer = snapshots.create(shard, meta)?;
    let mut leisure = Leisure::new(snapshots.haste());
    for chunk in chunks {
        if ended.is_cancelled() {
            return Ok(None);
        }
        // Chunks vary in size, so each is prefixed with its length.
        let length = u32::try_from(chunk.len()).expect("chunks are about 64 KiB");
        writer.write(&length.to_le_bytes())?;
        writer.write(&chunk)?;
        if leisure.has_time() {
            writer.write_pieces()?;
        }
        leisure.rest();
    }
    writer.finish().map(Some)
}

/// Reads and decodes the whole state in `snapshot`, on a node that supports rules versions up to `supported`.
///
/// # Errors
/// Fails if the file cannot be read, is not a snapshot of `shard`, or needs a newer rules version.
pub fn load(shard: ShardId, snapshot: &SnapshotFile, known: u16) -> io::Result<engine::Shard> {
    let damaged = |error: &dyn std::fmt::Display| {
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("cannot load the snapshot of shard {shard}: {error}"),
        )
    };
    let mut loader = Loader::new(shard).knowing(known);
    let (mut offset, mut buffer) = (0, Vec::new());
    loop {
        let read = snapshot.read_at(offset, READ_BYTES).map_err(io::Error::other)?;
        offset += read.len() as u64;
        buffer.extend_from_slice(&read);
        let mut rest = buffer.as_slice();
        while let Some((chunk, behind)) = next_chunk(rest) {
            loader.feed(chunk).map_err(|error| damaged(&error))?;
            rest = behind;
        }
        buffer = rest.to_vec();
        if read.is_empty() {
            break;
        }
    }
    if !buffer.is_empty() {
        return Err(damaged(&format_args!("{} trailing bytes", buffer.len())));
    }
    loader.finish().map_err(|error| damaged(&error))
}

fn next_chunk(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::disk::{Disk, SimDisk};

    #[test]
    fn a_snapshot_that_nobody_wants_any_more_leaves_nothing_behind() {
        let (disk, dir) = (SimDisk::new(), Path::new("/snapshots"));
        let snapshots = SnapshotStore::open(Arc::new(disk.clone()), dir).expect("store opens");
        let write = |ended: &CancellationToken| {
            let (shard, meta) = (ShardId(0), SnapshotMeta::default());
            let written = write(&snapshots, shard, meta, engine::Shard::new(shard).capture().chunks(), ended);
            written.expect("write succeeds").is_some()
        };
        let ended = CancellationToken::new();
        ended.cancel();
        assert!(!write(&ended));
        assert_eq!(disk.list(dir).expect("directory exists"), Vec::<String>::new());
        assert!(write(&CancellationToken::new()));
    }

    #[test]
    fn a_snapshot_goes_in_small_pieces_unless_somebody_waits() {
        let [at_leisure, in_haste] = [false, true].map(|is_waited_for| {
            let disk = SimDisk::new();
            let snapshots =
                SnapshotStore::open(disk.process(), Path::new("/snapshots")).expect("store opens");
            let _waits = is_waited_for.then(|| snapshots.haste().wait());
            let (chunks, ended) = (std::iter::repeat_n(vec![7; 64 << 10], 16), CancellationToken::new());
            write(&snapshots, ShardId(0), SnapshotMeta::default(), chunks, &ended).expect("write succeeds");
            disk.writes()
        });
        assert_eq!(at_leisure - in_haste, 16 - 4);
    }
}
