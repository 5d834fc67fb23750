//! Measures the cost of a reservation as the number of live holds grows.
//!
//! A shard with 10^3, 10^5 or 10^7 live holds applies batches of 1,000 requests from new or known buyers,
//! with and without idempotency keys. A round adds at most 5% to the holds, except at 10^3, where it adds one
//! batch. The last two cases measure the cost of retaining events for an outbox consumer.

mod harness;

use harness::{BATCH, Buyers, DAY, Options, ROUNDS, Report, Shop, Timing};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The largest shard that is rebuilt for every round. Larger ones take too long to fill.
const REBUILD_HOLDS_MAX: u64 = 100_000;

fn main() {
    let options = Options::from_args();
    let report = Report::new("reserve", options);
    let largest = if options.quick { 200_000 } else { 10_000_000 };
    for live in [1_000, 100_000, largest] {
        let mut shop = None;
        for (buyers, with_keys) in [
            (Buyers::New, false),
            (Buyers::New, true),
            (Buyers::Known(live), false),
            (Buyers::Known(live), true),
        ] {
            let case = format!("{live} live, {}, {}", buyers_label(buyers), key_label(with_keys));
            let batches = (live / (20 * BATCH)).clamp(1, 100);
            let rounds = (0..ROUNDS).map(|_| {
                let shop = filled_shop(&mut shop, live);
                (0..batches).map(|_| shop.reserve(BATCH, buyers, with_keys)).sum::<Timing>()
            });
            report.median_per_item(&case, &rounds.collect::<Vec<_>>(), batches * BATCH);
        }
    }
    for has_consumer in [false, true] {
        let rounds = (0..ROUNDS).map(|_| {
            let mut shop = Shop::new(DAY);
            shop.fill(REBUILD_HOLDS_MAX, false);
            if has_consumer {
                shop.subscribe();
            }
            (0..20).map(|_| shop.reserve(BATCH, Buyers::New, false)).sum::<Timing>()
        });
        let case =
            format!("{REBUILD_HOLDS_MAX} live, events {}", if has_consumer { "kept" } else { "not kept" });
        report.median_per_item(&case, &rounds.collect::<Vec<_>>(), 20 * BATCH);
    }
}

/// Returns a shop with `live` holds. Large shops are reused.
fn filled_shop(shop: &mut Option<Shop>, live: u64) -> &mut Shop {
    if live <= REBUILD_HOLDS_MAX {
        *shop = None;
    }
    shop.get_or_insert_with(|| {
        let mut shop = Shop::new(DAY);
        shop.fill(live, false);
        shop
    })
}

fn buyers_label(buyers: Buyers) -> &'static str {
    match buyers {
        Buyers::New => "new buyers",
        Buyers::Known(_) => "known buyers",
    }
}

fn key_label(with_keys: bool) -> &'static str {
    if with_keys { "with keys" } else { "without keys" }
}
