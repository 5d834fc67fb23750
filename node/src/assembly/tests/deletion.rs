//! Tests deleting and reopening a replica's data on a simulated disk that fails at every possible point.

use std::io;
use std::path::{Path, PathBuf};

use engine::ShardId;
use engine::archive::ArchiveFileId;
use openraft::EntryPayload;
use openraft::storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt};
use raft::disk::SimDisk;
use raft::log::{self, FatalErrorHook, Log, WriteMode};
use raft::snapshot::SnapshotStore;
use raft::tombstone::Tombstone;
use raft::types::{Entry, SnapshotMeta, Vote};

use super::{SHARD, log_id};
use crate::base::config::{Config, IndexStorage, test_config};
use crate::replica::replicas::{ReplicaSlot, Replicas};
use crate::replica::store::ReplicaStore;
use crate::storage::order_archive::{self, Archive};

const DATA_DIR: &str = "/data";
/// A shard whose replica the tests do not delete.
const OTHER_SHARD: ShardId = ShardId(1);
const REMOVAL_LOG_INDEX: u64 = 12;

/// The storage of a node with two shards.
struct StorageFixture {
    disk: SimDisk,
    store: ReplicaStore,
    replicas: Replicas,
    _log: Log,
}

/// What a shard has on disk.
#[derive(Debug, Default, PartialEq, Eq)]
struct ShardData {
    log_indexes: Vec<u64>,
    committed_index: Option<u64>,
    has_snapshot: bool,
    journal_and_archive_files: Vec<PathBuf>,
}

impl StorageFixture {
    /// Opens the storage, without completing interrupted deletions.
    fn open(disk: &SimDisk) -> StorageFixture {
        let (process_disk, data_dir) = (disk.process_handle(), Path::new(DATA_DIR));
        let options = log::Options {
            segment_bytes: 64 << 10,
            write_mode: WriteMode::CallerThread,
            on_fatal: FatalErrorHook::new(|_| ()),
            ..log::Options::default()
        };
        let log = Log::open(process_disk.clone(), &data_dir.join("log"), options).unwrap();
        let config = Config { shard_count: 2, ..test_config(1, [(1, String::new())].into(), 1, data_dir) };
        let store = ReplicaStore {
            data_dir: data_dir.to_owned(),
            snapshots: SnapshotStore::open(process_disk.clone(), &data_dir.join("snapshots")).unwrap(),
            archive: Archive::open(process_disk.clone(), data_dir, 2, IndexStorage::Memory).unwrap(),
            disk: process_disk,
        };
        StorageFixture { disk: disk.clone(), store, replicas: Replicas::new(&config, &log), _log: log }
    }

    /// Creates storage in which both shards have a Raft vote, log entries 5 to 9, a snapshot, event journal
    /// files and order archive files.
    async fn populated() -> StorageFixture {
        let storage = StorageFixture::open(&SimDisk::new());
        for shard in [SHARD, OTHER_SHARD] {
            let mut log = storage.slot(shard).log.clone();
            storage.append(shard, 0..10).await.unwrap();
            let meta = SnapshotMeta { last_log_id: Some(log_id(2, 4)), ..SnapshotMeta::default() };
            storage.store.snapshots.create(shard, meta).unwrap().finish().unwrap();
            log.save_committed(Some(log_id(2, 8))).await.unwrap();
            log.purge(log_id(2, 4)).await.unwrap();
            log.save_vote(&saved_vote()).await.unwrap();
            let [journal_dir, archive_dir] = journal_and_archive_dirs(shard);
            for number in 1..=2 {
                let name =
                    order_archive::file_name(ArchiveFileId { number, version: number, checksum: [0; 16] });
                for (dir, name) in [(&journal_dir, format!("{number}.open")), (&archive_dir, name)] {
                    let disk = &storage.store.disk;
                    disk.create_dir(dir).unwrap();
                    disk.create(&dir.join(name)).unwrap().sync().unwrap();
                    disk.sync_dir(dir).unwrap();
                }
            }
        }
        storage.crash_and_reopen(1).recover().await
    }

    /// Restarts after a power loss, or after a process kill if `seed` is 0.
    fn crash_and_reopen(self, seed: u64) -> StorageFixture {
        let disk = self.disk.clone();
        if seed == 0 {
            disk.kill();
        } else {
            disk.crash(seed);
        }
        drop(self);
        StorageFixture::open(&disk)
    }

    async fn recover(self) -> StorageFixture {
        self.store.recover(self.replicas.slots()).await.unwrap();
        self
    }

    fn slot(&self, shard: ShardId) -> &ReplicaSlot {
        self.replicas.slot(shard).unwrap()
    }

    async fn append(&self, shard: ShardId, indexes: std::ops::Range<u64>) -> io::Result<()> {
        let entries = indexes.map(|index| Entry { log_id: log_id(2, index), payload: EntryPayload::Blank });
        self.slot(shard).log.clone().blocking_append(entries).await.map_err(io::Error::other)
    }

    async fn shard_data(&self, shard: ShardId) -> ShardData {
        let mut log = self.slot(shard).log.clone();
        let entries = log.try_get_log_entries(..).await.unwrap();
        let mut journal_and_archive_files = self.disk.file_paths();
        journal_and_archive_files
            .retain(|file| journal_and_archive_dirs(shard).iter().any(|dir| file.starts_with(dir)));
        ShardData {
            log_indexes: entries.iter().map(|entry| entry.log_id.index).collect(),
            committed_index: log.read_committed().await.unwrap().map(|committed| committed.index),
            has_snapshot: self.store.snapshots.current(shard).unwrap().is_some(),
            journal_and_archive_files,
        }
    }
}

fn journal_and_archive_dirs(shard: ShardId) -> [PathBuf; 2] {
    ["journal", "archive"].map(|name| Path::new(DATA_DIR).join(name).join(shard.0.to_string()))
}

fn saved_vote() -> Vote {
    Vote::new_committed(3, 2)
}

fn expected_tombstone(is_reopened: bool) -> Option<Tombstone> {
    Some(Tombstone { last_log_id: Some(log_id(2, 9)), removal_index: REMOVAL_LOG_INDEX, is_reopened })
}

#[tokio::test]
async fn crash_at_any_step_of_a_deletion_leaves_the_replica_or_its_tombstone() {
    let (mut kept_count, mut interrupted_count) = (0, 0);
    for operation_count in 0.. {
        let mut is_complete = false;
        for seed in 0..4 {
            let storage = StorageFixture::populated().await;
            let (before, other_before) =
                (storage.shard_data(SHARD).await, storage.shard_data(OTHER_SHARD).await);
            assert_eq!(
                (before.log_indexes.len(), before.has_snapshot, before.journal_and_archive_files.len()),
                (5, true, 4)
            );
            storage.disk.cut_power_after(operation_count);
            is_complete = storage.store.delete(storage.slot(SHARD), REMOVAL_LOG_INDEX).await.is_ok();
            let storage = storage.crash_and_reopen(seed);
            let data_after_crash = storage.shard_data(SHARD).await;

            // Interrupt the recovery too, with a power loss. If the first crash was only a process kill,
            // unsynced writes survived it, and this power loss can now discard them.
            storage.disk.cut_power_after(operation_count / 2 + seed);
            let _interrupted = storage.store.recover(storage.replicas.slots()).await;
            let storage = storage.crash_and_reopen(seed + 100).recover().await;

            let (slot, case) = (storage.slot(SHARD), format!("{operation_count} operations, seed {seed}"));
            if slot.has_tombstone() {
                assert_eq!(
                    (slot.tombstone(), storage.shard_data(SHARD).await),
                    (expected_tombstone(false), ShardData::default()),
                    "{case}"
                );
                assert_eq!(slot.log.last_log_id(), None, "{case}");
                interrupted_count += usize::from(data_after_crash != ShardData::default());
            } else {
                assert_eq!(storage.shard_data(SHARD).await, before, "{case}");
                kept_count += 1;
            }
            assert!(
                !is_complete || (slot.has_tombstone() && data_after_crash == ShardData::default()),
                "{case}"
            );
            assert_eq!(
                (slot.log.vote(), storage.shard_data(OTHER_SHARD).await),
                (Some(saved_vote()), other_before),
                "{case}"
            );
        }
        if is_complete {
            break;
        }
    }
    assert!(kept_count > 0 && interrupted_count > 0, "both outcomes occur");
}

#[tokio::test]
async fn crash_at_any_step_of_a_reopening_keeps_the_tombstone_and_the_new_entries() {
    for operation_count in 0.. {
        let mut is_acknowledged = false;
        for seed in 0..4 {
            let storage = StorageFixture::populated().await;
            storage.store.delete(storage.slot(SHARD), REMOVAL_LOG_INDEX).await.unwrap();
            storage.disk.cut_power_after(operation_count);
            is_acknowledged = storage.store.prepare_to_open(storage.slot(SHARD)).await.is_ok()
                && storage.append(SHARD, 0..3).await.is_ok();
            let storage = storage.crash_and_reopen(seed).recover().await;

            let (slot, case) = (storage.slot(SHARD), format!("{operation_count} operations, seed {seed}"));
            assert_eq!(slot.tombstone(), expected_tombstone(!slot.is_deleted()), "{case}");
            if is_acknowledged {
                assert_eq!(
                    storage.shard_data(SHARD).await,
                    ShardData { log_indexes: vec![0, 1, 2], ..ShardData::default() },
                    "{case}"
                );
                storage.store.delete(slot, REMOVAL_LOG_INDEX).await.unwrap();
                assert_eq!(
                    slot.tombstone(),
                    expected_tombstone(false),
                    "a shorter log does not lower the tombstone"
                );
            }
        }
        if is_acknowledged {
            break;
        }
    }
}

#[tokio::test]
async fn snapshot_in_progress_does_not_outlive_the_replica() {
    let storage = StorageFixture::populated().await;
    let writer = storage.store.snapshots.create(SHARD, SnapshotMeta::default()).unwrap();
    storage.store.delete(storage.slot(SHARD), REMOVAL_LOG_INDEX).await.unwrap();
    assert!(writer.finish().is_err());
    assert_eq!(storage.shard_data(SHARD).await, ShardData::default());
}
