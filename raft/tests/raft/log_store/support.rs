//! Fixtures for the write-ahead log tests: small logs on simulated disks, entry builders and inspection
//! functions.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::OneshotReceiverOf;
use primitives::ShardId;
use raft::disk::SimDisk;
use raft::log::{Error, FatalErrorHook, Log, Options, ShardLog, WriteMode};
use raft::types::{Entry, LeaderId, LogId, Payload, RaftTypes, Vote};

/// Page size, which is also the size of a segment header.
pub(crate) const PAGE_BYTES: usize = 4096;
/// The minimum segment size, so that tests rotate segments often.
pub(crate) const SEGMENT_BYTES: u32 = 64 << 10;

/// Collects the errors passed to the log's fatal-error hook.
#[derive(Clone, Default)]
pub(crate) struct FatalErrors(Arc<Mutex<Vec<String>>>);

impl FatalErrors {
    pub(crate) fn messages(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }

    pub(crate) fn hook(&self) -> FatalErrorHook {
        let messages = Arc::clone(&self.0);
        FatalErrorHook::new(move |error| messages.lock().unwrap().push(error.to_string()))
    }
}

pub(crate) fn small_log_options(write_mode: WriteMode) -> Options {
    let on_fatal = FatalErrorHook::new(|error| eprintln!("fatal log error: {error}"));
    Options { segment_bytes: SEGMENT_BYTES, cache_bytes: 1 << 20, write_mode, on_fatal, ..Options::default() }
}

/// Guard that stalls all syncs. Dropping it resumes them, so a panicking test does not hang while closing the
/// log.
pub(crate) struct StalledSyncs(SimDisk);

pub(crate) fn stall_syncs(disk: &SimDisk) -> StalledSyncs {
    disk.stall_syncs();
    StalledSyncs(disk.clone())
}

impl Drop for StalledSyncs {
    fn drop(&mut self) {
        self.0.resume_syncs();
    }
}

pub(crate) fn log_dir() -> PathBuf {
    PathBuf::from("/node/log")
}

pub(crate) fn open_log(disk: &SimDisk, write_mode: WriteMode) -> Result<Log, Error> {
    open_log_with_options(disk, small_log_options(write_mode))
}

pub(crate) fn open_log_with_options(disk: &SimDisk, options: Options) -> Result<Log, Error> {
    Log::open(disk.process_handle(), &log_dir(), options)
}

/// Opens a log on a new simulated disk. Returns the disk, the log and its handle for shard 1.
pub(crate) fn new_log(options: Options) -> (SimDisk, Log, ShardLog) {
    let disk = SimDisk::new();
    let log = open_log_with_options(&disk, options).unwrap();
    let shard1 = shard_log(&log, 1);
    (disk, log, shard1)
}

pub(crate) fn shard_log(log: &Log, number: u16) -> ShardLog {
    log.shard(ShardId(number))
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId { leader_id: LeaderId { term, node_id: 1 }, index }
}

pub(crate) fn vote(term: u64) -> Vote {
    Vote { leader_id: LeaderId { term, node_id: 1 }, committed: true }
}

pub(crate) fn entry(term: u64, index: u64, payload: impl Into<Bytes>) -> Entry {
    Entry { log_id: log_id(term, index), payload: EntryPayload::Normal(Payload::from(payload.into())) }
}

/// Returns entries of `term` at `indexes`, each with a distinct payload padded to `payload_bytes` bytes.
pub(crate) fn entries(term: u64, indexes: std::ops::Range<u64>, payload_bytes: usize) -> Vec<Entry> {
    let payload = |index: u64| {
        let mut payload = format!("{term}.{index}.").into_bytes();
        payload.resize(payload_bytes.max(payload.len()), b'x');
        payload
    };
    indexes.map(|index| entry(term, index, payload(index))).collect()
}

pub(crate) type SyncReceiver = OneshotReceiverOf<RaftTypes, io::Result<()>>;

/// Appends entries and returns a receiver that resolves once they are synced.
pub(crate) async fn start_append(log: &mut ShardLog, entries: Vec<Entry>) -> io::Result<SyncReceiver> {
    let (sender, synced) = RaftTypes::oneshot();
    log.append(entries, IOFlushed::signal(sender)).await?;
    Ok(synced)
}

pub(crate) async fn append_and_sync(log: &mut ShardLog, entries: Vec<Entry>) -> io::Result<()> {
    start_append(log, entries).await?.await.expect("sync callback always runs")
}

pub(crate) async fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    let wait = tokio::time::timeout(Duration::from_secs(20), async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });
    assert!(wait.await.is_ok(), "timed out waiting until {description}");
}

/// Creates a log with 40 entries across several segments. Its last frame (batch of records) spans several
/// pages.
pub(crate) async fn log_with_several_segments() -> (SimDisk, Log) {
    let (disk, log, mut shard1) = new_log(small_log_options(WriteMode::CallerThread));
    for index in 0..40 {
        append_and_sync(&mut shard1, entries(1, index..index + 1, 8000)).await.unwrap();
    }
    assert!(segment_paths(&disk).len() >= 5);
    (disk, log)
}

pub(crate) async fn read_all_entries(log: &mut ShardLog) -> Vec<Entry> {
    log.try_get_log_entries(..).await.unwrap()
}

pub(crate) async fn last_log_id(log: &mut ShardLog) -> Option<LogId> {
    log.get_log_state().await.unwrap().last_log_id
}

pub(crate) async fn last_purged_log_id(log: &mut ShardLog) -> Option<LogId> {
    log.get_log_state().await.unwrap().last_purged_log_id
}

#[track_caller]
pub(crate) fn expect_open_error(disk: &SimDisk) -> Error {
    open_log(disk, WriteMode::CallerThread).err().expect("corrupt log must not open")
}

/// Returns the segment files, oldest first.
pub(crate) fn segment_paths(disk: &SimDisk) -> Vec<PathBuf> {
    disk.file_paths()
        .into_iter()
        .filter(|path| path.extension().is_some_and(|suffix| suffix == "log"))
        .collect()
}

/// Returns the offset and length of every frame in a segment. Finds frames by their magic bytes, without
/// verifying checksums.
pub(crate) fn frame_positions(disk: &SimDisk, segment: &Path) -> Vec<(usize, usize)> {
    let bytes = disk.contents(segment);
    let is_frame = |offset: &usize| bytes[*offset..].starts_with(b"FRAM");
    let len = |offset: usize| {
        let body = u32::from_le_bytes(bytes[offset + 16..offset + 20].try_into().unwrap()) as usize;
        (32 + body).next_multiple_of(PAGE_BYTES)
    };
    (PAGE_BYTES..bytes.len())
        .step_by(PAGE_BYTES)
        .filter(is_frame)
        .map(|offset| (offset, len(offset)))
        .collect()
}

pub(crate) struct SeededRng(pub(crate) u64);

impl SeededRng {
    pub(crate) fn next_below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let mixed = (self.0 ^ (self.0 >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        (mixed ^ (mixed >> 32)) % bound
    }
}
