//! Measures how long a snapshot pauses a shard, how much it slows later writes, and how fast it is encoded
//! and loaded.
//!
//! Runs with 10^6 and 10^7 live holds (unpaid reservations). Records are stored in copy-on-write pages, and
//! taking a snapshot copies one pointer per group of pages. While the snapshot is alive, the first write to a
//! page copies the page and its group's pointers. Encoding is measured on this thread, with no concurrent
//! writes.

mod harness;

use engine::SnapshotLoader;
use harness::{BATCH_SIZE, BuyerMix, DAY, Options, ROUNDS, Reporter, SHARD, ShardFixture, Timing};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const WRITE_BATCH_COUNT: u64 = 50;

fn main() {
    let options = Options::from_args();
    let reporter = Reporter::new("snapshot", options);
    for live_holds in [1_000_000, 10_000_000].map(|live| options.scaled(live)) {
        let mut fixture = ShardFixture::new(DAY);
        fixture.fill_with_holds(live_holds, true);
        let (mut pauses, mut with_snapshot, mut baseline) = (Vec::new(), Vec::new(), Vec::new());
        let mut slowest = Timing::default();
        for _ in 0..ROUNDS {
            baseline.push(time_writes(&mut fixture, live_holds).0);
            let (pause, snapshot) = Timing::measure(|| fixture.shard.snapshot());
            pauses.push(pause);
            let (total, max) = time_writes(&mut fixture, live_holds);
            with_snapshot.push(total);
            slowest = slowest.max(max);
            drop(snapshot);
        }
        reporter.print_duration(&format!("snapshot of {live_holds}"), Timing::median(&pauses));
        reporter.print_median_per_item(
            &format!("reserve without a snapshot, {live_holds}"),
            &baseline,
            WRITE_BATCH_COUNT * BATCH_SIZE,
        );
        reporter.print_median_per_item(
            &format!("reserve during a snapshot, {live_holds}"),
            &with_snapshot,
            WRITE_BATCH_COUNT * BATCH_SIZE,
        );
        reporter.print_duration(&format!("slowest batch during a snapshot, {live_holds}"), slowest);
        encode_and_load(&reporter, fixture, live_holds);
    }
}

/// Applies batches of reservations from random existing buyers. Returns the total time and the time of the
/// slowest batch.
fn time_writes(fixture: &mut ShardFixture, live_holds: u64) -> (Timing, Timing) {
    let time_batch = |_| fixture.reserve(BATCH_SIZE, BuyerMix::Existing(live_holds), false);
    let add = |(sum, max): (Timing, Timing), timing: Timing| (sum + timing, max.max(timing));
    (0..WRITE_BATCH_COUNT).map(time_batch).fold((Timing::default(), Timing::default()), add)
}

fn encode_and_load(reporter: &Reporter, fixture: ShardFixture, live_holds: u64) {
    let (hash, snapshot) = (fixture.shard.state_hash(), fixture.shard.snapshot());
    drop(fixture);
    let (encode_time, chunks) = Timing::measure(|| snapshot.chunks().collect::<Vec<_>>());
    let bytes = chunks.iter().map(|chunk| chunk.len() as u64).sum::<u64>();
    report_throughput(reporter, &format!("encode {live_holds}"), encode_time, bytes);
    let mut loader = SnapshotLoader::new(SHARD);
    let (feed_time, ()) = Timing::measure(|| {
        chunks.iter().for_each(|chunk| loader.feed(chunk).expect("a fresh snapshot should load"));
    });
    let (finish_time, loaded) = Timing::measure(|| loader.finish().expect("a fresh snapshot should load"));
    assert_eq!(loaded.state_hash(), hash);
    report_throughput(reporter, &format!("load {live_holds}"), feed_time + finish_time, bytes);
    reporter.print_duration(&format!("of which after the last chunk {live_holds}"), finish_time);
}

fn report_throughput(reporter: &Reporter, case: &str, timing: Timing, bytes: u64) {
    let (millis, mib) = (timing.cpu_nanos as f64 / 1e6, bytes as f64 / f64::from(1 << 20));
    reporter.print_figures(case, &[("ms_cpu", millis), ("mib", mib), ("mib_per_s", mib / millis * 1e3)]);
}
