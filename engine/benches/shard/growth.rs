//! Measures the slowest batch of 1,000 reservation requests while a shard grows to 10^7 live holds.
//!
//! Hash table resizes, array reallocations and tree splits cause slow batches, but so does other load on the
//! machine. To help tell these causes apart, the output shows CPU time next to wall time, and also shows the
//! tenth slowest batch.

use crate::{BATCH_SIZE, BuyerMix, DAY, Options, Reporter, ShardFixture, Timing};

pub(crate) fn run(reporter: &Reporter, options: Options) {
    for with_idempotency_keys in [false, true] {
        let key_label = if with_idempotency_keys { "with keys" } else { "without keys" };
        let mut fixture = ShardFixture::new(DAY);
        let mut timings = Vec::new();
        for _ in 0..options.scaled(10_000_000) / BATCH_SIZE {
            timings.push(fixture.reserve(BATCH_SIZE, BuyerMix::New, with_idempotency_keys));
        }
        reporter.print_duration(&format!("median, {key_label}"), Timing::median(&timings));
        timings.sort_by_key(|timing| std::cmp::Reverse(timing.cpu_nanos));
        reporter.print_duration(&format!("tenth slowest, {key_label}"), timings[timings.len().min(10) - 1]);
        reporter.print_duration(&format!("slowest, {key_label}"), timings[0]);
        // Freeing gigabytes of memory would disturb the measurement of the next case.
        std::mem::forget(fixture);
    }
}
