//! Tests of the journal on a simulated disk.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use engine::{Event, EventBlock, EventPayload, UnixMillis};
use futures_util::FutureExt;
use raft::disk::{Disk, SimDisk};

use super::handle::QUEUED_BYTES_MAX;
use super::index::EventWatermarks;
use super::sequence_ranges::{RangeSet, SequenceRange};
use super::store::JournalStore;
use super::*;
use crate::base::config::JournalRetention;
use crate::base::random::SeededRng;

const SHARD: ShardId = ShardId(3);
/// Size of a segment file. About 50 of these tests' events fit in one.
const SEGMENT_BYTES: u64 = 950;

/// Returns an event whose time is its sequence number in seconds.
fn event(sequence: u64) -> Event {
    let payload = EventPayload::Erasure(format!("b-{sequence}").parse().unwrap());
    Event {
        sequence,
        restore_id: engine::OmittedIfDefault(0),
        occurred_at: UnixMillis(sequence * 1_000),
        payload,
    }
}

fn block_of(events: impl IntoIterator<Item = Event>) -> EventBlock {
    let mut blocks = Vec::new();
    events.into_iter().for_each(|event| EventBlock::append(&mut blocks, &event));
    blocks.remove(0)
}

fn try_open_store(disk: &SimDisk) -> io::Result<JournalStore> {
    JournalStore::open(disk.process_handle(), Path::new("/data"), SHARD, SEGMENT_BYTES)
}

fn open_store(disk: &SimDisk) -> JournalStore {
    try_open_store(disk).unwrap()
}

/// Queues the events in `sequences` for writing as one block, as if the shard had just produced them.
fn enqueue_applied(store: &JournalStore, sequences: SequenceRange) {
    let mut index = store.index();
    index.watermarks.last_applied = index.watermarks.last_applied.max(*sequences.end());
    index.enqueue(block_of(sequences.map(event)));
}

/// Returns a journal with the events 1 to `last`, written ten at a time.
fn store_with_events(disk: &SimDisk, last: u64) -> JournalStore {
    let store = open_store(disk);
    for first in (1..=last).step_by(10) {
        enqueue_applied(&store, first..=first + 9);
        store.flush().unwrap();
    }
    store
}

/// Returns which of `sequences` are readable, and checks their content.
fn readable_sequences(store: &JournalStore, sequences: SequenceRange) -> Vec<u64> {
    let is_readable = |&sequence: &u64| {
        let Ok(blocks) = store.read(&(sequence..=sequence), 1) else { return false };
        assert_eq!(blocks[0].events_after(sequence - 1).next().unwrap().unwrap(), event(sequence));
        true
    };
    sequences.filter(is_readable).collect()
}

#[track_caller]
fn assert_all_readable(store: &JournalStore, sequences: SequenceRange) {
    assert_eq!(readable_sequences(store, sequences.clone()), sequences.collect::<Vec<_>>());
}

fn files_with_suffix(disk: &SimDisk, suffix: &str) -> Vec<PathBuf> {
    disk.file_paths().into_iter().filter(|path| path.to_str().unwrap().ends_with(suffix)).collect()
}

#[test]
fn stored_through_stops_at_the_first_gap() {
    let store = store_with_events(&SimDisk::new(), 200);
    enqueue_applied(&store, 211..=220);
    let stored_through = |cursor| store.index().stored_through(cursor);
    assert_eq!([0, 199, 200, 205, 210, 300].map(stored_through), [200, 200, 200, 205, 220, 300]);
    store.drop_through(120).unwrap();
    assert_eq!(stored_through(0), 200, "dropped events are not needed either");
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
            let first_overlap_start = ranges.first_overlap(&range).map(|range| *range.start());
            assert_eq!(first_overlap_start, model.range(range.clone()).next().copied(), "seed {seed}");
            if rng.next_below(3) == 0 {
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
fn journal_file_and_rpc_encodings_are_stable() {
    let payload = EventPayload::Erasure("ann".parse().unwrap());
    let block = block_of([Event {
        sequence: 5,
        restore_id: engine::OmittedIfDefault(0),
        occurred_at: UnixMillis(9),
        payload,
    }]);
    let disk = SimDisk::new();
    let store = open_store(&disk);
    store.set_initial_floor(4).unwrap();
    store.index().enqueue(block);
    store.flush().unwrap();
    disk.crash(0);
    assert_eq!(open_store(&disk).index().retention_floor, 4);
    let path = Path::new("/data/journal/3/00000000000000000005-00000000000000000005-9.events");
    assert_eq!(disk.file_paths(), [Path::new("/data/journal/3/00000000000000000004.floor"), path]);
    let hex: String = disk.contents(path).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(
        hex,
        concat!(
            "464c4153484a4e4c0100000005000000000000000900000000000000",
            "010000000c0000001370265e44b2611b080000000105090703616e6e"
        )
    );
}

#[test]
fn reapplying_events_queues_only_those_not_stored() {
    let disk = SimDisk::new();
    let store = store_with_events(&disk, 100);
    store.drop_through(50).unwrap();
    let floor = store.index().retention_floor;
    let bytes = store.index().stats().bytes;
    assert!((1..=50).contains(&floor));
    let store = open_store(&disk);
    enqueue_applied(&store, 1..=101);
    let queued: Vec<_> =
        store.index().queued_blocks().iter().map(|block| (block.first_sequence, block.event_count)).collect();
    assert_eq!((queued, store.index().stats().bytes), (vec![(101, 1)], bytes));
    assert_all_readable(&store, floor + 1..=101);
    assert_eq!(store.read(&(1..=5), 1), Err(JournalReadError::Missed { resume_after: floor }));
}

#[test]
fn missing_events_are_unavailable_until_stored_or_declared_lost() {
    let store = store_with_events(&SimDisk::new(), 10);
    enqueue_applied(&store, 31..=40);
    assert_eq!(store.read(&(5..=40), usize::MAX).unwrap().last().unwrap().last_sequence(), 10);
    assert_eq!(store.read(&(11..=40), 1), Err(JournalReadError::Unavailable));
    assert_eq!(store.index().stats().missing_events, 20);
    store.index().lost_events.insert(11..=15);
    assert_eq!(store.read(&(11..=40), 1), Err(JournalReadError::Missed { resume_after: 15 }));
    // Simulate a shard that had no event consumer until event 20, and so stored no events until then. Readers
    // must then skip those events.
    store.index().watermarks.journal_start_cursor = 20;
    assert_eq!(store.read(&(11..=40), 1), Err(JournalReadError::Missed { resume_after: 20 }));
    enqueue_applied(&store, 11..=30);
    store.flush().unwrap();
    assert_all_readable(&store, 1..=40);
    assert_eq!(store.index().stats().missing_events, 0);
}

/// Appends events, repairs a damaged segment and deletes old segments, until a disk operation fails. Returns
/// the sequence number of the last event that was flushed successfully.
fn run_until_failure(disk: &SimDisk) -> u64 {
    let Ok(store) = try_open_store(disk) else { return 0 };
    for first in (1..=150).step_by(15) {
        enqueue_applied(&store, first..=first + 14);
        if store.flush().is_err() {
            return first - 1;
        }
        let result = match first {
            61 => store.drop_through(50),
            91 => {
                // Damage only the file header, so that no event is lost.
                disk.flip_bit(&files_with_suffix(disk, ".events")[0], 0, 0);
                store.verify_segment_after(0);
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
    for operation_count in 0.. {
        let mut is_finished = false;
        for seed in 0..12 {
            let disk = SimDisk::new();
            disk.cut_power_after(operation_count);
            let last_synced_sequence = run_until_failure(&disk);
            is_finished = !disk.is_powered_off();
            disk.crash(seed);
            // Lose power during recovery too.
            disk.cut_power_after(seed / 2);
            drop(try_open_store(&disk));
            disk.crash(seed + 100);
            let store = open_store(&disk);
            let floor = store.index().retention_floor;
            assert!(floor <= 100, "{operation_count} operations, seed {seed}");
            let expected: Vec<u64> = (floor + 1..=last_synced_sequence).collect();
            assert_eq!(
                readable_sequences(&store, floor + 1..=last_synced_sequence),
                expected,
                "{operation_count} operations, seed {seed}"
            );
            enqueue_applied(&store, 1..=160);
            store.flush().unwrap();
            disk.crash(seed);
            assert_all_readable(&open_store(&disk), floor + 1..=160);
        }
        if is_finished {
            assert!(operation_count > 50, "{operation_count}");
            break;
        }
    }
}

#[test]
fn failed_sync_loses_nothing() {
    for (sync_count, is_killed) in (0..20).flat_map(|syncs| [(syncs, false), (syncs, true)]) {
        let disk = SimDisk::new();
        let mut store = open_store(&disk);
        disk.fail_sync_after(sync_count);
        for first in (1..=200).step_by(10) {
            enqueue_applied(&store, first..=first + 9);
            if store.flush().is_err() {
                assert!(store.index().stats().is_write_failing);
                assert_all_readable(&store, 1..=first + 9);
                if is_killed {
                    disk.kill();
                    store = open_store(&disk);
                    enqueue_applied(&store, first..=first + 9);
                }
                store.flush().unwrap();
            }
        }
        assert_eq!(disk.failed_sync_count(), 1);
        assert!(!store.index().stats().is_write_failing);
        disk.crash(sync_count);
        assert_all_readable(&open_store(&disk), 1..=200);
    }
}

#[test]
fn full_disk_keeps_events_queued_until_old_segments_are_dropped() {
    let disk = SimDisk::new();
    let store = store_with_events(&disk, 90);
    let file_count = disk.file_paths().len();
    disk.set_capacity(Some(usize::try_from(store.index().stats().bytes).unwrap()));
    enqueue_applied(&store, 91..=100);
    for _ in 0..3 {
        assert_eq!(store.flush().unwrap_err().kind(), io::ErrorKind::StorageFull);
    }
    assert_eq!(disk.file_paths().len(), file_count);
    assert_all_readable(&store, 1..=100);
    store.drop_through(50).unwrap();
    store.flush().unwrap();
    disk.crash(1);
    assert_all_readable(&open_store(&disk), 51..=100);
}

#[tokio::test(start_paused = true)]
async fn wait_for_queue_space_blocks_until_queue_is_flushed() {
    let disk = SimDisk::new();
    let journal = Journal::new(open_store(&disk), 1);
    let mut block = block_of([event(1)]);
    block.bytes.reserve(QUEUED_BYTES_MAX);
    journal.store.index().enqueue(block);
    disk.set_capacity(Some(0));
    assert!(tokio::time::timeout(Duration::from_secs(5), journal.wait_for_queue_space()).await.is_err());
    disk.set_capacity(None);
    journal.wait_for_queue_space().await;
    assert!(journal.wait_for_queue_space().now_or_never().is_some());
    disk.crash(0);
    assert_all_readable(&open_store(&disk), 1..=1);
}

#[test]
fn damaged_frame_loses_only_its_own_events() {
    for suffix in [".events", ".open"] {
        let disk = SimDisk::new();
        drop(store_with_events(&disk, 60));
        disk.flip_bit(&files_with_suffix(&disk, suffix)[0], 50, 2);
        let store = open_store(&disk);
        store.index().watermarks.last_applied = 60;
        assert!(store.verify_segment_after(0).is_some());
        assert_eq!(store.index().stats().missing_events, 10, "{suffix}");
        store.flush().unwrap();
        assert_eq!(files_with_suffix(&disk, ".damaged"), Vec::<PathBuf>::new());
        disk.crash(0);
        assert_eq!(readable_sequences(&open_store(&disk), 1..=60).len(), 50, "{suffix}");
    }
}

#[test]
fn mutated_segment_never_yields_a_wrong_event() {
    for seed in 0..1_500 {
        let (mut rng, disk) = (SeededRng(seed), SimDisk::new());
        drop(store_with_events(&disk, 60));
        let path = disk.file_paths().swap_remove(rng.next_below(disk.file_paths().len()));
        let offset = rng.next_below(disk.contents(&path).len());
        match rng.next_below(8) {
            0 => disk.remove(&path).unwrap(),
            1 | 2 => disk.truncate(&path, offset),
            3 | 4 => disk.open(&path).unwrap().write_at(offset as u64, &rng.next_bytes(100)).unwrap(),
            _ => disk.flip_bit(&path, offset, rng.next().to_le_bytes()[0]),
        }
        let store = open_store(&disk);
        store.index().watermarks.last_applied = 60;
        let readable_count = readable_sequences(&store, 1..=60).len() as u64;
        assert_eq!(store.index().stats().missing_events, 60 - readable_count, "seed {seed}");
        enqueue_applied(&store, 1..=60);
        store.flush().unwrap();
        disk.crash(seed);
        assert_all_readable(&open_store(&disk), 1..=60);
    }
}

#[test]
fn segment_spans_at_most_an_hour() {
    let store = store_with_events(&SimDisk::new(), 10);
    store.index().enqueue(block_of([Event { occurred_at: UnixMillis(3_700_000), ..event(11) }]));
    store.flush().unwrap();
    assert_eq!(store.index().segments().map(|segment| segment.last_sequence).collect::<Vec<_>>(), [10, 11]);
}

#[test]
fn retention_drops_acknowledged_segments_first() {
    // Both journals have five segments of 30 events. Only the second journal has events that consumers have
    // acknowledged.
    let journals = [0, 130].map(|acknowledged| {
        let store = open_store(&SimDisk::new());
        for first in (101..=250).step_by(30) {
            enqueue_applied(&store, first..=first + 29);
        }
        store.flush().unwrap();
        store.index().watermarks = EventWatermarks {
            last_applied: 250,
            journal_start_cursor: 100,
            acknowledged_through: 100 + acknowledged,
        };
        (Journal::new(store, 2), UnixMillis(300_000))
    });
    let segment_bytes = journals[0].0.store.index().stats().bytes / 5;
    let planned_drops = |max_age_secs, segments_max: u64, shortage_segments: u64| {
        let retention = JournalRetention {
            max_age: Duration::from_secs(max_age_secs),
            max_bytes: segments_max * segment_bytes,
        };
        let plan = retention::plan_retention(&journals, retention, shortage_segments * segment_bytes);
        plan.drop_through.into_iter().collect::<Vec<_>>()
    };
    assert_eq!(planned_drops(999, 10, 0), []);
    assert_eq!(planned_drops(140, 10, 0), [(1, 160)], "by age");
    assert_eq!(planned_drops(0, 10, 0), [(1, 220)], "age drops no unacknowledged event");
    assert_eq!(planned_drops(999, 7, 0), [(1, 190)], "by size");
    assert_eq!(planned_drops(999, 4, 0), [(0, 160), (1, 220)], "then the oldest unacknowledged segments");
    assert_eq!(planned_drops(999, 10, 1), [(1, 130)], "by free space");
    assert_eq!(
        planned_drops(999, 10, 9),
        [(1, 190)],
        "a shortage keeps the newest and unacknowledged segments"
    );
    let stats = journals[1].0.store.index().stats();
    assert_eq!(stats.unacknowledged_bytes, segment_bytes * 20 / 30);
}

/// Returns the event that takes the place of `event(sequence)` after a loss.
fn other_event(sequence: u64) -> Event {
    Event { occurred_at: UnixMillis(999_000), ..event(sequence) }
}

fn stored_events(store: &JournalStore, sequences: SequenceRange) -> Vec<Event> {
    let blocks = store.read(&sequences, usize::MAX).unwrap();
    blocks.iter().flat_map(|block| block.events_after(sequences.start() - 1)).map(Result::unwrap).collect()
}

#[test]
fn discarded_events_never_return_wherever_the_power_fails() {
    for (operation_count, is_damaged) in (0..60).flat_map(|count| [(count, false), (count, true)]) {
        let disk = SimDisk::new();
        let mut store = store_with_events(&disk, 200);
        if is_damaged {
            // The file is set aside, and its intact events are only queued.
            disk.flip_bit(&files_with_suffix(&disk, ".events")[1], 0, 0);
            assert_all_readable(&store, 1..=200);
            assert_eq!(files_with_suffix(&disk, ".damaged").len(), 1);
        }

        disk.cut_power_after(operation_count);
        let is_finished = store.discard_after(75).is_ok();
        assert!(is_finished || operation_count < 59, "the last run finishes");
        disk.crash(operation_count);
        store = open_store(&disk);
        assert!(!store.discard_after(75).unwrap() || !is_finished, "a finished discard is durable");

        store.index().enqueue(block_of((76..=90).map(other_event)));
        store.flush().unwrap();
        disk.crash(0);
        let expected = Vec::from_iter((1..=75).map(event).chain((76..=90).map(other_event)));
        assert_eq!(stored_events(&open_store(&disk), 1..=200), expected);
    }
}

#[test]
fn discarding_inside_any_frame_keeps_the_events_before() {
    for sequence in 1..60 {
        let disk = SimDisk::new();
        let store = store_with_events(&disk, 60);
        assert!(store.discard_after(sequence).unwrap());

        let expected = Vec::from_iter((1..=sequence).map(event));
        assert_eq!(stored_events(&store, 1..=60), expected);
        assert_eq!(stored_events(&open_store(&disk), 1..=60), expected);
    }
}

#[test]
fn damage_does_not_bring_back_the_discarded_part_of_a_frame() {
    let disk = SimDisk::new();
    let store = store_with_events(&disk, 30);
    disk.set_capacity(Some(0));
    assert!(store.discard_after(15).unwrap());

    disk.flip_bit(&files_with_suffix(&disk, ".events")[0], 0, 0);
    assert_all_readable(&store, 1..=15);
    assert_eq!(store.index().first_stored(&(16..=30)), None);
}

#[test]
fn events_are_stored_again_in_the_places_of_lost_ones_that_were_dropped() {
    let disk = SimDisk::new();
    let store = store_with_events(&disk, 100);
    store.drop_through(100).unwrap();
    assert!(store.discard_after(95).unwrap());

    disk.crash(0);
    let store = open_store(&disk);
    store.index().enqueue(block_of([other_event(96)]));
    assert_eq!(stored_events(&store, 96..=96), [other_event(96)]);
}

#[tokio::test]
async fn only_a_journal_without_the_notice_of_a_loss_discards_events() {
    let loss = engine::types::recovery::Loss { id: 7, intact_through: 12, notice_sequence: 21 };
    let notice = Event { payload: EventPayload::Loss(7), ..event(21) };
    let cases = [(None, 12), (Some(event(21)), 12), (Some(notice), 21), (Some(event(22)), 22)];

    for (next_event, expected_end) in cases {
        let journal = Journal::new(store_with_events(&SimDisk::new(), 20), 1);
        if let Some(event) = next_event {
            journal.store.index().enqueue(block_of([event]));
        }
        journal.store.index().watermarks.last_applied = 99;

        journal.discard_lost(vec![loss]).await.unwrap();
        assert_eq!(journal.store.index().retained().last().map(|range| *range.end()), Some(expected_end));
    }
}

#[tokio::test]
async fn noted_loss_outlasts_a_crash_until_it_is_recorded() {
    let disk = SimDisk::new();
    let journal = Journal::new(store_with_events(&disk, 20), 1);
    journal.discard_unapplied().await.unwrap();
    journal.note_loss().await.unwrap();
    let loss = journal.next_unrecorded_loss().await;
    assert_eq!(loss.intact_through, 20);

    disk.crash(0);
    let journal = Journal::new(open_store(&disk), 1);
    assert_eq!(journal.next_unrecorded_loss().now_or_never(), Some(loss));
    journal.forget_loss(loss).await;

    disk.crash(0);
    assert_eq!(Journal::new(open_store(&disk), 1).next_unrecorded_loss().now_or_never(), None);
}
