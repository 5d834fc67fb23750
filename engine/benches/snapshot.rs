//! Measures how long a snapshot pauses a shard, the cost of writes while the snapshot exists, and encoding
//! and loading speed.
//!
//! Runs with 10^6 and 10^7 live holds (unpaid reservations). Records are stored in copy-on-write pages, and
//! taking a snapshot copies one pointer per group of pages. While the snapshot is alive, the first write to a
//! page copies the page and its group's pointers. Encoding is measured on this thread, with no concurrent
//! writes.

mod harness;

use engine::Loader;
use harness::{BATCH, Buyers, DAY, Options, ROUNDS, Report, SHARD, Shop, Timing};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const WRITE_BATCHES: u64 = 50;

fn main() {
    let options = Options::from_args();
    let report = Report::new("snapshot", options);
    for live in [1_000_000, 10_000_000].map(|live| options.scaled(live)) {
        let mut shop = Shop::new(DAY);
        shop.fill(live, true);
        let (mut pauses, mut with_snapshot, mut baseline) = (Vec::new(), Vec::new(), Vec::new());
        let mut slowest = Timing::default();
        for _ in 0..ROUNDS {
            baseline.push(time_writes(&mut shop, live).0);
            let (pause, snapshot) = Timing::measure(|| shop.shard.snapshot());
            pauses.push(pause);
            let (total, max) = time_writes(&mut shop, live);
            with_snapshot.push(total);
            slowest = slowest.max(max);
            drop(snapshot);
        }
        report.duration(&format!("snapshot of {live}"), Timing::median(&pauses));
        report.median_per_item(
            &format!("reserve without a snapshot, {live}"),
            &baseline,
            WRITE_BATCHES * BATCH,
        );
        report.median_per_item(
            &format!("reserve during a snapshot, {live}"),
            &with_snapshot,
            WRITE_BATCHES * BATCH,
        );
        report.duration(&format!("slowest batch during a snapshot, {live}"), slowest);
        encode_and_load(&report, shop, live);
    }
}

/// Applies batches from random known buyers. Returns the total time and the time of the slowest batch.
fn time_writes(shop: &mut Shop, live: u64) -> (Timing, Timing) {
    let time_batch = |_| shop.reserve(BATCH, Buyers::Known(live), false);
    let add = |(sum, max): (Timing, Timing), timing: Timing| (sum + timing, max.max(timing));
    (0..WRITE_BATCHES).map(time_batch).fold((Timing::default(), Timing::default()), add)
}

fn encode_and_load(report: &Report, shop: Shop, live: u64) {
    let (hash, snapshot) = (shop.shard.hash(), shop.shard.snapshot());
    drop(shop);
    let (encode_time, chunks) = Timing::measure(|| snapshot.chunks().collect::<Vec<_>>());
    let bytes = chunks.iter().map(|chunk| chunk.len() as u64).sum::<u64>();
    report_throughput(report, &format!("encode {live}"), encode_time, bytes);
    let mut loader = Loader::new(SHARD);
    let (feed_time, ()) = Timing::measure(|| {
        chunks.iter().for_each(|chunk| loader.feed(chunk).expect("a fresh snapshot should load"));
    });
    let (finish_time, loaded) = Timing::measure(|| loader.finish().expect("a fresh snapshot should load"));
    assert_eq!(loaded.hash(), hash);
    report_throughput(report, &format!("load {live}"), feed_time + finish_time, bytes);
    report.duration(&format!("of which after the last chunk {live}"), finish_time);
}

fn report_throughput(report: &Report, case: &str, timing: Timing, bytes: u64) {
    let (millis, mib) = (timing.cpu as f64 / 1e6, bytes as f64 / f64::from(1 << 20));
    report.figures(case, &[("ms_cpu", millis), ("mib", mib), ("mib_per_s", mib / millis * 1e3)]);
}
