//! Tests the clean shutdown marker, a file that records where the log ended. Opening the log must fail if the
//! log ends anywhere else, because a clean shutdown leaves no frame (batch of records) partly written.

use std::path::PathBuf;

use raft::disk::{Disk, SimDisk};
use raft::log::{Error, Log, WriteMode};

use crate::log_store::support::*;

fn marker_path() -> PathBuf {
    log_dir().join("closed")
}

fn has_marker(disk: &SimDisk) -> bool {
    disk.file_paths().contains(&marker_path())
}

async fn disk_with_closed_log() -> SimDisk {
    let (disk, log) = log_with_several_segments().await;
    assert!(!has_marker(&disk));
    log.close().await;
    assert!(has_marker(&disk));
    disk
}

/// Durably overwrites part of a file.
fn overwrite(disk: &SimDisk, path: &std::path::Path, offset: usize, bytes: &[u8]) {
    let file = disk.open(path).unwrap();
    file.write_at(offset as u64, bytes).unwrap();
    file.sync().unwrap();
}

/// Returns the segment path, offset and length of the last frame.
fn last_frame(disk: &SimDisk) -> (PathBuf, usize, usize) {
    let last_used_segment =
        segment_paths(disk).into_iter().rfind(|segment| !frame_positions(disk, segment).is_empty()).unwrap();
    let (start, len) = *frame_positions(disk, &last_used_segment).last().unwrap();
    (last_used_segment, start, len)
}

async fn entry_count(log: &Log) -> usize {
    read_all_entries(&mut shard_log(log, 1)).await.len()
}

#[tokio::test]
async fn marker_exists_only_between_clean_shutdown_and_reopen() {
    for write_mode in [WriteMode::BackgroundThreads, WriteMode::CallerThread] {
        let disk = disk_with_closed_log().await;
        let log = open_log(&disk, write_mode).unwrap();
        assert_eq!(entry_count(&log).await, 40);
        assert!(!has_marker(&disk));
        append_and_sync(&mut shard_log(&log, 1), entries(1, 40..41, 10)).await.unwrap();
        disk.kill();
        drop(log);
        assert!(!has_marker(&disk), "a killed process must not leave a marker");
        let log = open_log(&disk, write_mode).unwrap();
        assert_eq!(entry_count(&log).await, 41);
        log.close().await;
        assert!(has_marker(&disk));
        disk.crash(1);
        assert!(has_marker(&disk), "marker must be durable");
    }
}

#[tokio::test]
async fn empty_log_writes_no_marker() {
    let disk = SimDisk::new();
    open_log(&disk, WriteMode::CallerThread).unwrap().close().await;
    assert!(!has_marker(&disk));
}

#[tokio::test]
async fn lost_page_in_last_frame_is_reported() {
    let (segment, start, len) = last_frame(&disk_with_closed_log().await);
    assert!(len > PAGE_BYTES);
    for page_offset in (start..start + len).step_by(PAGE_BYTES) {
        let disk = disk_with_closed_log().await;
        overwrite(&disk, &segment, page_offset, &[0; PAGE_BYTES]);
        let error = expect_open_error(&disk);
        let Error::Corrupt { path, offset, reason } = &error else { panic!("{error}") };
        assert_eq!((path, *offset), (&segment, start as u64), "{error}");
        assert!(reason.contains("shut down cleanly after frame 40"), "{error}");
        assert!(error.to_string().contains("flashsale restore"), "{error}");
        assert!(has_marker(&disk), "marker must remain so that the next start also fails");
        expect_open_error(&disk);
    }
}

#[tokio::test]
async fn open_fails_if_last_segment_is_missing() {
    let disk = disk_with_closed_log().await;
    let (last_segment, ..) = last_frame(&disk);
    for segment in segment_paths(&disk).into_iter().filter(|segment| *segment >= last_segment) {
        disk.remove(&segment).unwrap();
    }
    let previous_segment = segment_paths(&disk).pop().unwrap();
    let error = expect_open_error(&disk);
    assert!(matches!(&error, Error::Corrupt { path, .. } if *path == previous_segment), "{error}");
    for segment in segment_paths(&disk) {
        disk.remove(&segment).unwrap();
    }
    let error = expect_open_error(&disk);
    assert!(matches!(&error, Error::Corrupt { path, .. } if *path == last_segment), "{error}");
}

/// Simulates an older release of the server, which appends to the log without removing the marker.
#[tokio::test]
async fn open_fails_if_frames_follow_marked_end() {
    for is_torn in [false, true] {
        let disk = disk_with_closed_log().await;
        let (segment, start, len) = last_frame(&disk);
        let marker_bytes = disk.contents(&marker_path());
        let log = open_log(&disk, WriteMode::CallerThread).unwrap();
        append_and_sync(&mut shard_log(&log, 1), entries(1, 40..41, 10)).await.unwrap();
        disk.kill();
        drop(log);
        disk.create(&marker_path()).unwrap();
        overwrite(&disk, &marker_path(), 0, &marker_bytes);
        if is_torn {
            let (segment, start, _) = last_frame(&disk);
            disk.flip_bit(&segment, start + 100, 1);
        }
        let error = expect_open_error(&disk);
        let Error::Corrupt { path, offset, .. } = &error else { panic!("{error}") };
        assert_eq!((path, *offset), (&segment, (start + len) as u64), "{error}");
    }
}

#[tokio::test]
async fn corrupt_or_truncated_marker_is_detected() {
    let disk = disk_with_closed_log().await;
    let len = disk.contents(&marker_path()).len();
    for bit in 0..len * 8 {
        disk.flip_bit(&marker_path(), bit / 8, u8::try_from(bit % 8).unwrap());
        let error = expect_open_error(&disk);
        assert!(
            matches!(&error, Error::CorruptMarker { path, .. } if *path == marker_path()),
            "bit {bit}: {error}"
        );
        disk.flip_bit(&marker_path(), bit / 8, u8::try_from(bit % 8).unwrap());
    }
    disk.truncate(&marker_path(), len - 1);
    assert!(matches!(expect_open_error(&disk), Error::CorruptMarker { .. }));
}

#[tokio::test]
async fn marker_write_is_crash_atomic() {
    let (mut runs_with_marker, mut runs_without_marker) = (0, 0);
    for operation_count in 0..8 {
        for seed in 0..8 {
            let (disk, log) = log_with_several_segments().await;
            disk.cut_power_after(operation_count);
            log.close().await;
            disk.crash(seed);
            if has_marker(&disk) {
                runs_with_marker += 1
            } else {
                runs_without_marker += 1
            }
            let log = open_log(&disk, WriteMode::CallerThread)
                .unwrap_or_else(|error| panic!("{operation_count} operations, seed {seed}: {error}"));
            assert_eq!(entry_count(&log).await, 40, "{operation_count} operations, seed {seed}");
        }
    }
    assert!(runs_with_marker > 0 && runs_without_marker > 0, "{runs_with_marker} {runs_without_marker}");
}

#[tokio::test]
async fn crash_after_reopen_leaves_no_stale_marker() {
    let mut written_entry_count = 0;
    for operation_count in 0..20 {
        for seed in 0..8 {
            let disk = disk_with_closed_log().await;
            disk.cut_power_after(operation_count);
            let mut expected_entry_count = 40;
            if let Ok(log) = open_log(&disk, WriteMode::CallerThread) {
                for index in 40..42 {
                    if append_and_sync(&mut shard_log(&log, 1), entries(1, index..index + 1, 5000))
                        .await
                        .is_ok()
                    {
                        expected_entry_count += 1;
                        written_entry_count += 1;
                    }
                }
            }
            disk.crash(seed);
            let log = open_log(&disk, WriteMode::CallerThread)
                .unwrap_or_else(|error| panic!("{operation_count} operations, seed {seed}: {error}"));
            assert!(
                entry_count(&log).await >= expected_entry_count,
                "{operation_count} operations, seed {seed}"
            );
        }
    }
    assert!(written_entry_count > 0);
}

#[tokio::test]
async fn discarded_torn_frame_does_not_fail_later_open() {
    let (disk, log) = log_with_several_segments().await;
    disk.kill();
    drop(log);
    let (segment, start, _) = last_frame(&disk);
    disk.flip_bit(&segment, start + 100, 1);
    open_log(&disk, WriteMode::CallerThread).unwrap().close().await;
    assert!(has_marker(&disk), "an end mark has replaced the torn frame");
    let log = open_log(&disk, WriteMode::CallerThread).unwrap();
    assert_eq!(entry_count(&log).await, 39);
    append_and_sync(&mut shard_log(&log, 1), entries(2, 39..40, 10)).await.unwrap();
    log.close().await;
    assert!(has_marker(&disk));
    assert_eq!(entry_count(&open_log(&disk, WriteMode::CallerThread).unwrap()).await, 40);
}
