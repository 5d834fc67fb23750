//! Measures the cost of a reservation as the number of live holds grows.
//!
//! A shard with 10^3, 10^5 or 10^7 live holds applies batches of 1,000 requests from new or known buyers,
//! with and without idempotency keys. Each timed round applies enough batches to add at most 5% more holds,
//! and always at least one batch. The last two cases measure the cost of keeping events that a consumer, such
//! as a webhook, has not acknowledged.

use crate::{BATCH_SIZE, BuyerMix, DAY, Options, ROUND_COUNT, Reporter, ShardFixture, Timing};

/// Shards with up to this many holds are rebuilt for every round. Larger ones take too long to fill.
const REBUILD_HOLDS_MAX: u64 = 100_000;

pub(crate) fn run(reporter: &Reporter, options: Options) {
    let largest_hold_count = if options.quick { 200_000 } else { 10_000_000 };
    for live_holds in [1_000, 100_000, largest_hold_count] {
        let mut fixture = None;
        for (buyer_mix, with_idempotency_keys) in [
            (BuyerMix::New, false),
            (BuyerMix::New, true),
            (BuyerMix::Existing(live_holds), false),
            (BuyerMix::Existing(live_holds), true),
        ] {
            let case = format!(
                "{live_holds} live, {}, {}",
                buyers_label(buyer_mix),
                idempotency_key_label(with_idempotency_keys)
            );
            let batch_count = (live_holds / (20 * BATCH_SIZE)).clamp(1, 100);
            let round_timings = (0..ROUND_COUNT).map(|_| {
                let fixture = filled_fixture(&mut fixture, live_holds);
                (0..batch_count)
                    .map(|_| fixture.reserve(BATCH_SIZE, buyer_mix, with_idempotency_keys))
                    .sum::<Timing>()
            });
            reporter.print_median_per_item(
                &case,
                &round_timings.collect::<Vec<_>>(),
                batch_count * BATCH_SIZE,
            );
        }
    }
    for has_consumer in [false, true] {
        let round_timings = (0..ROUND_COUNT).map(|_| {
            let mut fixture = ShardFixture::new(DAY);
            fixture.fill_with_holds(REBUILD_HOLDS_MAX, false);
            if has_consumer {
                fixture.subscribe_idle_consumer();
            }
            (0..20).map(|_| fixture.reserve(BATCH_SIZE, BuyerMix::New, false)).sum::<Timing>()
        });
        let case =
            format!("{REBUILD_HOLDS_MAX} live, events {}", if has_consumer { "kept" } else { "not kept" });
        reporter.print_median_per_item(&case, &round_timings.collect::<Vec<_>>(), 20 * BATCH_SIZE);
    }
}

/// Returns a shard filled with `live_holds` holds. Above [`REBUILD_HOLDS_MAX`], reuses the one in `fixture`.
fn filled_fixture(fixture: &mut Option<ShardFixture>, live_holds: u64) -> &mut ShardFixture {
    if live_holds <= REBUILD_HOLDS_MAX {
        *fixture = None;
    }
    fixture.get_or_insert_with(|| {
        let mut fixture = ShardFixture::new(DAY);
        fixture.fill_with_holds(live_holds, false);
        fixture
    })
}

fn buyers_label(buyer_mix: BuyerMix) -> &'static str {
    match buyer_mix {
        BuyerMix::New => "new buyers",
        BuyerMix::Existing(_) => "known buyers",
    }
}

fn idempotency_key_label(with_idempotency_keys: bool) -> &'static str {
    if with_idempotency_keys { "with keys" } else { "without keys" }
}
