//! Tests of the Raft log store on a disk that returns no errors.

use futures_util::TryStreamExt;
use openraft::storage::{RaftLogReader, RaftLogStorage};
use raft::disk::SimDisk;
use raft::log::{Options, WriteMode};

use crate::log_store::support::*;

#[tokio::test]
async fn state_survives_reopen() {
    let (disk, log, mut shard1) = new_log(small_log_options(WriteMode::BackgroundThreads));
    shard1.save_vote(&vote(3)).await.unwrap();
    append_and_sync(&mut shard1, entries(3, 0..10, 100)).await.unwrap();
    shard1.truncate_after(Some(log_id(3, 7))).await.unwrap();
    append_and_sync(&mut shard1, entries(4, 8..9, 100)).await.unwrap();
    shard1.purge(log_id(3, 1)).await.unwrap();
    shard1.save_committed(Some(log_id(3, 5))).await.unwrap();
    let entries_before_reopen = read_all_entries(&mut shard1).await;
    log.close().await;

    let log = open_log(&disk, WriteMode::BackgroundThreads).unwrap();
    let mut shard1 = shard_log(&log, 1);
    assert_eq!(read_all_entries(&mut shard1).await, entries_before_reopen);
    assert_eq!(
        entries_before_reopen.iter().map(|entry| entry.log_id.index).collect::<Vec<_>>(),
        [2, 3, 4, 5, 6, 7, 8]
    );
    assert_eq!(shard1.read_vote().await.unwrap(), Some(vote(3)));
    assert_eq!(shard1.read_committed().await.unwrap(), Some(log_id(3, 5)));
    assert_eq!(
        (last_purged_log_id(&mut shard1).await, last_log_id(&mut shard1).await),
        (Some(log_id(3, 1)), Some(log_id(4, 8)))
    );
    assert_eq!(
        shard1.get_key_log_ids(log_id(3, 2)..=log_id(4, 8)).await.unwrap(),
        [log_id(3, 7), log_id(4, 8)]
    );
}

#[tokio::test]
async fn entries_are_readable_before_sync_and_acknowledged_after() {
    let (disk, _log, mut shard1) = new_log(small_log_options(WriteMode::BackgroundThreads));
    append_and_sync(&mut shard1, entries(1, 0..1, 10)).await.unwrap();

    let stall = stall_syncs(&disk);
    let mut sync_receiver = start_append(&mut shard1, entries(1, 1..3, 10)).await.unwrap();
    assert_eq!(last_log_id(&mut shard1).await, Some(log_id(1, 2)));
    assert_eq!(read_all_entries(&mut shard1).await.len(), 3);
    assert!(sync_receiver.try_recv().is_err(), "append must not be acknowledged before the sync returns");
    drop(stall);
    sync_receiver.await.unwrap().unwrap();
}

#[tokio::test]
async fn appends_during_sync_share_next_frame() {
    let disk = SimDisk::new();
    let log = open_log(&disk, WriteMode::BackgroundThreads).unwrap();
    append_and_sync(&mut shard_log(&log, 0), entries(1, 0..1, 10)).await.unwrap();

    let stall = stall_syncs(&disk);
    let mut pending_appends = Vec::new();
    for shard_number in 0..20 {
        let first_index = u64::from(shard_number == 0);
        pending_appends.push(
            start_append(&mut shard_log(&log, shard_number), entries(1, first_index..first_index + 2, 10))
                .await
                .unwrap(),
        );
    }
    let counts_before = (disk.write_count(), log.stats().frames_written);
    drop(stall);
    for sync_receiver in pending_appends {
        sync_receiver.await.unwrap().unwrap();
    }
    let frame_count = log.stats().frames_written - counts_before.1;
    assert!(frame_count <= 2, "20 concurrent appends should need at most 2 frames, got {frame_count}");
    log.close().await;
}

#[tokio::test]
async fn frame_costs_one_write_and_one_sync() {
    let (disk, log, mut shard1) = new_log(small_log_options(WriteMode::CallerThread));
    append_and_sync(&mut shard1, entries(1, 0..1, 10)).await.unwrap();
    let (writes_before, syncs_before, frames_before) =
        (disk.write_count(), disk.sync_count(), log.stats().frames_written);
    for index in 1..6 {
        append_and_sync(&mut shard1, entries(1, index..index + 1, 10)).await.unwrap();
    }
    assert_eq!(
        (
            disk.write_count() - writes_before,
            disk.sync_count() - syncs_before,
            log.stats().frames_written - frames_before
        ),
        (5, 5, 5)
    );
}

#[tokio::test]
async fn commit_index_is_written_with_next_record() {
    let (disk, _log, mut shard1) = new_log(small_log_options(WriteMode::CallerThread));
    append_and_sync(&mut shard1, entries(1, 0..5, 10)).await.unwrap();
    let writes_before = disk.write_count();
    shard1.save_committed(Some(log_id(1, 3))).await.unwrap();
    assert_eq!(disk.write_count(), writes_before);
    append_and_sync(&mut shard1, entries(1, 5..6, 10)).await.unwrap();
    disk.crash(1);

    let log = open_log(&disk, WriteMode::CallerThread).unwrap();
    assert_eq!(shard_log(&log, 1).read_committed().await.unwrap(), Some(log_id(1, 3)));
}

#[tokio::test]
async fn entries_appended_during_truncation_replace_truncated_entries() {
    let (disk, _log, mut shard1) =
        new_log(Options { cache_bytes: 0, ..small_log_options(WriteMode::BackgroundThreads) });
    append_and_sync(&mut shard1, entries(1, 0..1, 100)).await.unwrap();
    let stall = stall_syncs(&disk);
    let first_append = start_append(&mut shard1, entries(1, 1..4, 100)).await.unwrap();
    let mut truncator = shard1.clone();
    let mut truncation = Box::pin(truncator.truncate_after(Some(log_id(1, 0))));
    assert!(futures_util::poll!(&mut truncation).is_pending(), "truncation must wait for the sync");
    let second_append = start_append(&mut shard1, entries(2, 1..4, 100)).await.unwrap();
    drop(stall);
    truncation.await.unwrap();
    first_append.await.unwrap().unwrap();
    assert_eq!(shard1.try_get_log_entries(1..).await.unwrap(), entries(2, 1..4, 100));
    second_append.await.unwrap().unwrap();
    // Append once more, so that the earlier entries are evicted from the cache and must be read from disk.
    append_and_sync(&mut shard1, entries(2, 4..5, 100)).await.unwrap();
    assert_eq!(shard1.try_get_log_entries(1..).await.unwrap(), entries(2, 1..5, 100));
}

/// The disk crashes right after `truncate_after` returns, and the truncation must already be durable.
/// Otherwise a snapshot that replaces the truncated entries could reach the disk first, and those entries
/// would reappear beside it after a crash.
#[tokio::test]
async fn truncation_survives_crash() {
    let (disk, log, mut shard1) = new_log(small_log_options(WriteMode::BackgroundThreads));
    append_and_sync(&mut shard1, entries(1, 0..4, 100)).await.unwrap();
    shard1.truncate_after(Some(log_id(1, 1))).await.unwrap();
    disk.crash(1);
    drop(log);
    let log = open_log(&disk, WriteMode::BackgroundThreads).unwrap();
    assert_eq!(last_log_id(&mut shard_log(&log, 1)).await, Some(log_id(1, 1)));
}

#[tokio::test]
async fn shards_are_isolated() {
    let disk = SimDisk::new();
    let log = open_log(&disk, WriteMode::BackgroundThreads).unwrap();
    let tasks = (0..50_u16).map(|shard_number| {
        let mut shard = shard_log(&log, shard_number);
        tokio::spawn(async move {
            for index in 0..20 {
                append_and_sync(&mut shard, entries(u64::from(shard_number), index..index + 1, 300))
                    .await
                    .unwrap();
            }
        })
    });
    for task in tasks.collect::<Vec<_>>() {
        task.await.unwrap();
    }
    log.close().await;

    let log = open_log(&disk, WriteMode::BackgroundThreads).unwrap();
    for shard_number in 0..50 {
        assert_eq!(
            read_all_entries(&mut shard_log(&log, shard_number)).await,
            entries(u64::from(shard_number), 0..20, 300),
            "shard {shard_number}"
        );
    }
}

#[tokio::test]
async fn evicted_entries_are_read_from_segments() {
    let disk = SimDisk::new();
    let log = open_log_with_options(
        &disk,
        Options { cache_bytes: 20_000, ..small_log_options(WriteMode::BackgroundThreads) },
    )
    .unwrap();
    let (mut shard1, mut shard2) = (shard_log(&log, 1), shard_log(&log, 2));
    for index in 0..200 {
        append_and_sync(&mut shard1, entries(1, index..index + 1, 1000)).await.unwrap();
        append_and_sync(&mut shard2, entries(2, index..index + 1, 100)).await.unwrap();
    }
    // Wait, because the log's writer evicts cached entries only after it has acknowledged the append.
    wait_until("the cache is within its limit", || log.stats().cached_bytes <= 20_000).await;
    assert_eq!(read_all_entries(&mut shard1).await, entries(1, 0..200, 1000));
    assert_eq!(read_all_entries(&mut shard2).await, entries(2, 0..200, 100));
    assert_eq!(shard1.try_get_log_entries(17..=18).await.unwrap(), entries(1, 17..19, 1000));
    assert!(log.stats().entries_reread >= 200);
}

#[tokio::test]
async fn limited_read_stops_at_4_mib_but_returns_at_least_one_entry() {
    let large_segment_options = Options {
        segment_bytes: 16 << 20,
        cache_bytes: 6 << 20,
        ..small_log_options(WriteMode::CallerThread)
    };
    let (_, _log, mut shard1) = new_log(large_segment_options);
    for index in 0..8 {
        append_and_sync(&mut shard1, entries(1, index..index + 1, 1 << 20)).await.unwrap();
    }
    append_and_sync(&mut shard1, entries(1, 8..9, 5 << 20)).await.unwrap();
    for (from, expected_count) in [(0, 3), (5, 3), (8, 1)] {
        let entries_read = shard1.limited_get_log_entries(from, 9).await.unwrap();
        assert_eq!(entries_read.len(), expected_count, "from {from}");
        assert_eq!(entries_read[0].log_id.index, from);
    }
    let streamed: Vec<_> = shard1.entries_stream(2..).await.try_collect().await.unwrap();
    assert_eq!(streamed.len(), 7);
    assert_eq!(streamed, shard1.try_get_log_entries(2..9).await.unwrap());
}

#[tokio::test]
async fn multi_frame_append_is_acknowledged_after_last_frame() {
    let (disk, _log, mut shard1) = new_log(small_log_options(WriteMode::BackgroundThreads));
    append_and_sync(&mut shard1, entries(1, 0..400, 1000)).await.unwrap();
    disk.crash(7);

    let log = open_log(&disk, WriteMode::BackgroundThreads).unwrap();
    assert_eq!(read_all_entries(&mut shard_log(&log, 1)).await, entries(1, 0..400, 1000));
}

#[tokio::test]
async fn out_of_sequence_or_oversized_append_is_rejected() {
    let (_, _log, mut shard1) = new_log(small_log_options(WriteMode::BackgroundThreads));
    append_and_sync(&mut shard1, entries(1, 0..3, 10)).await.unwrap();
    for invalid_entries in
        [entries(1, 4..6, 10), entries(1, 2..4, 10), entries(1, 3..4, SEGMENT_BYTES as usize)]
    {
        let error = start_append(&mut shard1, invalid_entries).await.unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::InvalidInput, "{error}");
    }
    append_and_sync(&mut shard1, entries(1, 3..4, 10)).await.unwrap();
    assert_eq!(read_all_entries(&mut shard1).await, entries(1, 0..4, 10));
}

#[tokio::test]
async fn full_queue_applies_backpressure() {
    let disk = SimDisk::new();
    let log = open_log_with_options(
        &disk,
        Options { queue_bytes: 10_000, ..small_log_options(WriteMode::BackgroundThreads) },
    )
    .unwrap();
    append_and_sync(&mut shard_log(&log, 0), entries(1, 0..1, 10)).await.unwrap();
    let stall = stall_syncs(&disk);
    let tasks: Vec<_> = (1..30_u16)
        .map(|shard_number| {
            let mut shard = shard_log(&log, shard_number);
            tokio::spawn(async move { append_and_sync(&mut shard, entries(1, 0..1, 1000)).await })
        })
        .collect();
    wait_until("the queue fills while syncs are stalled", || log.stats().queued_bytes >= 9000).await;
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert!(log.stats().queued_bytes <= 10_000);
    let accepted = futures_util::future::join_all((1..30).map(|shard_number| {
        let mut shard = shard_log(&log, shard_number);
        async move { last_log_id(&mut shard).await.is_some() }
    }));
    assert_eq!(accepted.await.into_iter().filter(|accepted| *accepted).count(), 9);
    drop(stall);
    for task in tasks {
        task.await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn closed_log_rejects_writes() {
    let (_, log, mut shard1) = new_log(small_log_options(WriteMode::BackgroundThreads));
    append_and_sync(&mut shard1, entries(1, 0..1, 10)).await.unwrap();
    log.close().await;
    assert!(start_append(&mut shard1, entries(1, 1..2, 10)).await.is_err());
    assert!(shard1.save_vote(&vote(1)).await.is_err());
}
