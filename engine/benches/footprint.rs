//! Measures the memory used per live hold and per idempotency record.
//!
//! The benchmark counts the bytes that stay allocated as a shard grows. A hash table is half empty right
//! after it doubles, so the result depends on the shard's size. The benchmark therefore samples sizes between
//! a base size and twice that size, and prints the minimum and maximum.
//!
//! These counts exclude the allocator's overhead of 8 to 24 bytes per allocation. A hold makes at most one
//! allocation of its own, for the id of a new buyer. To include the overhead, the benchmark also measures the
//! process's resident size. It does that first, so that no freed memory can be reused.

mod harness;

use allocation_counter::measure;
use harness::{BATCH_SIZE, BuyerMix, DAY, Options, Reporter, ShardFixture, resident_bytes};

/// The number of shard sizes sampled between the base size and twice that size.
const SIZE_SAMPLE_COUNT: u64 = 8;

fn main() {
    let options = Options::from_args();
    let reporter = Reporter::new("footprint", options);
    let base_hold_count = options.scaled(1_000_000);
    report_resident_bytes(&reporter, base_hold_count);
    let measure_sizes = |buyers, with_idempotency_keys| {
        sampled_sizes(base_hold_count)
            .map(|holds| bytes_per_hold(holds, buyers, with_idempotency_keys))
            .collect::<Vec<_>>()
    };
    let bytes_without_keys = measure_sizes(BuyerMix::New, false);
    report_min_max(&reporter, "a live hold of a new buyer", &bytes_without_keys);
    report_min_max(
        &reporter,
        "a live hold of a known buyer",
        &measure_sizes(BuyerMix::Existing(base_hold_count / 10), false),
    );
    let bytes_with_keys = measure_sizes(BuyerMix::New, true);
    let record_bytes = bytes_with_keys.iter().zip(&bytes_without_keys).map(|(with, without)| with - without);
    report_min_max(&reporter, "an idempotency record", &record_bytes.collect::<Vec<_>>());
}

fn sampled_sizes(base_hold_count: u64) -> impl Iterator<Item = u64> {
    (0..SIZE_SAMPLE_COUNT).map(move |step| base_hold_count + base_hold_count * step / SIZE_SAMPLE_COUNT)
}

/// Returns the bytes per hold in a new shard with `hold_count` holds. The first batch of reservations is
/// excluded because it includes the shard's fixed overhead.
fn bytes_per_hold(hold_count: u64, buyer_mix: BuyerMix, with_idempotency_keys: bool) -> f64 {
    let mut fixture = ShardFixture::new(DAY);
    reserve(&mut fixture, BATCH_SIZE, buyer_mix, with_idempotency_keys);
    let allocated =
        measure(|| reserve(&mut fixture, hold_count - BATCH_SIZE, buyer_mix, with_idempotency_keys));
    allocated.bytes_current as f64 / (hold_count - BATCH_SIZE) as f64
}

fn report_resident_bytes(reporter: &Reporter, hold_count: u64) {
    let mut fixture = ShardFixture::new(DAY);
    reserve(&mut fixture, BATCH_SIZE, BuyerMix::New, false);
    let before = resident_bytes();
    reserve(&mut fixture, hold_count, BuyerMix::New, false);
    reporter.print_figures(
        "a live hold of a new buyer, resident",
        &[("bytes", (resident_bytes() - before) / hold_count as f64)],
    );
}

fn reserve(
    fixture: &mut ShardFixture,
    mut remaining_holds: u64,
    buyer_mix: BuyerMix,
    with_idempotency_keys: bool,
) {
    while remaining_holds > 0 {
        fixture.reserve(remaining_holds.min(BATCH_SIZE), buyer_mix, with_idempotency_keys);
        remaining_holds -= remaining_holds.min(BATCH_SIZE);
    }
    (fixture.events, fixture.outcomes) = (Vec::new(), Vec::new());
}

fn report_min_max(reporter: &Reporter, case: &str, bytes: &[f64]) {
    let (min, max) =
        bytes.iter().fold((f64::MAX, 0.0), |(min, max), &bytes| (bytes.min(min), bytes.max(max)));
    reporter.print_figures(case, &[("least", min), ("most", max)]);
}
