//! Measures the memory used per live hold (unpaid reservation) and per idempotency record.
//!
//! Counts the bytes that stay allocated as a shard grows. A table is half empty right after it grows, so
//! several sizes within one doubling are sampled, and the minimum and maximum are printed. The allocator adds
//! 8 to 24 bytes per allocation, and only a new buyer's id is allocated separately. That overhead appears in
//! the resident size, which is measured first, before any memory has been freed.

mod harness;

use allocation_counter::measure;
use harness::{BATCH, Buyers, DAY, Options, Report, Shop, resident_bytes};

/// The number of shard sizes sampled between `base` and twice `base`.
const SIZE_SAMPLES: u64 = 8;

fn main() {
    let options = Options::from_args();
    let report = Report::new("footprint", options);
    let base = options.scaled(1_000_000);
    report_resident(&report, base);
    let measure_sizes = |buyers, with_keys| {
        sizes(base).map(|holds| bytes_per_hold(holds, buyers, with_keys)).collect::<Vec<_>>()
    };
    let unkeyed_bytes = measure_sizes(Buyers::New, false);
    print(&report, "a live hold of a new buyer", &unkeyed_bytes);
    print(&report, "a live hold of a known buyer", &measure_sizes(Buyers::Known(base / 10), false));
    let keyed_bytes = measure_sizes(Buyers::New, true);
    let records = keyed_bytes.iter().zip(&unkeyed_bytes).map(|(with, without)| with - without);
    print(&report, "an idempotency record", &records.collect::<Vec<_>>());
}

fn sizes(base: u64) -> impl Iterator<Item = u64> {
    (0..SIZE_SAMPLES).map(move |step| base + base * step / SIZE_SAMPLES)
}

/// Returns the bytes per hold in a new shard with `holds` holds. The first batch is excluded because it
/// includes the shard's fixed overhead.
fn bytes_per_hold(holds: u64, buyers: Buyers, with_keys: bool) -> f64 {
    let mut shop = Shop::new(DAY);
    reserve(&mut shop, BATCH, buyers, with_keys);
    let allocated = measure(|| reserve(&mut shop, holds - BATCH, buyers, with_keys));
    allocated.bytes_current as f64 / (holds - BATCH) as f64
}

fn report_resident(report: &Report, holds: u64) {
    let mut shop = Shop::new(DAY);
    reserve(&mut shop, BATCH, Buyers::New, false);
    let before = resident_bytes();
    reserve(&mut shop, holds, Buyers::New, false);
    report.figures(
        "a live hold of a new buyer, resident",
        &[("bytes", (resident_bytes() - before) / holds as f64)],
    );
}

fn reserve(shop: &mut Shop, mut remaining: u64, buyers: Buyers, with_keys: bool) {
    while remaining > 0 {
        shop.reserve(remaining.min(BATCH), buyers, with_keys);
        remaining -= remaining.min(BATCH);
    }
    (shop.events, shop.outcomes) = (Vec::new(), Vec::new());
}

fn print(report: &Report, case: &str, bytes: &[f64]) {
    let (min, max) =
        bytes.iter().fold((f64::MAX, 0.0), |(min, max), &bytes| (bytes.min(min), bytes.max(max)));
    report.figures(case, &[("least", min), ("most", max)]);
}
