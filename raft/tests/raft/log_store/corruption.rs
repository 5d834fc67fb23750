//! Tests opening a Raft log that was corrupted after its process was killed. If the last frame (batch of
//! records) is damaged, it is discarded, and `doubt` tests what follows. Damage anywhere earlier makes opening
//! fail with an error that names the file and offset.

use raft::disk::{Disk, SimDisk};
use raft::log::{Error, Options, WriteMode};

use crate::log_store::support::*;

async fn disk_after_process_kill() -> SimDisk {
    let (disk, log) = log_with_several_segments().await;
    disk.kill();
    drop(log);
    disk
}

async fn recovered_entry_count(disk: &SimDisk) -> usize {
    let log = open_log(disk, WriteMode::CallerThread).unwrap();
    read_all_entries(&mut shard_log(&log, 1)).await.len()
}

#[tokio::test]
async fn bit_flip_before_last_frame_is_reported() {
    let intact = disk_after_process_kill().await;
    let segments = segment_paths(&intact);
    let mut rng = SeededRng(1);
    for (index, segment) in segments.iter().enumerate() {
        let frames = frame_positions(&intact, segment);
        let frames_to_corrupt =
            if index + 1 == segments.len() { &frames[..frames.len() - 1] } else { &frames[..] };
        for &(start, len) in [(0, PAGE_BYTES)].iter().chain(frames_to_corrupt) {
            for offset in [
                start,
                start + 20,
                start + usize::try_from(rng.next_below(len as u64)).unwrap(),
                start + len - 1,
            ] {
                let disk = disk_after_process_kill().await;
                disk.flip_bit(segment, offset, 3);
                let error = open_log(&disk, WriteMode::CallerThread)
                    .err()
                    .unwrap_or_else(|| panic!("{segment:?} at {offset}"));
                let Error::Corrupt { path, offset: reported, .. } = &error else {
                    if start == 0 && matches!(error, Error::UnknownFormat { .. }) {
                        continue;
                    }
                    panic!("{segment:?} at {offset}: {error}");
                };
                assert_eq!(path, segment, "{error}");
                assert_eq!(*reported, start as u64, "{error}");
            }
        }
    }
}

#[tokio::test]
async fn corrupt_last_frame_is_discarded() {
    let intact = disk_after_process_kill().await;
    let segments = segment_paths(&intact);
    let segment = segments.last().unwrap();
    let (start, len) = *frame_positions(&intact, segment).last().unwrap();
    for offset in [start, start + 5, start + 31, start + 32, start + 4097, start + len - 1] {
        let disk = disk_after_process_kill().await;
        disk.flip_bit(segment, offset, 0);
        assert_eq!(recovered_entry_count(&disk).await, 39, "{offset}");
        // The next append overwrites the damaged frame. The new frame must survive when the log is reopened.
        let log = open_log(&disk, WriteMode::CallerThread).unwrap();
        append_and_sync(&mut shard_log(&log, 1), entries(2, 39..40, 10)).await.unwrap();
        drop(log);
        assert_eq!(recovered_entry_count(&disk).await, 40, "{offset}");
    }
}

#[tokio::test]
async fn opening_fails_if_a_segment_is_missing() {
    let segments = segment_paths(&disk_after_process_kill().await);
    for (index, missing) in segments.iter().enumerate() {
        let disk = disk_after_process_kill().await;
        disk.remove(missing).unwrap();
        let error = open_log(&disk, WriteMode::CallerThread).err().unwrap_or_else(|| panic!("{missing:?}"));
        match (&error, index) {
            (Error::MissingEntry { index: 0, .. }, 0) => {}
            (Error::MissingSegment { path }, _) if path == missing => {}
            _ => panic!("{missing:?}: {error}"),
        }
    }
}

/// The high-water mark file (named `made`) records the number of the newest segment, in two copies (slots).
/// The log opens if one copy is corrupt, but not if both are.
#[tokio::test]
async fn high_water_mark_survives_one_corrupt_slot_but_not_two() {
    let high_water_mark_path = log_dir().join("made");
    for corrupt_slots in [&[0][..], &[PAGE_BYTES][..], &[0, PAGE_BYTES][..]] {
        let disk = disk_after_process_kill().await;
        corrupt_slots.iter().for_each(|slot| disk.flip_bit(&high_water_mark_path, slot + 9, 1));
        match open_log(&disk, WriteMode::CallerThread) {
            Ok(log) => {
                assert_eq!(corrupt_slots.len(), 1);
                disk.kill();
                drop(log);
                // Opening restored the high-water mark, so a missing segment is still detected.
                let newest = segment_paths(&disk).pop().unwrap();
                disk.remove(&newest).unwrap();
                let error = expect_open_error(&disk);
                assert!(matches!(&error, Error::MissingSegment { path } if *path == newest), "{error}");
            }
            Err(error) => assert!(
                corrupt_slots.len() == 2
                    && matches!(&error, Error::CorruptMarker { path, .. } if *path == high_water_mark_path),
                "{corrupt_slots:?}: {error}"
            ),
        }
    }
}

#[tokio::test]
async fn opening_fails_if_a_segment_is_truncated() {
    let segments = segment_paths(&disk_after_process_kill().await);
    for len in [0, 100, PAGE_BYTES, SEGMENT_BYTES as usize - PAGE_BYTES] {
        let disk = disk_after_process_kill().await;
        disk.truncate(&segments[1], len);
        let error = expect_open_error(&disk);
        assert!(matches!(&error, Error::Corrupt { path, .. } if *path == segments[1]), "{error}");
    }
}

#[tokio::test]
async fn opening_fails_if_a_segment_is_renamed() {
    let disk = disk_after_process_kill().await;
    let segments = segment_paths(&disk);
    disk.rename(&segments[1], &segments[2]).unwrap();
    disk.rename(&segments[0], &segments[1]).unwrap();
    disk.remove(&segments[1]).unwrap();
    let error = expect_open_error(&disk);
    assert!(matches!(&error, Error::Corrupt { path, offset: 0, .. } if *path == segments[2]), "{error}");
}

#[tokio::test]
async fn reading_fails_if_an_entry_is_corrupted_while_the_log_is_open() {
    let (disk, _log, mut shard1) =
        new_log(Options { cache_bytes: 0, ..small_log_options(WriteMode::CallerThread) });
    append_and_sync(&mut shard1, entries(1, 0..3, 1000)).await.unwrap();
    let segment = &segment_paths(&disk)[0];
    disk.flip_bit(segment, frame_positions(&disk, segment)[0].0 + 500, 1);
    let error = openraft::storage::RaftLogReader::try_get_log_entries(&mut shard1, 0..3).await.unwrap_err();
    assert!(error.to_string().contains(segment.to_str().unwrap()), "{error}");
}
