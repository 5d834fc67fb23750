//! Measures how long a snapshot pauses a shard, how much it slows later writes, and how fast it is encoded
//! and loaded.
//!
//! Runs with 10^6 and 10^7 live holds. Records are stored in copy-on-write pages, and taking a snapshot
//! copies one pointer per group of pages. While the snapshot is alive, the first write to a page copies the
//! page and its group's pointers. Encoding is measured on this thread, with no concurrent writes.

use engine::SnapshotLoader;

use crate::{BATCH_SIZE, BuyerMix, DAY, Options, ROUND_COUNT, Reporter, SHARD_ID, ShardFixture, Timing};

const WRITE_BATCH_COUNT: u64 = 50;

pub(crate) fn run(reporter: &Reporter, options: Options) {
    for live_hold_count in [1_000_000, 10_000_000].map(|live| options.scaled(live)) {
        let mut fixture = ShardFixture::new(DAY);
        fixture.fill_with_holds(live_hold_count, true);
        let (mut pauses, mut write_times_with_snapshot, mut write_times_without_snapshot) =
            (Vec::new(), Vec::new(), Vec::new());
        let mut slowest_batch_time = Timing::default();
        for _ in 0..ROUND_COUNT {
            write_times_without_snapshot.push(time_writes(&mut fixture, live_hold_count).0);
            let (pause, snapshot) = Timing::measure(|| fixture.shard.snapshot());
            pauses.push(pause);
            let (total, max) = time_writes(&mut fixture, live_hold_count);
            write_times_with_snapshot.push(total);
            slowest_batch_time = slowest_batch_time.max(max);
            drop(snapshot);
        }
        reporter.print_duration(&format!("snapshot of {live_hold_count}"), Timing::median(&pauses));
        reporter.print_median_per_item(
            &format!("reserve without a snapshot, {live_hold_count}"),
            &write_times_without_snapshot,
            WRITE_BATCH_COUNT * BATCH_SIZE,
        );
        reporter.print_median_per_item(
            &format!("reserve during a snapshot, {live_hold_count}"),
            &write_times_with_snapshot,
            WRITE_BATCH_COUNT * BATCH_SIZE,
        );
        reporter.print_duration(
            &format!("slowest batch during a snapshot, {live_hold_count}"),
            slowest_batch_time,
        );
        encode_and_load(reporter, fixture, live_hold_count);
    }
}

/// Applies batches of reservations from random existing buyers. Returns the total time and the time of the
/// slowest batch.
fn time_writes(fixture: &mut ShardFixture, live_hold_count: u64) -> (Timing, Timing) {
    let time_batch = |_| fixture.reserve(BATCH_SIZE, BuyerMix::Existing(live_hold_count), false);
    let add = |(sum, max): (Timing, Timing), timing: Timing| (sum + timing, max.max(timing));
    (0..WRITE_BATCH_COUNT).map(time_batch).fold((Timing::default(), Timing::default()), add)
}

fn encode_and_load(reporter: &Reporter, fixture: ShardFixture, live_hold_count: u64) {
    let (hash, snapshot) = (fixture.shard.state_hash(), fixture.shard.snapshot());
    drop(fixture);
    let (encode_time, chunks) = Timing::measure(|| snapshot.chunks().collect::<Vec<_>>());
    let bytes = chunks.iter().map(|chunk| chunk.len() as u64).sum::<u64>();
    report_throughput(reporter, &format!("encode {live_hold_count}"), encode_time, bytes);
    let mut loader = SnapshotLoader::new(SHARD_ID);
    let (feed_time, ()) = Timing::measure(|| {
        chunks.iter().for_each(|chunk| loader.feed(chunk).expect("a fresh snapshot should load"));
    });
    let (finish_time, loaded) = Timing::measure(|| loader.finish().expect("a fresh snapshot should load"));
    assert_eq!(loaded.state_hash(), hash);
    report_throughput(reporter, &format!("load {live_hold_count}"), feed_time + finish_time, bytes);
    reporter.print_duration(&format!("of which after the last chunk {live_hold_count}"), finish_time);
}

fn report_throughput(reporter: &Reporter, case: &str, timing: Timing, bytes: u64) {
    let (millis, mib) = (timing.cpu_nanos as f64 / 1e6, bytes as f64 / f64::from(1 << 20));
    reporter.print_figures(case, &[("ms_cpu", millis), ("mib", mib), ("mib_per_s", mib / millis * 1e3)]);
}
