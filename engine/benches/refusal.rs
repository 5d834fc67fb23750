//! Measures the cost of refusing an attempt on a sold-out product.
//!
//! The leader checks each attempt before proposing it (`Shard::check_attempt`), so nearly all attempts in a
//! flash sale end there. The check is measured for new and known buyers, with 10^3 and 10^6 live holds. The
//! last case applies a whole batch, as happens when the stock runs out after the attempts were proposed.

mod harness;

use engine::{AHEAD, Command, PaymentMode, Refusal, Span};
use harness::{BATCH, Buyers, Options, ROUNDS, Report, Shop, Spent};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const DAY: Span = Span::from_secs(86_400);

fn main() {
    let options = Options::from_args();
    let report = Report::new("refusal", options);
    for live in [1_000, options.scaled(1_000_000)] {
        let mut shop = sold_out(live);
        let batches = options.scaled(1_000);
        for (name, buyers) in [("new", Buyers::New), ("known", Buyers::Known(live))] {
            let rounds = (0..ROUNDS).map(|_| {
                let batches = (0..batches).map(|_| one(&mut shop, buyers));
                batches.fold(Spent::default(), |sum, spent| sum + spent)
            });
            let spent = Spent::median(&rounds.collect::<Vec<_>>());
            report.each(&format!("checked, {name} buyers, {live} live"), spent, batches * BATCH);
        }
        let rounds = (0..ROUNDS).map(|_| {
            let batch = shop.attempts(BATCH, Buyers::New, true);
            shop.apply(&batch)
        });
        let spent = Spent::median(&rounds.collect::<Vec<_>>());
        report.each(&format!("applied, new buyers, {live} live"), spent, BATCH);
    }
}

/// Returns a shop whose entire stock is in `live` holds.
fn sold_out(live: u64) -> Shop {
    let mut shop = Shop::with(live / 8, DAY, PaymentMode::External);
    shop.fill(live / 8 * 8, false);
    shop
}

/// Times the check of one batch. The batch is built just before, so it is as warm in the cache as a decoded
/// one.
fn one(shop: &mut Shop, buyers: Buyers) -> Spent {
    let asked = shop.attempts(BATCH, buyers, false).proposals.into_iter().map(|proposal| proposal.command);
    let asked: Vec<Command> = asked.collect();
    Spent::on(|| asked.chunks(AHEAD).for_each(|attempts| check(shop, attempts))).0
}

/// Prefetches and checks the attempts, as the leader does with its queue.
fn check(shop: &Shop, attempts: &[Command]) {
    shop.shard.read_ahead(attempts.iter().map(|command| (command, None)));
    for attempt in attempts.iter().filter_map(Command::attempt) {
        let refused = matches!(shop.shard.consider(attempt, false), Err(Refusal::SoldOut { .. }));
        assert!(refused, "the product should be sold out");
    }
}
