//! Tests of log segment files: rotation, purging, recycling (reusing a freed file) and cleaning (copying the
//! remaining entries out of an old segment so that it can be freed).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use openraft::storage::{RaftLogReader, RaftLogStorage};
use raft::disk::{Disk, RealDisk, SimDisk};
use raft::log::{Log, Options, WriteMode};

use crate::log_store::support::*;

#[tokio::test]
async fn purge_frees_and_recycles_segments() {
    for write_mode in [WriteMode::BackgroundThreads, WriteMode::CallerThread] {
        let (disk, log, mut shard1) = new_log(small_log_options(write_mode));
        for index in 0..300 {
            append_and_sync(&mut shard1, entries(1, index..index + 1, 5000)).await.unwrap();
            if index > 10 {
                shard1.purge(log_id(1, index - 10)).await.unwrap();
            }
        }
        assert!(log.stats().segment_count <= 4, "{:?}", log.stats());
        log.close().await;
        assert!(disk.file_paths().len() <= 7, "{:?}", disk.file_paths());
        assert!(segment_paths(&disk)[0].to_str().unwrap() > "/node/log/00000000000000000020.log");

        disk.crash(1);
        let log = open_log(&disk, write_mode).unwrap();
        assert_eq!(read_all_entries(&mut shard_log(&log, 1)).await, entries(1, 290..300, 5000));
    }
}

#[tokio::test]
async fn log_on_real_disk_frees_segments_and_detects_corruption() {
    let temp_dir = tempfile::tempdir().unwrap();
    let dir = temp_dir.path().join("node/log");
    let open = || Log::open(Arc::new(RealDisk), &dir, small_log_options(WriteMode::BackgroundThreads));
    let log = open().unwrap();
    let mut shard1 = shard_log(&log, 1);
    for index in 0..60 {
        append_and_sync(&mut shard1, entries(1, index..index + 1, 5000)).await.unwrap();
        shard1.purge(log_id(1, index.saturating_sub(20))).await.unwrap();
    }
    log.close().await;
    let log = open().unwrap();
    assert_eq!(read_all_entries(&mut shard_log(&log, 1)).await, entries(1, 40..60, 5000));
    log.close().await;

    let oldest_segment_name =
        RealDisk.list(&dir).unwrap().into_iter().find(|name| name.ends_with(".log")).unwrap();
    assert_ne!(oldest_segment_name, "00000000000000000001.log");
    // Damage the segment's first frame (batch of records), which starts at byte 4096. That frame may be only
    // 4 KiB long, if it holds just a purge record, so the offset must be below 8192.
    RealDisk.open(&dir.join(&oldest_segment_name)).unwrap().write_at(5000, b"damage").unwrap();
    let error = open().err().unwrap().to_string();
    assert!(error.contains(&oldest_segment_name) && error.contains("byte 4096"), "{error}");
}

#[tokio::test]
async fn stale_frames_in_recycled_segment_are_ignored() {
    let (disk, log, mut shard1) = new_log(small_log_options(WriteMode::CallerThread));
    for index in 0..100 {
        append_and_sync(&mut shard1, entries(1, index..index + 1, 5000)).await.unwrap();
        shard1.purge(log_id(1, index)).await.unwrap();
    }
    let recycled_segment_path = segment_paths(&disk).into_iter().next_back().unwrap();
    assert!(
        frame_positions(&disk, &recycled_segment_path).len() > 1,
        "segment file should have been recycled"
    );
    let write_count_before = disk.write_count();
    drop(log);
    assert_eq!(disk.write_count(), write_count_before + 1, "closing should write only the shutdown marker");
    let log = open_log(&disk, WriteMode::CallerThread).unwrap();
    assert_eq!(read_all_entries(&mut shard_log(&log, 1)).await, []);
    assert_eq!(last_log_id(&mut shard_log(&log, 1)).await, Some(log_id(1, 99)));
}

#[tokio::test]
async fn idle_shards_do_not_pin_segments() {
    for (write_mode, cache_bytes) in [(WriteMode::BackgroundThreads, 1 << 20), (WriteMode::CallerThread, 0)] {
        let disk = SimDisk::new();
        let log =
            open_log_with_options(&disk, Options { cache_bytes, ..small_log_options(write_mode) }).unwrap();
        for shard_id in 2..12 {
            let mut idle_shard = shard_log(&log, shard_id);
            idle_shard.save_vote(&vote(u64::from(shard_id))).await.unwrap();
            append_and_sync(&mut idle_shard, entries(u64::from(shard_id), 5..8, 700)).await.unwrap();
        }
        let mut busy_shard = shard_log(&log, 1);
        for index in 0..400 {
            append_and_sync(&mut busy_shard, entries(1, index..index + 1, 3000)).await.unwrap();
            busy_shard.purge(log_id(1, index)).await.unwrap();
        }
        assert!(log.stats().segment_count <= 6, "{:?}", log.stats());
        assert!(log.stats().entries_relocated >= 30, "{:?}", log.stats());
        let mut idle_shard = shard_log(&log, 7);
        assert_eq!(read_all_entries(&mut idle_shard).await, entries(7, 5..8, 700));
        append_and_sync(&mut idle_shard, entries(7, 8..9, 700)).await.unwrap();
        disk.crash(9);
        drop(log);

        let log = open_log(&disk, write_mode).unwrap();
        for shard_id in 2..12_u16 {
            let mut idle_shard = shard_log(&log, shard_id);
            let end = if shard_id == 7 { 9 } else { 8 };
            assert_eq!(read_all_entries(&mut idle_shard).await, entries(u64::from(shard_id), 5..end, 700));
            assert_eq!(idle_shard.read_vote().await.unwrap(), Some(vote(u64::from(shard_id))));
        }
    }
}

#[tokio::test]
async fn large_idle_shard_does_not_pin_segments() {
    let disk = SimDisk::new();
    let log = open_log_with_options(
        &disk,
        Options { cache_bytes: 0, ..small_log_options(WriteMode::CallerThread) },
    )
    .unwrap();
    let mut idle_shard = shard_log(&log, 2);
    append_and_sync(&mut idle_shard, entries(2, 0..50, 1000)).await.unwrap();
    let mut busy_shard = shard_log(&log, 1);
    for index in 0..600 {
        append_and_sync(&mut busy_shard, entries(1, index..index + 1, 3000)).await.unwrap();
        busy_shard.purge(log_id(1, index)).await.unwrap();
    }
    assert!(log.stats().segment_count <= 8, "{:?}", log.stats());
    assert_eq!(read_all_entries(&mut idle_shard).await, entries(2, 0..50, 1000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_are_consistent_during_segment_recycling() {
    let (_, _log, mut shard1) =
        new_log(Options { cache_bytes: 0, ..small_log_options(WriteMode::BackgroundThreads) });
    append_and_sync(&mut shard1, entries(1, 0..10, 3000)).await.unwrap();
    let (mut reader, completed_read_count) = (shard1.clone(), Arc::new(AtomicU64::new(0)));
    let task_read_count = Arc::clone(&completed_read_count);
    let reader_task = tokio::spawn(async move {
        loop {
            let read_entries = reader.try_get_log_entries(..).await.unwrap();
            let Some(first) = read_entries.first() else { return };
            let first = first.log_id.index;
            assert_eq!(read_entries, entries(1, first..first + read_entries.len() as u64, 3000));
            task_read_count.fetch_add(1, Ordering::Relaxed);
        }
    });
    let mut index = 10;
    while index < 200 || (completed_read_count.load(Ordering::Relaxed) < 20 && !reader_task.is_finished()) {
        append_and_sync(&mut shard1, entries(1, index..index + 1, 3000)).await.unwrap();
        shard1.purge(log_id(1, index - 10)).await.unwrap();
        index += 1;
    }
    shard1.purge(log_id(1, index - 1)).await.unwrap();
    reader_task.await.unwrap();
}

#[tokio::test]
async fn new_segment_size_applies_to_next_segment() {
    let disk = SimDisk::new();
    let log = open_log(&disk, WriteMode::BackgroundThreads).unwrap();
    append_and_sync(&mut shard_log(&log, 1), entries(1, 0..3, 1000)).await.unwrap();
    log.close().await;

    let log = open_log_with_options(
        &disk,
        Options { segment_bytes: 4 * SEGMENT_BYTES, ..small_log_options(WriteMode::BackgroundThreads) },
    )
    .unwrap();
    append_and_sync(&mut shard_log(&log, 1), entries(1, 3..60, 4000)).await.unwrap();
    append_and_sync(&mut shard_log(&log, 1), entries(1, 60..61, 100_000)).await.unwrap();
    log.close().await;
    let log = open_log(&disk, WriteMode::BackgroundThreads).unwrap();
    assert_eq!(read_all_entries(&mut shard_log(&log, 1)).await.len(), 61);
}

#[tokio::test]
async fn open_removes_temp_files_and_keeps_unrelated_files() {
    let disk = SimDisk::new();
    drop(open_log(&disk, WriteMode::CallerThread).unwrap());
    for name in ["unfinished", "spare", "notes.txt"] {
        disk.create(&log_dir().join(name)).unwrap();
    }
    drop(open_log(&disk, WriteMode::CallerThread).unwrap());
    let names = disk.list(&log_dir()).unwrap();
    assert_eq!(names, ["00000000000000000001.log", "doubt", "made", "notes.txt"]);
}

const PURGED_TEXT: &[u8] = b"erika-mustermann";

/// Returns a log whose current, recycled and spare files hold purged entries of shard 1. Shard 2 has live ones.
async fn log_to_scrub(write_mode: WriteMode) -> (SimDisk, Log) {
    let options = Options { on_fatal: FatalErrors::default().hook(), ..small_log_options(write_mode) };
    let (disk, log, mut shard1) = new_log(options);
    for index in 0..30 {
        append_and_sync(&mut shard1, vec![entry(1, index, PURGED_TEXT.repeat(600))]).await.unwrap();
        shard1.purge(log_id(1, index)).await.unwrap();
    }
    append_and_sync(&mut shard_log(&log, 2), entries(1, 0..3, 700)).await.unwrap();
    (disk, log)
}

fn count_files_with_purged_text(disk: &SimDisk) -> usize {
    let has_text = |bytes: &Vec<u8>| bytes.windows(PURGED_TEXT.len()).any(|window| window == PURGED_TEXT);
    disk.file_paths().iter().map(|path| disk.contents(path)).filter(has_text).count()
}

#[tokio::test]
async fn scrub_removes_purged_entries_from_recycled_files() {
    let (disk, log) = log_to_scrub(WriteMode::BackgroundThreads).await;
    tokio::try_join!(log.scrub(), log.scrub()).unwrap();
    disk.crash(1);
    drop(log);
    assert_eq!(count_files_with_purged_text(&disk), 0);
}

#[tokio::test]
async fn scrub_leaves_a_nearly_full_disk_alone() {
    let (disk, log) = log_to_scrub(WriteMode::CallerThread).await;
    let files = disk.file_paths();
    disk.report_available_space(2 * u64::from(SEGMENT_BYTES));
    assert!(log.scrub().await.unwrap_err().to_string().contains("free some space"));
    assert_eq!(disk.file_paths(), files);
}

#[tokio::test(start_paused = true)]
async fn power_cut_during_scrub_keeps_live_entries() {
    for operation_count in 0..1_000 {
        let (disk, log) = log_to_scrub(WriteMode::CallerThread).await;
        assert!(count_files_with_purged_text(&disk) > 0);
        disk.cut_power_after(operation_count);
        let is_scrubbed = log.scrub().await.is_ok();
        disk.crash(operation_count);
        drop(log);
        let log = open_log(&disk, WriteMode::CallerThread).unwrap();
        assert_eq!(read_all_entries(&mut shard_log(&log, 2)).await, entries(1, 0..3, 700));
        if !is_scrubbed {
            log.scrub().await.unwrap();
        }
        assert_eq!(count_files_with_purged_text(&disk), 0, "power cut after {operation_count} operations");
        if is_scrubbed {
            return;
        }
    }
    panic!("the scrub never finished");
}
