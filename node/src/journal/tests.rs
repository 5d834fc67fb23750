//! Tests of the journal (a shard's event files) on a simulated disk.

use std::collections::BTreeSet;
use std::path::PathBuf;

use engine::{Event, EventPayload, LogTime, codec};
use futures_util::FutureExt;
use raft::disk::SimDisk;

use super::contents::Progress;
use super::handle::QUEUED_BYTES_MAX;
use super::ranges::{RangeSet, Sequences};
use super::repair::{Absence, FetchResponse, JournalRequest, lost_through};
use super::*;
use crate::fuzzing::random::SeededRng;

const SHARD: ShardId = ShardId(3);
/// Size of a segment, which fits about 50 events.
const SEGMENT_BYTES: u64 = 950;

/// Returns an event whose time is its sequence number in seconds.
fn event(sequence: u64) -> Event {
    let payload = EventPayload::Erasure(format!("b-{sequence}").parse().unwrap());
    Event { sequence, occurred_at: LogTime(sequence * 1_000), payload }
}

fn block_of(events: impl IntoIterator<Item = Event>) -> EventBlock {
    let mut blocks = Vec::new();
    events.into_iter().for_each(|event| EventBlock::append(&mut blocks, &event));
    blocks.remove(0)
}

fn try_open(disk: &SimDisk) -> io::Result<Store> {
    Store::open(disk.process_handle(), Path::new("/data"), SHARD, SEGMENT_BYTES)
}

fn open(disk: &SimDisk) -> Store {
    try_open(disk).unwrap()
}

/// Queues `sequences` as one block, as if the replica had applied them.
fn apply(store: &Store, sequences: Sequences) {
    let mut contents = store.contents();
    contents.progress.applied = contents.progress.applied.max(*sequences.end());
    contents.enqueue(block_of(sequences.map(event)));
}

/// Returns a journal with the events 1 to `last`, in frames of ten.
fn filled(disk: &SimDisk, last: u64) -> Store {
    let store = open(disk);
    for first in (1..=last).step_by(10) {
        apply(&store, first..=first + 9);
        store.flush().unwrap();
    }
    store
}

/// Returns which of `sequences` are readable, and checks their content.
fn readable(store: &Store, sequences: Sequences) -> Vec<u64> {
    let is_readable = |&sequence: &u64| {
        let Ok(blocks) = store.read(&(sequence..=sequence), 1) else { return false };
        assert_eq!(blocks[0].events_after(sequence - 1).next().unwrap().unwrap(), event(sequence));
        true
    };
    sequences.filter(is_readable).collect()
}

#[track_caller]
fn assert_holds(store: &Store, sequences: Sequences) {
    assert_eq!(readable(store, sequences.clone()), sequences.collect::<Vec<_>>());
}

fn files_ending(disk: &SimDisk, suffix: &str) -> Vec<PathBuf> {
    disk.files().into_iter().filter(|path| path.to_str().unwrap().ends_with(suffix)).collect()
}

#[test]
fn replay_may_skip_events_only_up_to_the_first_gap() {
    let store = filled(&SimDisk::new(), 200);
    apply(&store, 211..=220);
    let held_through = |cursor| store.contents().held_through(cursor);
    assert_eq!([0, 199, 200, 205, 210, 300].map(held_through), [200, 200, 200, 205, 220, 300]);
    store.drop_through(120).unwrap();
    assert_eq!(held_through(0), 200, "dropped events are not needed either");
}

#[test]
fn range_set_matches_a_set_of_numbers() {
    for seed in 0..200 {
        let (mut rng, mut ranges, mut model) = (SeededRng(seed), RangeSet::default(), BTreeSet::new());
        for _ in 0..20 {
            let first = rng.next() % 40;
            let range = first..=first + rng.next() % 8;
            let gaps: Vec<u64> = ranges.gaps(range.clone()).flatten().collect();
            assert!(range.clone().filter(|number| !model.contains(number)).eq(gaps), "seed {seed}");
            let first_in = ranges.first_in(&range).map(|range| *range.start());
            assert_eq!(first_in, model.range(range.clone()).next().copied(), "seed {seed}");
            if rng.below(3) == 0 {
                ranges.remove(&range);
                model.retain(|number| !range.contains(number));
            } else {
                ranges.insert(range.clone());
                model.extend(range);
            }
        }
    }
}

#[test]
fn stored_and_sent_bytes_are_stable() {
    let payload = EventPayload::Erasure("ann".parse().unwrap());
    let block = block_of([Event { sequence: 5, occurred_at: LogTime(9), payload }]);
    let disk = SimDisk::new();
    restore(disk.process_handle(), Path::new("/data"), SHARD, 4, [Ok(block.clone())]).unwrap();
    disk.crash(0);
    assert_eq!(open(&disk).contents().floor, 4);
    let path = Path::new("/data/journal/3/00000000000000000005-00000000000000000005-9.events");
    assert_eq!(disk.files(), [Path::new("/data/journal/3/00000000000000000004.floor"), path]);
    let hex: String = disk.contents(path).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(
        hex,
        concat!(
            "464c4153484a4e4c0100000005000000000000000900000000000000",
            "010000000c0000001370265e44b2611b080000000105090703616e6e"
        )
    );

    assert_eq!(codec::encode(&JournalRequest::Fetch(5..=7)), [1, 0, 5, 7]);
    assert_eq!(codec::encode(&JournalRequest::Gaps), [1, 1]);
    let expected = [&[1, 1, 5, 1, 9, 12], block.bytes.as_slice(), &[7, 4]].concat();
    assert_eq!(codec::encode(&FetchResponse { blocks: vec![block], applied: 7, floor: 4 }), expected);
}

#[test]
fn replay_stores_only_events_that_are_not_held() {
    let disk = SimDisk::new();
    let store = filled(&disk, 100);
    store.drop_through(50).unwrap();
    let floor = store.contents().floor;
    let bytes = store.contents().stats().bytes;
    assert!((1..=50).contains(&floor));
    let store = open(&disk);
    apply(&store, 1..=101);
    let queued: Vec<_> =
        store.contents().queue().iter().map(|block| (block.first_sequence, block.count)).collect();
    assert_eq!((queued, store.contents().stats().bytes), (vec![(101, 1)], bytes));
    assert_holds(&store, floor + 1..=101);
    assert_eq!(store.read(&(1..=5), 1), Err(ReadError::Missed { resume_after: floor }));
}

#[test]
fn gap_is_unavailable_until_it_is_filled_or_lost() {
    let store = filled(&SimDisk::new(), 10);
    apply(&store, 31..=40);
    assert_eq!(store.read(&(5..=40), usize::MAX).unwrap().last().unwrap().last_sequence(), 10);
    assert_eq!(store.read(&(11..=40), 1), Err(ReadError::Unavailable));
    assert_eq!(store.contents().stats().missing_events, 20);
    store.contents().lost.insert(11..=15);
    assert_eq!(store.read(&(11..=40), 1), Err(ReadError::Missed { resume_after: 15 }));
    // The shard had no consumer up to event 20.
    store.contents().progress.oldest_cursor = 20;
    assert_eq!(store.read(&(11..=40), 1), Err(ReadError::Missed { resume_after: 20 }));
    apply(&store, 11..=30);
    store.flush().unwrap();
    assert_holds(&store, 1..=40);
    assert_eq!(store.contents().stats().missing_events, 0);
}

#[test]
fn events_are_lost_only_if_dropped_or_absent_everywhere() {
    let lacks = |applied, floor| Absence::Lacks { applied, floor };
    assert_eq!(lost_through(&[]), u64::MAX, "a single node");
    assert_eq!(lost_through(&[lacks(90, 0), lacks(70, 0)]), 70);
    assert_eq!(lost_through(&[lacks(90, 0), Absence::Unreachable]), 0);
    assert_eq!(lost_through(&[lacks(90, 20), Absence::Unreachable]), 20);
    assert_eq!(lost_through(&[lacks(90, 20), Absence::Failed]), 0);
}

/// Appends, seals, salvages and drops until an operation fails. Returns the last event that a flush
/// confirmed.
fn run_until_failure(disk: &SimDisk) -> u64 {
    let Ok(store) = try_open(disk) else { return 0 };
    for first in (1..=150).step_by(15) {
        apply(&store, first..=first + 14);
        if store.flush().is_err() {
            return first - 1;
        }
        let result = match first {
            61 => store.drop_through(50),
            91 => {
                // Damage only the file header, so that no event is lost.
                disk.flip_bit(&files_ending(disk, ".events")[0], 0, 0);
                store.scrub_after(0);
                Ok(())
            }
            121 => store.drop_through(100),
            _ => Ok(()),
        };
        if result.is_err() {
            return first + 14;
        }
    }
    150
}

#[test]
fn power_loss_at_any_step_keeps_synced_events() {
    for operations in 0.. {
        let mut is_finished = false;
        for seed in 0..12 {
            let disk = SimDisk::new();
            disk.cut_power_after(operations);
            let synced = run_until_failure(&disk);
            is_finished = !disk.is_powered_off();
            disk.crash(seed);
            // Lose power during recovery too.
            disk.cut_power_after(seed / 2);
            drop(try_open(&disk));
            disk.crash(seed + 100);
            let store = open(&disk);
            let floor = store.contents().floor;
            assert!(floor <= 100, "{operations} operations, seed {seed}");
            let expected: Vec<u64> = (floor + 1..=synced).collect();
            assert_eq!(
                readable(&store, floor + 1..=synced),
                expected,
                "{operations} operations, seed {seed}"
            );
            apply(&store, 1..=160);
            store.flush().unwrap();
            disk.crash(seed);
            assert_holds(&open(&disk), floor + 1..=160);
        }
        if is_finished {
            assert!(operations > 50, "{operations}");
            break;
        }
    }
}

#[test]
fn failed_sync_loses_nothing() {
    for (syncs, is_killed) in (0..20).flat_map(|syncs| [(syncs, false), (syncs, true)]) {
        let disk = SimDisk::new();
        let mut store = open(&disk);
        disk.fail_sync_after(syncs);
        for first in (1..=200).step_by(10) {
            apply(&store, first..=first + 9);
            if store.flush().is_err() {
                assert!(store.contents().stats().is_write_failing);
                assert_holds(&store, 1..=first + 9);
                if is_killed {
                    disk.kill();
                    store = open(&disk);
                    apply(&store, first..=first + 9);
                }
                store.flush().unwrap();
            }
        }
        assert_eq!(disk.failed_syncs(), 1);
        assert!(!store.contents().stats().is_write_failing);
        disk.crash(syncs);
        assert_holds(&open(&disk), 1..=200);
    }
}

#[test]
fn full_disk_keeps_events_queued_and_allows_dropping() {
    let disk = SimDisk::new();
    let store = filled(&disk, 90);
    let file_count = disk.files().len();
    disk.set_capacity(Some(usize::try_from(store.contents().stats().bytes).unwrap()));
    apply(&store, 91..=100);
    for _ in 0..3 {
        assert_eq!(store.flush().unwrap_err().kind(), io::ErrorKind::StorageFull);
    }
    assert_eq!(disk.files().len(), file_count);
    assert_holds(&store, 1..=100);
    store.drop_through(50).unwrap();
    store.flush().unwrap();
    disk.crash(1);
    assert_holds(&open(&disk), 51..=100);
}

#[tokio::test(start_paused = true)]
async fn apply_waits_while_the_queue_is_over_its_limit() {
    let disk = SimDisk::new();
    let journal = Journal::new(open(&disk), 1);
    let mut block = block_of([event(1)]);
    block.bytes.reserve(QUEUED_BYTES_MAX);
    journal.store.contents().enqueue(block);
    disk.set_capacity(Some(0));
    assert!(tokio::time::timeout(Duration::from_secs(5), journal.wait_for_room()).await.is_err());
    disk.set_capacity(None);
    journal.wait_for_room().await;
    assert!(journal.wait_for_room().now_or_never().is_some());
    disk.crash(0);
    assert_holds(&open(&disk), 1..=1);
}

#[test]
fn damaged_frame_loses_only_its_own_events() {
    for suffix in [".events", ".open"] {
        let disk = SimDisk::new();
        drop(filled(&disk, 60));
        disk.flip_bit(&files_ending(&disk, suffix)[0], 50, 2);
        let store = open(&disk);
        store.contents().progress.applied = 60;
        assert!(store.scrub_after(0).is_some());
        assert_eq!(store.contents().stats().missing_events, 10, "{suffix}");
        store.flush().unwrap();
        assert_eq!(files_ending(&disk, ".damaged"), Vec::<PathBuf>::new());
        disk.crash(0);
        assert_eq!(readable(&open(&disk), 1..=60).len(), 50, "{suffix}");
    }
}

#[test]
fn mutated_segment_never_yields_a_wrong_event() {
    for seed in 0..1_500 {
        let (mut rng, disk) = (SeededRng(seed), SimDisk::new());
        drop(filled(&disk, 60));
        let path = disk.files().swap_remove(rng.below(disk.files().len()));
        let offset = rng.below(disk.contents(&path).len());
        match rng.below(8) {
            0 => disk.remove(&path).unwrap(),
            1 | 2 => disk.truncate(&path, offset),
            3 | 4 => disk.open(&path).unwrap().write_at(offset as u64, &rng.bytes(100)).unwrap(),
            _ => disk.flip_bit(&path, offset, rng.next().to_le_bytes()[0]),
        }
        let store = open(&disk);
        store.contents().progress.applied = 60;
        let readable_count = readable(&store, 1..=60).len() as u64;
        assert_eq!(store.contents().stats().missing_events, 60 - readable_count, "seed {seed}");
        apply(&store, 1..=60);
        store.flush().unwrap();
        disk.crash(seed);
        assert_holds(&open(&disk), 1..=60);
    }
}

#[test]
fn segment_spans_at_most_an_hour() {
    let store = filled(&SimDisk::new(), 10);
    store.contents().enqueue(block_of([Event { occurred_at: LogTime(3_700_000), ..event(11) }]));
    store.flush().unwrap();
    assert_eq!(store.contents().segments().map(|segment| segment.last).collect::<Vec<_>>(), [10, 11]);
}

#[test]
fn retention_prefers_acknowledged_segments() {
    // Both journals have five segments of 30 events. Only the second has acknowledged events.
    let journals = [0, 130].map(|acknowledged| {
        let store = open(&SimDisk::new());
        for first in (101..=250).step_by(30) {
            apply(&store, first..=first + 29);
        }
        store.flush().unwrap();
        store.contents().progress =
            Progress { applied: 250, oldest_cursor: 100, acknowledged: 100 + acknowledged };
        Journal::new(store, 2)
    });
    let segment_bytes = journals[0].store.contents().stats().bytes / 5;
    let plan = |max_age_secs, segments_max: u64, shortage_segments: u64| {
        let retention =
            Retention { max_age: Duration::from_secs(max_age_secs), max_bytes: segments_max * segment_bytes };
        let plan = retention::plan(&journals, retention, LogTime(300_000), shortage_segments * segment_bytes);
        plan.drop_through.into_iter().collect::<Vec<_>>()
    };
    assert_eq!(plan(999, 10, 0), []);
    assert_eq!(plan(140, 10, 0), [(1, 160)], "by age");
    assert_eq!(plan(0, 10, 0), [(1, 220)], "age drops no unacknowledged event");
    assert_eq!(plan(999, 7, 0), [(1, 190)], "by size");
    assert_eq!(plan(999, 4, 0), [(0, 160), (1, 220)], "then the oldest unacknowledged segments");
    assert_eq!(plan(999, 10, 1), [(1, 130)], "by free space");
    assert_eq!(plan(999, 10, 9), [(1, 190)], "a shortage keeps the newest and unacknowledged segments");
    let stats = journals[1].store.contents().stats();
    assert_eq!(stats.unacknowledged_bytes, segment_bytes * 20 / 30);
}
