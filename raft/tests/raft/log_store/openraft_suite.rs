//! Runs openraft's storage test suite with a minimal state machine.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::{Stream, TryStreamExt};
use openraft::entry::RaftEntry;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine, Snapshot};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::type_config::alias::SnapshotOf;
use openraft::{OptionalSend, StorageError};
use raft::disk::{Disk, RealDisk, SimDisk};
use raft::log::{Log, Options, ShardLog, WriteMode};
use raft::types::{LogId, RaftTypes, SnapshotMeta, StoredMembership};

use crate::log_store::support::*;

/// A state machine that tracks only the last applied id and membership. Its snapshots contain only metadata.
#[derive(Clone, Default)]
struct StubStateMachine {
    applied: Option<LogId>,
    membership: StoredMembership,
    snapshot: Arc<std::sync::Mutex<Option<SnapshotMeta>>>,
}

impl RaftStateMachine<RaftTypes> for StubStateMachine {
    type SnapshotData = ();
    type SnapshotBuilder = StubStateMachine;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<RaftTypes>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.applied = Some(entry.log_id);
            if let Some(membership) = entry.get_membership() {
                self.membership = StoredMembership::new(Some(entry.log_id), membership);
            }
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> StubStateMachine {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, _content: ()) -> io::Result<()> {
        (self.applied, self.membership) = (meta.last_log_id, meta.last_membership.clone());
        *self.snapshot.lock().unwrap() = Some(meta.clone());
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<RaftTypes, ()>>> {
        let meta = self.snapshot.lock().unwrap().clone();
        Ok(meta.map(|meta| Snapshot { meta, snapshot: () }))
    }
}

impl RaftSnapshotBuilder<RaftTypes> for StubStateMachine {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<RaftTypes, ()>> {
        let meta = SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        *self.snapshot.lock().unwrap() = Some(meta.clone());
        Ok(Snapshot { meta, snapshot: () })
    }
}

/// Gives each test an empty log for one shard. If `should_reopen` is set, the builder first writes entries of
/// another shard to the shared write-ahead log, then closes and reopens it.
struct TestStoreBuilder {
    disk: Arc<dyn Disk>,
    dir: tempfile::TempDir,
    write_mode: WriteMode,
    should_reopen: bool,
    build_count: AtomicU64,
}

impl TestStoreBuilder {
    fn new(disk: impl Disk, write_mode: WriteMode, should_reopen: bool) -> TestStoreBuilder {
        let dir = tempfile::tempdir().unwrap();
        TestStoreBuilder {
            disk: Arc::new(disk),
            dir,
            write_mode,
            should_reopen,
            build_count: AtomicU64::new(0),
        }
    }

    fn open(&self, dir: &Path) -> Log {
        let options = Options { cache_bytes: 200, ..small_log_options(self.write_mode) };
        Log::open(Arc::clone(&self.disk), dir, options).unwrap()
    }
}

impl StoreBuilder<RaftTypes, ShardLog, StubStateMachine, Log> for TestStoreBuilder {
    async fn build(&self) -> Result<(Log, ShardLog, StubStateMachine), StorageError<RaftTypes>> {
        let number = self.build_count.fetch_add(1, Ordering::Relaxed);
        let dir = self.dir.path().join(number.to_string());
        let mut log = self.open(&dir);
        if self.should_reopen {
            append_and_sync(&mut shard_log(&log, 9), entries(1, 0..3, 100)).await.unwrap();
            log.close().await;
            log = self.open(&dir);
        }
        let store = shard_log(&log, 1);
        Ok((log, store, StubStateMachine::default()))
    }
}

#[tokio::test(start_paused = true)]
async fn openraft_suite_passes_on_real_disk() {
    Suite::test_all(TestStoreBuilder::new(RealDisk, WriteMode::BackgroundThreads, false)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn openraft_suite_passes_after_reopen() {
    Suite::test_all(TestStoreBuilder::new(RealDisk, WriteMode::BackgroundThreads, true)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn openraft_suite_passes_without_threads() {
    Suite::test_all(TestStoreBuilder::new(SimDisk::new(), WriteMode::CallerThread, true)).await.unwrap();
}
