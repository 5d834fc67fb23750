//! Measures the total cost and the longest batch when 10^6 holds expire within one second.
//!
//! To keep each batch short, a shard's leader advances the clock in slices that fire about 5,000 timers each
//! (see `Shard::capped_batch_time`). The benchmark does the same, with one empty batch of commands per slice.
//! The holds expire at 1,000 or 100 distinct instants, and their records are deleted a day later.

use engine::{Batch, DurationMillis, INITIAL_STATE_MACHINE_VERSION, UnixMillis, limits};

use crate::{BATCH_SIZE, BuyerMix, Options, ROUND_COUNT, Reporter, ShardFixture, Timing};

const HOLD_DURATION: DurationMillis = DurationMillis::from_secs(600);

pub(crate) fn run(reporter: &Reporter, options: Options) {
    let hold_count = options.scaled(1_000_000);
    for instant_count in [1_000, 100] {
        let (mut expiry_times, mut purge_times, mut longest_slice) =
            (Vec::new(), Vec::new(), Timing::default());
        for _ in 0..ROUND_COUNT {
            let mut fixture = fixture_with_holds(hold_count, instant_count);
            let end = fixture.now.after(HOLD_DURATION);
            let (sum, slowest) = advance_time_in_slices(&mut fixture, end);
            assert_eq!(fixture.shard.next_deadline(), None, "all holds should have expired");
            expiry_times.push(sum);
            longest_slice = longest_slice.max(slowest);
            let (sum, slowest) = advance_time_in_slices(&mut fixture, end.after(limits::RECORD_RETENTION));
            purge_times.push(sum);
            longest_slice = longest_slice.max(slowest);
        }
        reporter.print_median_per_item(
            &format!("{hold_count} holds expire at {instant_count} instants"),
            &expiry_times,
            hold_count,
        );
        reporter.print_median_per_item(
            &format!("{hold_count} holds purged, {instant_count} instants"),
            &purge_times,
            hold_count,
        );
        reporter.print_duration(&format!("longest slice of {instant_count} instants"), longest_slice);
    }
}

/// Creates a shard with `hold_count` holds, each for a new buyer. The holds expire at `instant_count`
/// distinct times, one millisecond apart.
fn fixture_with_holds(hold_count: u64, instant_count: u64) -> ShardFixture {
    let mut fixture = ShardFixture::new(HOLD_DURATION);
    let holds_per_instant = (hold_count / instant_count).max(1);
    while fixture.next_reservation_number() < hold_count {
        fixture.now.0 += u64::from(fixture.next_reservation_number().is_multiple_of(holds_per_instant));
        let batch = fixture.next_reserve_batch(
            BATCH_SIZE.min(holds_per_instant).min(hold_count - fixture.next_reservation_number()),
            BuyerMix::New,
            false,
        );
        fixture.apply_expecting_success(&batch);
    }
    fixture
}

/// Advances the shard's clock to `end` in slices. Returns how long all slices took, and how long the slowest
/// took.
fn advance_time_in_slices(fixture: &mut ShardFixture, end: UnixMillis) -> (Timing, Timing) {
    let (mut sum, mut longest) = (Timing::default(), Timing::default());
    while fixture.now < end {
        let now = fixture.shard.capped_batch_time(end, limits::DUE_TIMERS_MAX);
        let timing = fixture.apply(&Batch {
            now,
            state_machine_version: INITIAL_STATE_MACHINE_VERSION,
            proposals: Vec::new(),
        });
        sum = sum + timing;
        longest = longest.max(timing);
    }
    (sum, longest)
}
