//! Measures the total cost and the longest batch when 10^6 holds (unpaid reservations) expire within one
//! second.
//!
//! Like the leader, the benchmark advances log time (the shard's replicated clock) in slices of about 5,000
//! timers (`Shard::capped_time`) and applies an empty batch per slice. The holds expire at 1,000 or 100
//! distinct instants, and are purged a day later.

mod harness;

use engine::{Batch, INITIAL_RULES_VERSION, LogDuration, LogTime, limits};
use harness::{BATCH, Buyers, Options, ROUNDS, Report, Shop, Timing};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const HOLD_DURATION: LogDuration = LogDuration::from_secs(600);

fn main() {
    let options = Options::from_args();
    let report = Report::new("expiry", options);
    let holds = options.scaled(1_000_000);
    for instants in [1_000, 100] {
        let (mut expiry_times, mut purge_times, mut longest) = (Vec::new(), Vec::new(), Timing::default());
        for _ in 0..ROUNDS {
            let mut shop = filled_shop(holds, instants);
            let end = shop.now.after(HOLD_DURATION);
            let (sum, slowest) = catch_up(&mut shop, end);
            assert_eq!(shop.shard.next_deadline(), None, "all holds should have expired");
            expiry_times.push(sum);
            longest = longest.max(slowest);
            let (sum, slowest) = catch_up(&mut shop, end.after(limits::RETENTION));
            purge_times.push(sum);
            longest = longest.max(slowest);
        }
        report.median_per_item(&format!("{holds} holds expire at {instants} instants"), &expiry_times, holds);
        report.median_per_item(&format!("{holds} holds purged, {instants} instants"), &purge_times, holds);
        report.duration(&format!("longest slice of {instants} instants"), longest);
    }
}

/// Creates holds for new buyers that expire at `instants` distinct times, one millisecond apart.
fn filled_shop(holds: u64, instants: u64) -> Shop {
    let mut shop = Shop::new(HOLD_DURATION);
    let per_instant = (holds / instants).max(1);
    while shop.next_number() < holds {
        shop.now.0 += u64::from(shop.next_number().is_multiple_of(per_instant));
        let batch = shop.attempts(BATCH.min(per_instant).min(holds - shop.next_number()), Buyers::New, false);
        shop.apply_all(&batch);
    }
    shop
}

/// Advances time to `end` in slices. Returns the total time and the time of the longest slice.
fn catch_up(shop: &mut Shop, end: LogTime) -> (Timing, Timing) {
    let (mut sum, mut longest) = (Timing::default(), Timing::default());
    while shop.now < end {
        let now = shop.shard.capped_time(end, limits::DUE_TIMERS_MAX);
        let timing = shop.apply(&Batch { now, rules_version: INITIAL_RULES_VERSION, proposals: Vec::new() });
        sum = sum + timing;
        longest = longest.max(timing);
    }
    (sum, longest)
}
