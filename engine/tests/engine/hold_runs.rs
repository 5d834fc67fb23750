//! Gives runs of holds and single commands the same attempts, and compares all that comes of them.

use engine::access::{AccessCommand, AccessMode, JoinRequest};
use engine::cart::ReserveExtras;
use engine::command::Reserve;
use engine::sale::{SaleSettings, SetSale};
use engine::{
    ApplyOutcome, Batch, Command, DurationMillis, Metadata, PaymentMode, Proposal, ReservationId, SaleTerms,
    Shard, ShardId, UnixMillis, codec,
};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::fixtures::*;

const PRODUCTS: [&str; 8] = ["plain", "gig.a", "gig.b", "gig.c", "gig.free", "gig.wait", "club.a", "club.b"];

fn new_shard(version: u16) -> Shard {
    let settings = SaleSettings { allows_carts: true, ..SaleSettings::default() };
    let commands = [
        Command::Subscribe(parse_valid("shop")),
        put_product("plain", sale_terms(25, 3)),
        put_product("gig.a", sale_terms(40, 4)),
        put_product("gig.b", SaleTerms { max_per_buyer_in_group: Some(2), ..sale_terms(40, 4) }),
        put_product(
            "gig.c",
            SaleTerms { price: usd(7), hold_duration: DurationMillis(60_000), ..sale_terms(20, 2) },
        ),
        put_product(
            "gig.free",
            SaleTerms { price: usd(0), payment_mode: PaymentMode::None, ..sale_terms(9, 2) },
        ),
        put_product_with_waitlist("gig.wait", sale_terms(3, 2)),
        Command::SetSale(Box::new(SetSale { group: parse_valid("gig"), settings, if_revision: 0 })),
        set_quota("gig", "hall", 45, &PRODUCTS[1..6]),
        set_quota("gig", "front", 25, &PRODUCTS[1..3]),
        put_product("club.a", sale_terms(9, 4)),
        put_product("club.b", sale_terms(9, 4)),
        set_quota("club", "room", 6, &PRODUCTS[6..]),
        set_access_mode("club", AccessMode::Queue(queue_settings(3))),
    ];
    shard_after(version, commands)
}

fn keyed(key: u64, hold: Reserve) -> Proposal {
    proposal(u32::try_from(key).ok(), Command::Reserve(hold))
}

fn name_of(number: u64) -> Metadata {
    Metadata::from_sorted(&[("name", &format!("Zoë {number}"))]).expect("valid metadata")
}

/// Builds the proposal after `earlier`: a hold for a new buyer, unless `twist` says otherwise.
fn next_proposal(earlier: &[Proposal], product: &str, twist: u8, pick: u8) -> Proposal {
    let number = earlier.len() as u64;
    let other = number.saturating_sub(u64::from(pick) + 1);
    let regular = parse_valid(&format!("regular-{}", pick % 4));
    let mut hold = reserve_one_unit(number, product, &format!("buyer-{number}"));
    let join = |buyer, request| Proposal::new(access_command(AccessCommand::Join(buyer, request)));

    match twist {
        0..10 => hold.quantity = u32::from(pick % 6),
        10..20 => hold.metadata.0 = name_of(number),
        20..24 => hold.reference = Some(parse_valid("cart-7")),
        24..34 => hold.buyer = regular,
        34..37 => hold.buyer = parse_valid(&format!("buyer-{other}")),
        37 => hold.reservation = reservation_id(other),
        38 => hold.reservation = ReservationId::new(ShardId(0), 1, number),
        39 => hold.order_immediately = true,
        40..43 => {
            let more_lines = Some(vec![(parse_valid("gig.b"), 2)]);
            hold.extras.0 = Some(Box::new(ReserveExtras { more_lines, ..ReserveExtras::default() }));
        }
        43 => return keyed(other, hold),
        44 => return Proposal::new(Command::Reserve(hold)),
        45 => return Proposal { not_after: UnixMillis(0), ..keyed(number, hold) },
        46..48 => {
            return earlier.iter().nth_back(pick.into()).cloned().unwrap_or_else(|| keyed(number, hold));
        }
        48..53 => return Proposal::new(cancel_reservation_command(other)),
        53 => return Proposal::new(Command::PauseProduct(hold.product)),
        54..58 => return Proposal::new(Command::ResumeProduct(hold.product)),
        58 => return Proposal::new(set_quota("gig", "side", 30, &PRODUCTS[2..2 + usize::from(pick % 4)])),
        59..62 => return join(regular, JoinRequest::Queue(parse_valid("club"))),
        62..66 => return join(hold.buyer, JoinRequest::Waitlist { product: hold.product, quantity: 1 }),
        _ => {}
    }
    keyed(number, hold)
}

/// A batch is the seconds since the last one, and the twists and picks of some stretches of one product.
type BatchPlan = (u64, Vec<(usize, Vec<(u8, u8)>)>);

fn batch_plan() -> impl Strategy<Value = BatchPlan> {
    (0..400_u64, vec((0..PRODUCTS.len(), vec((0..140_u8, 0..12_u8), 1..12)), 1..10))
}

fn check_same_results(plans: Vec<BatchPlan>) {
    let [mut leader, mut follower, mut single, mut released] = [5, 5, 5, 4].map(new_shard);
    let mut history = Vec::new();
    let mut now = START_TIME;

    // The last batch purges the records, which shows whether their references were counted.
    for (seconds, stretches) in plans.into_iter().chain([(3_600, Vec::new()), (200_000, Vec::new())]) {
        let start = history.len();
        for (product, attempts) in stretches {
            for (twist, pick) in attempts {
                history.push(next_proposal(&history, PRODUCTS[product], twist, pick));
            }
        }
        now = now.after(DurationMillis::from_secs(seconds));
        let batch = Batch { now, state_machine_version: 5, proposals: history[start..].to_vec() };

        let expected = apply(&mut released, now, batch.proposals.clone());
        assert_eq!(apply_batch(&mut leader, &batch), expected);

        let decoded = codec::decode(&codec::encode(&batch)).expect("a valid batch");
        let mut outcomes = Vec::new();
        follower.apply_without_events(&decoded, &mut outcomes);
        assert_eq!((&decoded, &outcomes), (&batch, &expected.outcomes));

        apply(&mut single, now, []);
        for proposal in batch.proposals {
            apply(&mut single, now, [proposal]);
        }

        let journal = take_decoded_events(&mut released);
        for shard in [&mut leader, &mut follower] {
            assert_eq!(take_decoded_events(shard), journal);
            assert_eq!([shard.state_hash(), shard.recompute_state_hash()], [single.state_hash(); 2]);
            assert_eq!(Vec::from_iter(shard.products()), Vec::from_iter(released.products()));
            assert_eq!(shard.next_deadline(), released.next_deadline());
        }
        assert!(leader.snapshot().chunks().eq(single.snapshot().chunks()));
        assert_eq!(leader.take_changed_stats(), released.take_changed_stats());
        for outcome in &outcomes {
            if let ApplyOutcome::Done(success) | ApplyOutcome::Replayed(success) = outcome {
                assert_eq!(leader.response(success), released.response(success));
            }
        }

        follower = reload_from_snapshot(&follower);
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(5),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn runs_have_the_results_of_single_commands(plans in vec(batch_plan(), 1..7)) {
        check_same_results(plans);
    }
}

/// Returns a batch of holds, and the shard that applied it. Do not change it: `engine/tests/samples/` encodes it.
pub(crate) fn sample_run(version: u16, count: u64) -> (Batch, Shard) {
    let hold = |number| {
        let mut hold = reserve_one_unit(number, "plain", &format!("buyer-{number}"));
        match number {
            3 => hold.metadata.0 = name_of(number),
            4 => hold.reference = Some(parse_valid("cart-7")),
            6 => hold.quantity = 2,
            _ => {}
        }
        Proposal { not_after: START_TIME, ..keyed(number, hold) }
    };
    let batch =
        Batch { now: START_TIME, state_machine_version: version, proposals: (0..count).map(hold).collect() };

    let commands = [put_product("plain", sale_terms(10_000, 2)), Command::Subscribe(parse_valid("shop"))];
    let mut shard = shard_after(version, commands);
    apply_batch(&mut shard, &batch).assert_all_succeeded();
    (batch, shard)
}

#[test]
fn run_is_smaller_in_the_log_and_the_journal_from_rules_5() {
    let [[old_log, old_journal], [log, journal]] = [4, 5].map(|version| {
        let (batch, mut shard) = sample_run(version, 200);
        [codec::encoded_len(&batch), codec::encoded_len(&shard.take_event_blocks())]
    });

    assert!(log * 10 < old_log * 7, "{log} of {old_log}");
    assert!(journal * 2 < old_journal, "{journal} of {old_journal}");
}

#[test]
fn journal_can_be_read_and_cut_within_a_run() {
    let events = take_decoded_events(&mut sample_run(4, 4_000).1);
    let blocks = sample_run(5, 4_000).1.take_event_blocks();
    assert!(blocks.len() > 2);

    for expected in events.chunks(7) {
        let range = expected[0].sequence..=expected[expected.len() - 1].sequence;
        let slices = Vec::from_iter(blocks.iter().filter_map(|block| block.slice(&range)));
        assert!(slices.iter().all(engine::EventBlock::is_well_formed));

        for blocks in [&blocks, &slices] {
            let read = blocks.iter().flat_map(|block| block.events_after(range.start() - 1));
            assert_eq!(Vec::from_iter(read.take(expected.len()).flatten()), expected);
        }
    }
}
