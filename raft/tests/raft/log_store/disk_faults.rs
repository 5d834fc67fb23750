//! Tests the Raft log on a failing disk. Every pending append must fail, the `on_fatal` hook must run once,
//! and acknowledged writes must survive.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::storage::RaftLogStorage;
use raft::disk::{Disk, File, FileLockGuard, SimDisk};
use raft::log::{Log, Options, WriteMode};

use crate::log_store::support::*;

/// Returns a capacity that holds the log's small files and `count` segments, but not one more.
fn room_for_segments(count: usize) -> usize {
    (count + 1) * SEGMENT_BYTES as usize - 1
}

#[tokio::test]
async fn failed_sync_fails_log_and_calls_on_fatal_once() {
    for write_mode in [WriteMode::BackgroundThreads, WriteMode::CallerThread] {
        let (disk, fatal_errors) = (SimDisk::new(), FatalErrors::default());
        let log = open_log_with_options(
            &disk,
            Options { on_fatal: fatal_errors.hook(), ..small_log_options(write_mode) },
        )
        .unwrap();
        let (mut shard1, mut shard2) = (shard_log(&log, 1), shard_log(&log, 2));
        append_and_sync(&mut shard1, entries(1, 0..3, 100)).await.unwrap();
        disk.fail_next_sync_of(&segment_paths(&disk)[0]);
        assert!(append_and_sync(&mut shard1, entries(1, 3..4, 100)).await.is_err());
        assert!(append_and_sync(&mut shard2, entries(1, 0..1, 100)).await.is_err());
        assert!(shard2.save_vote(&vote(1)).await.is_err());
        drop(log);
        let messages = fatal_errors.messages();
        assert_eq!(messages.len(), 1, "{messages:?}");
        assert!(messages[0].contains("syncing /node/log/00000000000000000001.log failed"), "{messages:?}");

        // Killing the process keeps the page cache, so recovery may return the entry whose sync failed. If it
        // does, that entry must also survive the machine crash that follows.
        disk.kill();
        let log = open_log(&disk, write_mode).unwrap();
        let recovered = read_all_entries(&mut shard_log(&log, 1)).await;
        assert_eq!(recovered[..3], entries(1, 0..3, 100));
        disk.crash(3);
        drop(log);
        let log = open_log(&disk, write_mode).unwrap();
        assert_eq!(read_all_entries(&mut shard_log(&log, 1)).await, recovered);
    }
}

#[tokio::test]
async fn failed_sync_fails_all_pending_appends() {
    let (disk, fatal_errors) = (SimDisk::new(), FatalErrors::default());
    let log = open_log_with_options(
        &disk,
        Options { on_fatal: fatal_errors.hook(), ..small_log_options(WriteMode::BackgroundThreads) },
    )
    .unwrap();
    append_and_sync(&mut shard_log(&log, 0), entries(1, 0..1, 100)).await.unwrap();
    let stall = stall_syncs(&disk);
    let mut pending_syncs = Vec::new();
    for shard_number in 1..10 {
        pending_syncs
            .push(start_append(&mut shard_log(&log, shard_number), entries(1, 0..5, 100)).await.unwrap());
    }
    disk.fail_next_sync_of(&segment_paths(&disk)[0]);
    drop(stall);
    for pending_sync in pending_syncs {
        assert!(pending_sync.await.expect("sync callback always runs").is_err());
    }
    drop(log);
    assert_eq!(fatal_errors.messages().len(), 1);
}

#[tokio::test]
async fn full_disk_fails_log_only_when_segments_run_out() {
    for write_mode in [WriteMode::BackgroundThreads, WriteMode::CallerThread] {
        let fatal_errors = FatalErrors::default();
        let (disk, log, mut shard1) =
            new_log(Options { on_fatal: fatal_errors.hook(), ..small_log_options(write_mode) });
        append_and_sync(&mut shard1, entries(1, 0..1, 100)).await.unwrap();
        disk.set_capacity(Some(room_for_segments(2)));
        let mut written_count = 1;
        while append_and_sync(&mut shard1, entries(1, written_count..written_count + 1, 5000)).await.is_ok() {
            written_count += 1;
        }
        drop(log);
        assert!(written_count > 5 && written_count < 20, "{written_count}");
        let message = &fatal_errors.messages()[0];
        assert!(message.contains("no disk space") && message.contains("cannot allocate"), "{message}");

        disk.set_capacity(None);
        disk.crash(5);
        let log = open_log(&disk, write_mode).unwrap();
        assert_eq!(read_all_entries(&mut shard_log(&log, 1)).await.len() as u64, written_count);
    }
}

#[tokio::test]
async fn full_disk_is_reported_before_appends_fail_and_cleared_when_space_returns() {
    let (disk, fatal_errors) = (SimDisk::new(), FatalErrors::default());
    disk.set_capacity(Some(room_for_segments(2)));
    let log = open_log_with_options(
        &disk,
        Options { on_fatal: fatal_errors.hook(), ..small_log_options(WriteMode::BackgroundThreads) },
    )
    .unwrap();
    let (mut shard1, mut allocation_error) = (shard_log(&log, 1), log.watch_allocation_error());
    append_and_sync(&mut shard1, entries(1, 0..1, 100)).await.unwrap();
    let mut written_count = 1;
    while log.stats().segment_count == 1 {
        append_and_sync(&mut shard1, entries(1, written_count..written_count + 1, 5000)).await.unwrap();
        written_count += 1;
    }
    let reason = allocation_error.wait_for(Option::is_some).await.unwrap().clone().unwrap();
    assert!(reason.contains("cannot allocate"), "{reason}");
    // Appends still succeed, because the current segment has room: it has 16 pages and each entry uses two.
    for _ in 0..5 {
        append_and_sync(&mut shard1, entries(1, written_count..written_count + 1, 5000)).await.unwrap();
        written_count += 1;
    }
    disk.set_capacity(None);
    assert_eq!(*allocation_error.wait_for(Option::is_none).await.unwrap(), None);
    append_and_sync(&mut shard1, entries(1, written_count..written_count + 40, 5000)).await.unwrap();
    drop((shard1, log));
    assert!(fatal_errors.messages().is_empty(), "{:?}", fatal_errors.messages());
}

#[tokio::test]
async fn reusing_purged_segments_needs_no_free_disk_space() {
    for write_mode in [WriteMode::BackgroundThreads, WriteMode::CallerThread] {
        let (disk, _log, mut shard1) = new_log(small_log_options(write_mode));
        for index in 0..200 {
            append_and_sync(&mut shard1, entries(1, index..index + 1, 5000)).await.unwrap();
            shard1.purge(log_id(1, index)).await.unwrap();
            if index == 50 {
                // Leave space only for the existing segments and for one more segment, whose allocation may
                // be in progress.
                disk.set_capacity(Some(room_for_segments(4)));
            }
        }
    }
}

/// A disk that fails on demand.
#[derive(Default)]
struct FaultyDisk {
    disk: SimDisk,
    /// Makes syncs panic.
    panic_on_sync: Arc<AtomicBool>,
    /// Makes writes fail for files created while it is set.
    fail_writes: AtomicBool,
    /// Makes creating a file fail.
    fail_creates: AtomicBool,
}

struct FaultyFile {
    file: Arc<dyn File>,
    panic_on_sync: Arc<AtomicBool>,
    fail_writes: bool,
}

fn open_log_on_faulty_disk(write_mode: WriteMode) -> (Arc<FaultyDisk>, Log, FatalErrors) {
    let (disk, fatal_errors) = (Arc::new(FaultyDisk::default()), FatalErrors::default());
    let options = Options { on_fatal: fatal_errors.hook(), ..small_log_options(write_mode) };
    let log = Log::open(disk.clone(), &log_dir(), options).unwrap();
    (disk, log, fatal_errors)
}

impl Disk for FaultyDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.create_dir(dir)
    }
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        if self.fail_creates.load(Ordering::SeqCst) {
            return Err(io::Error::other("injected create failure"));
        }
        let file = self.disk.create(path)?;
        let (panic_on_sync, fail_writes) =
            (Arc::clone(&self.panic_on_sync), self.fail_writes.load(Ordering::SeqCst));
        Ok(Arc::new(FaultyFile { file, panic_on_sync, fail_writes }))
    }
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.disk.open(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }
    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.disk.list(dir)
    }
    fn list_dirs(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.disk.list_dirs(dir)
    }
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn FileLockGuard>> {
        self.disk.lock(path)
    }
}

impl File for FaultyFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_at(offset, buffer)
    }
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if self.fail_writes {
            return Err(io::Error::other("injected write failure"));
        }
        self.file.write_at(offset, bytes)
    }
    fn sync(&self) -> io::Result<()> {
        assert!(!self.panic_on_sync.load(Ordering::SeqCst), "injected sync panic");
        self.file.sync()
    }
    fn drop_cache(&self) -> io::Result<()> {
        self.file.drop_cache()
    }
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
}

#[tokio::test]
async fn writer_panic_fails_current_and_later_appends() {
    let (disk, log, fatal_errors) = open_log_on_faulty_disk(WriteMode::BackgroundThreads);
    let mut shard1 = shard_log(&log, 1);
    append_and_sync(&mut shard1, entries(1, 0..1, 100)).await.unwrap();
    disk.panic_on_sync.store(true, Ordering::SeqCst);
    assert!(append_and_sync(&mut shard1, entries(1, 1..2, 100)).await.is_err());
    assert!(append_and_sync(&mut shard1, entries(1, 2..3, 100)).await.is_err());
    drop(log);
    assert_eq!(fatal_errors.messages().len(), 1, "{:?}", fatal_errors.messages());
}

#[tokio::test]
async fn allocation_io_error_is_fatal_and_not_reported_as_full_disk() {
    for write_mode in [WriteMode::BackgroundThreads, WriteMode::CallerThread] {
        for (fails_create, cause) in [(false, "the disk may be faulty"), (true, "injected create failure")] {
            let (disk, log, fatal_errors) = open_log_on_faulty_disk(write_mode);
            let mut shard1 = shard_log(&log, 1);
            let fault = if fails_create { &disk.fail_creates } else { &disk.fail_writes };
            fault.store(true, Ordering::SeqCst);
            let mut written_count = 0;
            while append_and_sync(&mut shard1, entries(1, written_count..written_count + 1, 5000))
                .await
                .is_ok()
            {
                written_count += 1;
            }
            drop((shard1, log));
            let message = &fatal_errors.messages()[0];
            assert!(message.contains(cause) && !message.contains("no disk space"), "{message}");
        }
    }
}
