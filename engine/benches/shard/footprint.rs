//! Measures the resident memory per live hold.
//!
//! A hash table is half empty right after it doubles, so the result depends on the shard's size. The
//! benchmark prints its range between one and two million holds.

use crate::{BATCH_SIZE, BuyerMix, DAY, Options, Reporter, ShardFixture, resident_bytes};

pub(crate) fn run(reporter: &Reporter, options: Options) {
    let base_hold_count = options.scaled(1_000_000);
    for (case, buyers, with_idempotency_keys) in [
        ("a hold of a new buyer", BuyerMix::New, false),
        ("a hold of a known buyer", BuyerMix::Existing(base_hold_count / 10), false),
        ("a hold of a new buyer, with its key", BuyerMix::New, true),
    ] {
        let mut fixture = ShardFixture::new(DAY);
        // The first batch includes the shard's fixed overhead.
        fixture.reserve(BATCH_SIZE, buyers, with_idempotency_keys);
        let (before, mut least, mut most) = (resident_bytes(), f64::MAX, 0.0);
        for hold_count in (1..=2 * base_hold_count / BATCH_SIZE).map(|batches| batches * BATCH_SIZE) {
            fixture.reserve(BATCH_SIZE, buyers, with_idempotency_keys);
            if hold_count >= base_hold_count {
                let bytes = (resident_bytes() - before) / hold_count as f64;
                (least, most) = (bytes.min(least), bytes.max(most));
            }
        }
        reporter.print_figures(case, &[("least", least), ("most", most)]);
        // The next case would reuse freed memory without growing the process.
        std::mem::forget(fixture);
    }
}
