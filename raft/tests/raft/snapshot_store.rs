//! Snapshot store tests: reads and writes, corruption detection, atomic replacement and file formats.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::{BasicNode, Membership};
use primitives::ShardId;
use raft::disk::{Disk, RealDisk, SimDisk};
use raft::snapshot::{Error, SnapshotFile, SnapshotStore};
use raft::types::{LeaderId, LogId, SnapshotMeta, StoredMembership};

const SHARD: ShardId = ShardId(7);
const CHUNK_BYTES: usize = 64 << 10;
/// Buffer size at which the writer flushes.
const FLUSH_THRESHOLD_BYTES: usize = 256 << 10;
/// Content size of the snapshot that the corruption tests damage.
const CORRUPTION_TEST_BYTES: usize = 100_000;
/// Content of the golden snapshot in `tests/samples`. Tests read it to check that every format remains
/// readable.
const GOLDEN_CONTENT: &[u8] = b"what a shard was";

fn snapshot_dir() -> &'static Path {
    Path::new("/node/snapshots")
}

fn current_snapshot_path() -> PathBuf {
    snapshot_dir().join("shard-00007.snapshot")
}

fn open_store(disk: &SimDisk) -> SnapshotStore {
    SnapshotStore::open(disk.process_handle(), snapshot_dir()).unwrap()
}

fn log_id(term: u64, index: u64) -> LogId {
    LogId { leader_id: LeaderId { term, node_id: 2 }, index }
}

fn snapshot_meta(index: u64) -> SnapshotMeta {
    let nodes = BTreeMap::from([(1, BasicNode::new("one:1")), (2, BasicNode::new("two:2"))]);
    let membership = Membership::new(vec![[1].into(), [1, 2].into()], nodes).unwrap();
    SnapshotMeta {
        last_log_id: Some(log_id(3, index)),
        last_membership: StoredMembership::new(Some(log_id(1, 4)), membership),
    }
}

/// Returns test content that varies with the offset and with `salt`.
fn test_content(salt: u8, bytes: usize) -> Vec<u8> {
    (0..bytes).map(|offset| salt ^ u8::try_from((offset * 31 + offset / 251) % 256).unwrap()).collect()
}

/// Writes a snapshot in slices of increasing length.
fn write_snapshot(store: &SnapshotStore, index: u64, content: &[u8]) -> Result<SnapshotFile, Error> {
    let mut writer = store.create(SHARD, snapshot_meta(index))?;
    let mut rest = content;
    let mut len = 1;
    while !rest.is_empty() {
        let (head, tail) = rest.split_at(len.min(rest.len()));
        writer.write(head)?;
        (rest, len) = (tail, len * 3 + 1);
    }
    writer.finish()
}

fn read_content(file: &SnapshotFile) -> Vec<u8> {
    let mut content = Vec::new();
    loop {
        let next = file.read_at(content.len() as u64, 40_000).unwrap();
        if next.is_empty() {
            return content;
        }
        content.extend_from_slice(&next);
    }
}

/// Returns the last log index of the current snapshot. Panics if the snapshot is corrupt.
fn current_last_log_index(store: &SnapshotStore) -> Option<u64> {
    let file = store.current(SHARD).unwrap()?;
    Some(file.meta().last_log_id.unwrap().index)
}

#[test]
fn content_of_any_length_round_trips() {
    for bytes in [
        0,
        1,
        CHUNK_BYTES - 1,
        CHUNK_BYTES,
        CHUNK_BYTES + 1,
        3 * CHUNK_BYTES + 17,
        FLUSH_THRESHOLD_BYTES - 1,
        FLUSH_THRESHOLD_BYTES,
        3 * FLUSH_THRESHOLD_BYTES + 17,
        40 * FLUSH_THRESHOLD_BYTES,
    ] {
        let disk = SimDisk::new();
        let written = write_snapshot(&open_store(&disk), 9, &test_content(1, bytes)).unwrap();
        let reopened = open_store(&disk).current(SHARD).unwrap().unwrap();
        for file in [written, reopened] {
            assert_eq!(file.meta(), &snapshot_meta(9));
            assert_eq!((file.len(), file.is_empty()), (bytes as u64, bytes == 0));
            assert_eq!(read_content(&file), test_content(1, bytes), "{bytes}");
        }
    }
}

#[test]
fn writer_buffers_up_to_threshold_unless_flushed() {
    let count_writes = |flush_eagerly| {
        let (disk, data) = (SimDisk::new(), test_content(1, 4 * FLUSH_THRESHOLD_BYTES));
        let mut writer = open_store(&disk).create(SHARD, snapshot_meta(9)).unwrap();
        let before = disk.write_count();
        for bytes in data.chunks(1_000) {
            writer.write(bytes).unwrap();
            if flush_eagerly {
                writer.flush_blocks().unwrap();
            }
        }
        let write_count = disk.write_count() - before;
        assert_eq!(read_content(&writer.finish().unwrap()), data);
        write_count
    };
    assert_eq!([false, true].map(count_writes), [4, 16]);
}

#[test]
fn any_range_can_be_read() {
    let disk = SimDisk::new();
    let data = test_content(2, 2 * CHUNK_BYTES + 100);
    let file = write_snapshot(&open_store(&disk), 9, &data).unwrap();
    for offset in
        [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, 2 * CHUNK_BYTES + 99, 2 * CHUNK_BYTES + 100, 5 * CHUNK_BYTES]
    {
        for max in [0, 1, 100, CHUNK_BYTES, 10 * CHUNK_BYTES] {
            let expected = data.get(offset..).map_or(&[][..], |rest| &rest[..max.min(rest.len())]);
            assert_eq!(file.read_at(offset as u64, max).unwrap(), expected, "{offset} {max}");
        }
    }
}

#[test]
fn superseded_snapshot_stays_readable_while_open() {
    for disk in [Arc::new(RealDisk) as Arc<dyn Disk>, Arc::new(SimDisk::new())] {
        let dir = tempfile::tempdir().unwrap();
        let store = SnapshotStore::open(disk, dir.path()).unwrap();
        assert!(store.current(SHARD).unwrap().is_none());
        let old = write_snapshot(&store, 1, &test_content(1, 100_000)).unwrap();
        let new = write_snapshot(&store, 2, &test_content(2, 100_000)).unwrap();
        assert_eq!(
            (read_content(&old), read_content(&new)),
            (test_content(1, 100_000), test_content(2, 100_000))
        );
        assert_eq!(current_last_log_index(&store), Some(2));
    }
}

#[test]
fn older_snapshot_does_not_replace_newer() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    let mut late_writer = store.create(SHARD, snapshot_meta(1)).unwrap();
    late_writer.write(b"old").unwrap();
    write_snapshot(&store, 2, b"new").unwrap();
    let late_file = late_writer.finish().unwrap();
    assert_eq!(read_content(&late_file), b"old");
    assert_eq!(current_last_log_index(&store), Some(2));
    drop(late_file);
    assert_eq!(disk.file_paths(), [current_snapshot_path()]);
    assert_eq!(current_last_log_index(&open_store(&disk)), Some(2));
}

#[test]
fn snapshot_of_another_shard_is_rejected() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    write_snapshot(&store, 5, b"seven").unwrap();
    assert!(store.current(ShardId(8)).unwrap().is_none());
    let other_path = snapshot_dir().join("shard-00008.snapshot");
    disk.rename(&current_snapshot_path(), &other_path).unwrap();
    let error = open_store(&disk).current(ShardId(8)).unwrap_err();
    assert!(error.to_string().contains("another shard"), "{error}");
}

#[test]
fn temp_files_are_removed_on_drop_and_open() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    let mut abandoned_writer = store.create(SHARD, snapshot_meta(1)).unwrap();
    abandoned_writer.write(&test_content(1, 200_000)).unwrap();
    assert_eq!(disk.file_paths().len(), 1);
    drop(abandoned_writer);
    assert!(disk.file_paths().is_empty());

    let killed_writer = store.create(SHARD, snapshot_meta(1)).unwrap();
    disk.kill();
    drop(killed_writer);
    assert_eq!(disk.file_paths().len(), 1);
    open_store(&disk);
    assert!(disk.file_paths().is_empty());
}

#[test]
fn empty_snapshot_round_trips() {
    let disk = SimDisk::new();
    open_store(&disk).create(SHARD, SnapshotMeta::default()).unwrap().finish().unwrap();
    assert_eq!(open_store(&disk).current(SHARD).unwrap().unwrap().meta(), &SnapshotMeta::default());
}

fn error_after_corruption(corrupt: impl FnOnce(&SimDisk)) -> Error {
    let disk = SimDisk::new();
    write_snapshot(&open_store(&disk), 1, &test_content(1, CORRUPTION_TEST_BYTES)).unwrap();
    corrupt(&disk);
    open_store(&disk).current(SHARD).expect_err("corruption must be detected")
}

#[test]
fn bit_flip_is_detected() {
    let disk = SimDisk::new();
    write_snapshot(&open_store(&disk), 1, &test_content(1, CORRUPTION_TEST_BYTES)).unwrap();
    let len = disk.contents(&current_snapshot_path()).len();
    let edge_offsets = (0..200).chain(len - 200..len);
    for offset in edge_offsets.chain((0..len).step_by(2777)) {
        let error = error_after_corruption(|disk| {
            disk.flip_bit(&current_snapshot_path(), offset, u8::try_from(offset % 8).unwrap())
        });
        match error {
            Error::Corrupt { path, offset: reported, .. } => {
                assert_eq!(path, current_snapshot_path());
                assert!(reported <= offset as u64, "{reported} for {offset}");
            }
            Error::UnknownFormat { path, .. } => assert_eq!(path, current_snapshot_path()),
            other => panic!("{offset}: {other}"),
        }
    }
}

#[test]
fn truncated_file_is_detected() {
    let disk = SimDisk::new();
    write_snapshot(&open_store(&disk), 1, &test_content(1, CORRUPTION_TEST_BYTES)).unwrap();
    let len = disk.contents(&current_snapshot_path()).len();
    for truncated_len in (0..100).chain([len / 2, len - 25, len - 24, len - 1]) {
        let error = error_after_corruption(|disk| disk.truncate(&current_snapshot_path(), truncated_len));
        assert!(matches!(error, Error::Corrupt { .. }), "{truncated_len}: {error}");
    }
}

#[test]
fn corruption_after_open_is_detected_on_read() {
    let disk = SimDisk::new();
    let file = write_snapshot(&open_store(&disk), 1, &test_content(1, CORRUPTION_TEST_BYTES)).unwrap();
    disk.flip_bit(&current_snapshot_path(), 90_000, 2);
    assert_eq!(file.read_at(0, 1000).unwrap(), test_content(1, 1000));
    let error = file.read_at(65_536, 1000).unwrap_err();
    assert!(matches!(error, Error::Corrupt { .. }), "{error}");
    assert_eq!(std::io::Error::from(error).kind(), std::io::ErrorKind::InvalidData);
}

#[test]
fn snapshot_replacement_is_crash_atomic() {
    let (old, new) = (test_content(1, 150_000), test_content(2, 700_000));
    for operation_count in 0..40 {
        for seed in 0..8 {
            let disk = SimDisk::new();
            write_snapshot(&open_store(&disk), 1, &old).unwrap();
            let store = open_store(&disk);
            disk.cut_power_after(operation_count);
            let has_finished = write_snapshot(&store, 2, &new).is_ok();
            disk.crash(seed);

            let store = open_store(&disk);
            let file = store
                .current(SHARD)
                .unwrap_or_else(|error| panic!("{operation_count}, seed {seed}: {error}"));
            let file = file.expect("the first snapshot is durable");
            let index = current_last_log_index(&store).unwrap();
            assert!(index == 2 || !has_finished, "{operation_count}, seed {seed}");
            let expected = if index == 2 { &new } else { &old };
            assert_eq!(&read_content(&file), expected, "{operation_count}, seed {seed}");
            assert_eq!(disk.file_paths(), [current_snapshot_path()], "{operation_count}, seed {seed}");
        }
    }
}

#[test]
fn failed_sync_keeps_previous_snapshot() {
    for sync_count in 0..2 {
        let disk = SimDisk::new();
        let store = open_store(&disk);
        write_snapshot(&store, 1, b"first").unwrap();
        disk.fail_sync_after(sync_count);
        let error = write_snapshot(&store, 2, b"second").unwrap_err();
        assert!(matches!(error, Error::Sync { .. }), "{error}");
        assert_eq!(current_last_log_index(&store), Some(1));
        // If the second sync failed, the new file was already complete and renamed. Either snapshot may then
        // be current after a crash.
        disk.crash(1);
        let index = current_last_log_index(&open_store(&disk)).unwrap();
        assert!(index == 1 || sync_count == 1, "{index}");
    }
}

#[test]
fn write_can_be_retried_after_full_disk() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    write_snapshot(&store, 1, &test_content(1, 100_000)).unwrap();
    disk.set_capacity(Some(200_000));
    let error = write_snapshot(&store, 2, &test_content(2, 150_000)).unwrap_err();
    assert!(
        matches!(&error, Error::Io { source, .. } if source.kind() == std::io::ErrorKind::StorageFull),
        "{error}"
    );
    assert_eq!(disk.file_paths(), [current_snapshot_path()]);
    disk.set_capacity(None);
    write_snapshot(&store, 2, &test_content(2, 150_000)).unwrap();
    assert_eq!(current_last_log_index(&open_store(&disk)), Some(2));
}

fn golden_file_path() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/samples/snapshot-format-1.bin")
}

#[test]
fn format_1_snapshot_is_readable() {
    let disk = SimDisk::new();
    disk.create_dir(snapshot_dir()).unwrap();
    disk.create(&current_snapshot_path())
        .unwrap()
        .write_at(0, &fs::read(golden_file_path()).unwrap())
        .unwrap();
    let file = open_store(&disk).current(SHARD).unwrap().unwrap();
    assert_eq!((file.meta(), read_content(&file)), (&snapshot_meta(42), GOLDEN_CONTENT.to_vec()));
}

#[test]
fn written_snapshot_matches_format_1_golden_file() {
    let disk = SimDisk::new();
    write_snapshot(&open_store(&disk), 42, GOLDEN_CONTENT).unwrap();
    assert_eq!(disk.contents(&current_snapshot_path()), fs::read(golden_file_path()).unwrap());
}

/// Writes the golden snapshot file. Run it manually for a new format, after incrementing the format version
/// and updating the file name in `golden_file_path`.
#[test]
#[ignore = "writes a sample into the source tree"]
fn write_golden_file() {
    let disk = SimDisk::new();
    write_snapshot(&open_store(&disk), 42, GOLDEN_CONTENT).unwrap();
    fs::write(golden_file_path(), disk.contents(&current_snapshot_path())).unwrap();
}
