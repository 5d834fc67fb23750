//! Checks that every log format remains readable, using the golden files in `tests/samples`.

use std::fs;
use std::path::PathBuf;

use bytes::Bytes;
use openraft::storage::{RaftLogReader, RaftLogStorage};
use openraft::{BasicNode, EntryPayload, Membership};
use raft::disk::{Disk, SimDisk};
use raft::log::WriteMode;
use raft::types::{Entry, Payload};

use crate::log_store::support::*;

fn golden_log_path() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/samples/log-format-1.bin")
}

fn membership() -> Membership<u64, BasicNode> {
    let nodes = [(1, "one:1"), (2, "two:2"), (3, "three:3")].map(|(id, addr)| (id, BasicNode::new(addr)));
    Membership::new(vec![[1, 2].into(), [1, 2, 3].into()], std::collections::BTreeMap::from(nodes)).unwrap()
}

fn expected_entries() -> Vec<Entry> {
    vec![
        Entry { log_id: log_id(1, 2), payload: EntryPayload::Membership(membership()) },
        Entry { log_id: log_id(4, 3), payload: EntryPayload::Blank },
        Entry {
            log_id: log_id(4, 4),
            payload: EntryPayload::Normal(Payload::from(Bytes::from_static(b"a batch"))),
        },
    ]
}

/// Returns the golden copy of the marker file that the log writes on a clean shutdown. If the golden file is
/// missing, run with `WRITE_SAMPLES=1` to create it.
fn golden_shutdown_marker(disk: &SimDisk) -> Vec<u8> {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/samples/closed-format-1.bin");
    if !path.exists() && std::env::var_os("WRITE_SAMPLES").is_some() {
        drop(open_log(disk, WriteMode::CallerThread).unwrap());
        fs::write(&path, disk.contents(&log_dir().join("closed"))).unwrap();
    }
    fs::read(path).unwrap()
}

fn install_golden_log(disk: &SimDisk) {
    disk.create_dir(&log_dir()).unwrap();
    // The sample omits the segment's trailing zeros.
    let mut bytes = fs::read(golden_log_path()).unwrap();
    bytes.resize(SEGMENT_BYTES as usize, 0);
    disk.create(&log_dir().join("00000000000000000001.log")).unwrap().write_at(0, &bytes).unwrap();
}

async fn assert_golden_log_contents(disk: &SimDisk) {
    let log = open_log(disk, WriteMode::CallerThread).unwrap();
    let mut shard7 = shard_log(&log, 7);
    assert_eq!(read_all_entries(&mut shard7).await, expected_entries());
    assert_eq!(shard7.read_vote().await.unwrap(), Some(vote(4)));
    assert_eq!(shard7.read_committed().await.unwrap(), Some(log_id(1, 2)));
    assert_eq!(last_purged_log_id(&mut shard7).await, Some(log_id(1, 1)));
}

#[tokio::test]
async fn format_1_log_is_readable() {
    let disk = SimDisk::new();
    install_golden_log(&disk);
    assert_golden_log_contents(&disk).await;
}

#[tokio::test]
async fn format_1_shutdown_marker_is_readable_and_exposes_log_damage() {
    let disk = SimDisk::new();
    install_golden_log(&disk);
    let marker_path = log_dir().join("closed");
    let golden_marker = golden_shutdown_marker(&disk);
    disk.create(&marker_path).unwrap().write_at(0, &golden_marker).unwrap();
    assert_golden_log_contents(&disk).await;
    assert_eq!(
        disk.contents(&marker_path),
        golden_marker,
        "the same log end must produce the same marker bytes"
    );
    disk.flip_bit(
        &segment_paths(&disk)[0],
        frame_positions(&disk, &segment_paths(&disk)[0]).last().unwrap().0,
        0,
    );
    assert!(open_log(&disk, WriteMode::CallerThread).is_err());
}

/// Writes the golden log file. To add a format, increment the format version, change the file name in
/// `golden_log_path`, and run this test manually.
#[tokio::test]
#[ignore = "writes a sample into the source tree"]
async fn write_golden_log() {
    let disk = SimDisk::new();
    let log = open_log(&disk, WriteMode::CallerThread).unwrap();
    let mut shard7 = shard_log(&log, 7);
    shard7.save_vote(&vote(4)).await.unwrap();
    append_and_sync(&mut shard7, entries(1, 0..2, 50)).await.unwrap();
    append_and_sync(&mut shard7, expected_entries()[..1].to_vec()).await.unwrap();
    append_and_sync(&mut shard7, entries(1, 3..9, 50)).await.unwrap();
    shard7.truncate_after(Some(log_id(1, 2))).await.unwrap();
    shard7.save_committed(Some(log_id(1, 2))).await.unwrap();
    shard7.purge(log_id(1, 1)).await.unwrap();
    append_and_sync(&mut shard7, expected_entries()[1..].to_vec()).await.unwrap();
    drop(log);
    let mut bytes = disk.contents(&segment_paths(&disk)[0]);
    let used_len = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    bytes.truncate(used_len);
    fs::write(golden_log_path(), bytes).unwrap();
    assert_golden_log_contents(&disk).await;
}
