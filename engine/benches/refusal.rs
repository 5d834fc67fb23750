//! Measures the cost of refusing a reservation request for a sold-out product.
//!
//! The leader checks each request before proposing it (`Shard::check_attempt`), so nearly all requests in a
//! flash sale end there. The check is measured for new and known buyers, with 10^3 and 10^6 live holds
//! (unpaid reservations). The last case applies a whole batch, as happens when the stock runs out after the
//! requests were proposed.

mod harness;

use engine::{Command, PREFETCH_WINDOW, PaymentMode, Refusal};
use harness::{BATCH, Buyers, DAY, Options, ROUNDS, Report, Shop, Timing};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    let options = Options::from_args();
    let report = Report::new("refusal", options);
    for live in [1_000, options.scaled(1_000_000)] {
        let mut shop = sold_out_shop(live);
        let batches = options.scaled(1_000);
        for (name, buyers) in [("new", Buyers::New), ("known", Buyers::Known(live))] {
            let rounds = (0..ROUNDS).map(|_| {
                let batches = (0..batches).map(|_| time_batch(&mut shop, buyers));
                batches.sum::<Timing>()
            });
            let timing = Timing::median(&rounds.collect::<Vec<_>>());
            report.per_item(&format!("checked, {name} buyers, {live} live"), timing, batches * BATCH);
        }
        let rounds = (0..ROUNDS).map(|_| {
            let batch = shop.attempts(BATCH, Buyers::New, true);
            shop.apply(&batch)
        });
        let timing = Timing::median(&rounds.collect::<Vec<_>>());
        report.per_item(&format!("applied, new buyers, {live} live"), timing, BATCH);
    }
}

/// Returns a shop whose entire stock is in `live` holds.
fn sold_out_shop(live: u64) -> Shop {
    let mut shop = Shop::with(live / 8, DAY, PaymentMode::External);
    shop.fill(live / 8 * 8, false);
    shop
}

/// Times the check of one batch. The batch is built just before, so it is in the CPU cache, as a freshly
/// decoded batch would be.
fn time_batch(shop: &mut Shop, buyers: Buyers) -> Timing {
    let commands = shop.attempts(BATCH, buyers, false).proposals.into_iter().map(|proposal| proposal.command);
    let commands: Vec<Command> = commands.collect();
    Timing::measure(|| commands.chunks(PREFETCH_WINDOW).for_each(|attempts| check(shop, attempts))).0
}

/// Prefetches and checks the reservation requests, as the leader does with its queue.
fn check(shop: &Shop, attempts: &[Command]) {
    shop.shard.prefetch(attempts.iter().map(|command| (command, None)));
    for attempt in attempts.iter().filter_map(Command::attempt) {
        let refused = matches!(shop.shard.check_attempt(attempt, false), Err(Refusal::SoldOut { .. }));
        assert!(refused, "the product should be sold out");
    }
}
