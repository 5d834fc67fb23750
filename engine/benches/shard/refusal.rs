//! Measures the cost of refusing a reservation request for a sold-out product.
//!
//! A shard's Raft leader calls `Shard::check_reservation_attempt` before it proposes a request, and that
//! check refuses nearly all requests in a flash sale. The benchmark times the check for new and known buyers,
//! with 10^3 and 10^6 live holds. It also times applying a batch in which every request is refused. Such a
//! batch occurs when the stock runs out after the requests were proposed.

use engine::{Command, PREFETCH_LOOKUP_COUNT, PaymentMode, Refusal};

use crate::{BATCH_SIZE, BuyerMix, DAY, Options, ROUND_COUNT, Reporter, ShardFixture, Timing};

pub(crate) fn run(reporter: &Reporter, options: Options) {
    for live_hold_count in [1_000, options.scaled(1_000_000)] {
        let mut fixture = sold_out_fixture(live_hold_count);
        let batch_count = options.scaled(1_000);
        for (name, buyer_mix) in [("new", BuyerMix::New), ("known", BuyerMix::Existing(live_hold_count))] {
            let rounds = (0..ROUND_COUNT).map(|_| {
                let batches = (0..batch_count).map(|_| time_batch_check(&mut fixture, buyer_mix));
                batches.sum::<Timing>()
            });
            let timing = Timing::median(&rounds.collect::<Vec<_>>());
            reporter.print_per_item(
                &format!("checked, {name} buyers, {live_hold_count} live"),
                timing,
                batch_count * BATCH_SIZE,
            );
        }
        let rounds = (0..ROUND_COUNT).map(|_| {
            let batch = fixture.next_reserve_batch(BATCH_SIZE, BuyerMix::New, true);
            fixture.apply(&batch)
        });
        let timing = Timing::median(&rounds.collect::<Vec<_>>());
        reporter.print_per_item(&format!("applied, new buyers, {live_hold_count} live"), timing, BATCH_SIZE);
    }
}

/// Returns a shard whose entire stock is reserved by `live_hold_count` holds.
fn sold_out_fixture(live_hold_count: u64) -> ShardFixture {
    let mut fixture = ShardFixture::with_terms(live_hold_count / 8, DAY, PaymentMode::External);
    fixture.fill_with_holds(live_hold_count / 8 * 8, false);
    fixture
}

/// Times the check of one batch. The batch is built right before the check, so it is in the CPU cache, as a
/// freshly decoded batch would be.
fn time_batch_check(fixture: &mut ShardFixture, buyer_mix: BuyerMix) -> Timing {
    let commands = fixture
        .next_reserve_batch(BATCH_SIZE, buyer_mix, false)
        .proposals
        .into_iter()
        .map(|proposal| proposal.command);
    let commands: Vec<Command> = commands.collect();
    Timing::measure(|| {
        commands
            .chunks(PREFETCH_LOOKUP_COUNT)
            .for_each(|requests| check_reservation_requests(fixture, requests))
    })
    .0
}

/// Prefetches the state that the reservation requests need and then checks them, as a leader does with queued
/// requests.
fn check_reservation_requests(fixture: &ShardFixture, requests: &[Command]) {
    fixture.shard.prefetch(requests.iter().map(|command| (command, None)));
    for attempt in requests.iter().filter_map(Command::reservation_attempt) {
        let refused =
            matches!(fixture.shard.check_reservation_attempt(attempt, false), Err(Refusal::SoldOut { .. }));
        assert!(refused, "the product should be sold out");
    }
}
