//! Tests when a log doubts that it has everything that it acknowledged, and for how long.

use std::path::{Path, PathBuf};

use raft::disk::{Disk, SimDisk};
use raft::log::{Doubt, Log, Options, WriteMode};

use crate::log_store::support::*;

fn reopen(disk: &SimDisk) -> Log {
    disk.kill();
    open_log(disk, WriteMode::CallerThread).unwrap()
}

fn doubt_after_restart(disk: &SimDisk) -> Option<Doubt> {
    shard_log(&reopen(disk), 1).doubt()
}

/// Returns the disk of a killed process that wrote `count` frames of two pages, and the position of the last one.
async fn killed_after_frames(count: u64) -> (SimDisk, PathBuf, usize) {
    let (disk, _log, mut shard1) = new_log(small_log_options(WriteMode::CallerThread));
    for index in 0..count {
        append_and_sync(&mut shard1, entries(1, index..index + 1, 5_000)).await.unwrap();
    }
    disk.kill();

    let mut segments = segment_paths(&disk).into_iter().rev();
    let last_frame = segments.find_map(|path| Some((frame_positions(&disk, &path).last()?.0, path)));
    let (offset, path) = last_frame.unwrap();
    (disk, path, offset)
}

fn overwrite(disk: &SimDisk, path: &Path, offset: usize, bytes: &[u8]) {
    let file = disk.open(path).unwrap();
    file.write_at(offset as u64, bytes).unwrap();
    file.sync().unwrap();
}

/// Makes the log look as a release without end marks would have left it.
fn remove_end_marks(disk: &SimDisk) {
    disk.remove(&log_dir().join("doubt")).unwrap();
    for path in segment_paths(disk) {
        for (page, bytes) in disk.contents(&path).chunks(PAGE_BYTES).enumerate() {
            if bytes.starts_with(b"FLASHEND") {
                overwrite(disk, &path, page * PAGE_BYTES, &[0; PAGE_BYTES]);
            }
        }
    }
}

/// A segment holds seven of these frames, so the last one is at every position, also the first of a segment.
#[tokio::test]
async fn any_damage_to_the_last_frame_raises_doubt_and_a_kill_does_not() {
    for count in 1..=16 {
        let (disk, ..) = killed_after_frames(count).await;
        assert_eq!(doubt_after_restart(&disk), None, "{count} frames");

        for offset in [0, 9, 31, 32, PAGE_BYTES + 1, 2 * PAGE_BYTES - 1] {
            let (disk, path, start) = killed_after_frames(count).await;
            disk.flip_bit(&path, start + offset, 2);
            assert_eq!(doubt_after_restart(&disk), Some(Doubt::VotesAndEntries), "{count} frames, {offset}");
        }

        let (disk, path, start) = killed_after_frames(count).await;
        overwrite(&disk, &path, start, &vec![0; SEGMENT_BYTES as usize - start]);
        assert_eq!(doubt_after_restart(&disk), Some(Doubt::VotesAndEntries), "{count} frames, zeroed");
    }
}

#[tokio::test]
async fn log_of_an_older_release_is_in_doubt_only_with_the_remains_of_a_frame() {
    let (disk, ..) = killed_after_frames(3).await;
    remove_end_marks(&disk);
    assert_eq!(doubt_after_restart(&disk), None);
    assert_eq!(doubt_after_restart(&disk), None, "the first start has marked the end");

    for offset in [0, 31, 32, PAGE_BYTES + 1] {
        let (disk, path, start) = killed_after_frames(3).await;
        remove_end_marks(&disk);
        disk.flip_bit(&path, start + offset, 2);
        assert_eq!(doubt_after_restart(&disk), Some(Doubt::VotesAndEntries), "{offset}");
    }
}

#[tokio::test]
async fn kill_between_the_writes_of_a_large_frame_raises_no_doubt() {
    let options = Options { segment_bytes: 4 << 20, ..small_log_options(WriteMode::CallerThread) };
    let (disk, _log, mut shard1) = new_log(options.clone());
    append_and_sync(&mut shard1, entries(1, 0..1, 10)).await.unwrap();

    disk.cut_power_after(1);
    append_and_sync(&mut shard1, entries(1, 1..2, 1 << 20)).await.unwrap_err();
    disk.kill();

    let mut shard1 = shard_log(&open_log_with_options(&disk, options).unwrap(), 1);
    assert_eq!((shard1.doubt(), last_log_id(&mut shard1).await), (None, Some(log_id(1, 0))));
}

#[tokio::test]
async fn doubt_survives_a_power_loss_at_any_step_of_the_recovery() {
    for (step, seed) in (0..20).flat_map(|step| (0..5).map(move |seed| (step, seed))) {
        let (disk, path, start) = killed_after_frames(3).await;
        disk.flip_bit(&path, start + 100, 2);

        disk.cut_power_after(step);
        let interrupted = open_log(&disk, WriteMode::CallerThread);
        disk.crash(seed);
        drop(interrupted);

        assert_eq!(doubt_after_restart(&disk), Some(Doubt::VotesAndEntries), "step {step}, seed {seed}");
    }
}

#[tokio::test]
async fn each_shard_stays_in_doubt_until_it_has_the_awaited_entries() {
    let (disk, path, start) = killed_after_frames(3).await;
    disk.flip_bit(&path, start + 100, 2);
    reopen(&disk).close().await;

    let log = reopen(&disk);
    let mut shard1 = shard_log(&log, 1);
    assert!(!shard1.settle_doubt().await.unwrap(), "a clean shutdown settles nothing");
    for bound in [5, 2, 9] {
        shard1.narrow_doubt(Some(log_id(1, bound)));
        assert!(!shard1.settle_doubt().await.unwrap());
    }

    append_and_sync(&mut shard1, entries(1, 2..3, 10)).await.unwrap();
    assert!(shard1.settle_doubt().await.unwrap(), "the lowest bound counts");

    let log = reopen(&disk);
    assert_eq!(shard_log(&log, 1).doubt(), None);
    assert_eq!(
        shard_log(&log, 2).doubt(),
        Some(Doubt::VotesAndEntries),
        "the frame may have held its first vote"
    );
}

#[tokio::test]
async fn doubt_file_format_is_stable() {
    let (disk, ..) = killed_after_frames(1).await;
    let content = [1, 1, 1, 1];
    let file = [&b"FLASHDBT"[..], &crc32c::crc32c(&content).to_le_bytes(), &content].concat();
    disk.create(&log_dir().join("doubt")).unwrap().write_at(0, &file).unwrap();

    let log = reopen(&disk);
    assert_eq!([1, 2].map(|shard| shard_log(&log, shard).doubt()), [None, Some(Doubt::VotesAndEntries)]);
}
