//! Tests of a shard's limits that take many commands to reach, such as the maximum number of idempotency
//! keys, products or reservation edits.

use engine::command::{AdjustStock, Confirm, PutProduct, Reserve, SaveProduct};
use engine::{
    ApplyOutcome, Command, CommandSuccess, ConflictingStatus, EditReservation, InvalidField, ProductDetails,
    Proposal, Refusal, SaleTerms, Shard, ShardId, UnixMillis, limits,
};

use crate::fixtures::{
    INIT_SHARD, START_TIME, UPGRADE_STATE_MACHINE_TO_V2, adjustment_id, apply, cancel_reservation_command,
    order_id, parse_valid, proposal, put_product, reload_from_snapshot, reservation_id, reserve_one_unit,
    sale_terms, usd,
};

struct TestShard {
    shard: Shard,
    now: UnixMillis,
}

impl TestShard {
    fn new() -> TestShard {
        let mut test_shard = TestShard { shard: Shard::new(ShardId(0)), now: START_TIME };
        test_shard.send(None, INIT_SHARD);
        test_shard.send(None, put_open_product("thing"));
        test_shard
    }

    fn send(&mut self, idempotency_key: Option<u32>, command: Command) -> ApplyOutcome {
        self.apply(vec![proposal(idempotency_key, command)]).remove(0)
    }

    fn apply(&mut self, proposals: Vec<Proposal>) -> Vec<ApplyOutcome> {
        apply(&mut self.shard, self.now, proposals).outcomes
    }

    /// Sends a command and asserts that it is executed.
    #[track_caller]
    fn send_expecting_success(&mut self, idempotency_key: Option<u32>, command: Command) {
        apply(&mut self.shard, self.now, [proposal(idempotency_key, command)]).assert_all_succeeded();
    }
}

fn put_open_product(product: &str) -> Command {
    put_product(product, SaleTerms { opens_at: START_TIME, ..sale_terms(1_000, 1) })
}

fn reserve(buyer: &str, reservation_number: u64, quantity: u32) -> Command {
    Command::Reserve(Reserve { quantity, ..reserve_one_unit(reservation_number, "thing", buyer) })
}

fn confirm(reservation_number: u64) -> Command {
    Command::Confirm(Confirm {
        reservation: reservation_id(reservation_number),
        buyer: None,
        order: order_id(reservation_number),
        payment: parse_valid("pay-1"),
        paid: usd(100),
        options: Default::default(),
    })
}

fn adjust_stock(delta: i64) -> Command {
    let (product, reason) = (parse_valid("thing"), parse_valid("why"));
    Command::AdjustStock(AdjustStock { id: adjustment_id(1), product, delta, reason })
}

#[test]
fn buyer_at_idempotency_key_limit_is_refused_and_keeps_old_keys() {
    let mut test_shard = TestShard::new();
    for key in 0..limits::IDEMPOTENCY_KEYS_PER_BUYER / 2 {
        let number = u64::from(key);
        test_shard.send_expecting_success(Some(2 * key), reserve("alice", number, 1));
        test_shard.send_expecting_success(Some(2 * key + 1), cancel_reservation_command(number));
        test_shard.now.0 += 1;
    }
    let too_many_keys = ApplyOutcome::Refused(Refusal::TooManyKeys);
    assert_eq!(test_shard.send(Some(9_000), reserve("alice", 9_000, 1)), too_many_keys);
    assert_eq!(
        test_shard.send(Some(9_000), reserve("alice", 9_000, 0)),
        too_many_keys,
        "takes precedence over an invalid field"
    );
    assert_eq!(
        test_shard.send(Some(0), reserve("alice", 9_000, 2)),
        too_many_keys,
        "takes precedence over a reused key"
    );
    let request = reserve_one_unit(9_000, "thing", "alice");
    let check_on_leader = |has_key| {
        test_shard
            .shard
            .check_reservation_attempt(&request, has_key)
            .map(|availability| availability.available)
    };
    assert_eq!(
        (check_on_leader(true), check_on_leader(false)),
        (Err(Refusal::TooManyKeys), Ok(1_000)),
        "the leader's check should agree with apply"
    );
    let first_result = CommandSuccess::Reserved(reservation_id(0));
    assert_eq!(test_shard.send(Some(0), reserve("alice", 9_000, 1)), ApplyOutcome::Replayed(first_result));

    // Alice is at her key limit. That does not affect requests without a key, other buyers or operators.
    test_shard.send_expecting_success(None, reserve("alice", 9_000, 1));
    // A hold can be cancelled even at the limit, and repeating the cancellation has the same result.
    test_shard.send_expecting_success(Some(9_010), cancel_reservation_command(9_000));
    assert!(
        matches!(test_shard.send(Some(9_010), cancel_reservation_command(9_000)), ApplyOutcome::Done(_)),
        "executed but not recorded"
    );
    test_shard.send_expecting_success(Some(9_001), reserve("bob", 9_001, 1));
    test_shard.send_expecting_success(Some(9_002), adjust_stock(1));

    // Alice's two oldest idempotency records expire after a day, so she can use two new keys.
    test_shard.now = START_TIME.after(limits::RECORD_RETENTION);
    test_shard.send_expecting_success(Some(9_003), reserve("alice", 9_003, 1));
    test_shard.send_expecting_success(Some(9_004), cancel_reservation_command(9_003));
    assert_eq!(test_shard.send(Some(9_005), reserve("alice", 9_005, 1)), too_many_keys);

    // A payment confirmation is accepted even at the key limit, because the buyer has already paid.
    test_shard.send_expecting_success(None, reserve("alice", 9_006, 1));
    test_shard.send_expecting_success(Some(9_011), confirm(9_006));
    test_shard.send_expecting_success(Some(9_011), confirm(9_006));
    assert_eq!(test_shard.shard.state_hash(), test_shard.shard.recompute_state_hash());
}

#[test]
fn operators_share_one_idempotency_key_limit() {
    let mut test_shard = TestShard::new();
    for key in 0..limits::OPERATOR_IDEMPOTENCY_KEYS_PER_SHARD {
        let delta = if key % 2 == 0 { 1 } else { -1 };
        test_shard.send_expecting_success(Some(key), adjust_stock(delta));
    }
    assert_eq!(
        test_shard.send(Some(1_000_000), adjust_stock(1)),
        ApplyOutcome::Refused(Refusal::TooManyKeys)
    );
    test_shard.send_expecting_success(Some(1_000_000), reserve("alice", 1, 1));
    assert!(matches!(test_shard.send(Some(7), adjust_stock(-1)), ApplyOutcome::Replayed(_)));
}

#[test]
fn products_per_shard_are_limited() {
    let mut test_shard = TestShard::new();
    for number in 1..limits::PRODUCTS_PER_SHARD {
        test_shard.send_expecting_success(None, put_open_product(&format!("p-{number}")));
    }
    assert_eq!(
        test_shard.send(None, put_open_product("one-more")),
        ApplyOutcome::Refused(Refusal::Invalid(InvalidField::Products))
    );
    test_shard.send_expecting_success(None, put_open_product("p-1"));
    assert_eq!(test_shard.shard.take_changed_products().len(), limits::PRODUCTS_PER_SHARD);
}

#[test]
fn hold_gets_a_deadline_when_the_clock_is_at_its_maximum() {
    let mut test_shard = TestShard::new();
    test_shard.now = UnixMillis::NEVER;
    test_shard.send_expecting_success(Some(1), reserve("alice", 1, 1));
    let deadline = test_shard.shard.next_deadline().expect("the hold has a deadline");
    assert!(deadline > test_shard.shard.now() && deadline < UnixMillis::NEVER);
    test_shard.send_expecting_success(Some(2), cancel_reservation_command(1));
    assert_eq!(test_shard.shard.next_deadline(), None);
}

/// A shard with many buyers prefetches: before it applies a batch, it loads the batch's records into the CPU
/// cache. The outcomes must equal those of applying the commands one at a time.
#[test]
fn prefetching_does_not_change_outcomes() {
    const BUYER_COUNT: u32 = 20_000;
    let (mut batched_shard, mut unbatched_shard) = (TestShard::new(), TestShard::new());
    for test_shard in [&mut batched_shard, &mut unbatched_shard] {
        test_shard.send(None, adjust_stock(i64::from(BUYER_COUNT)));
        let reserve_proposal =
            |number: u32| proposal(Some(number), reserve(&buyer_id(number), u64::from(number), 1));
        apply(&mut test_shard.shard, test_shard.now, (0..BUYER_COUNT).map(reserve_proposal))
            .assert_all_succeeded();
    }
    let scattered_number = |index: u32| u64::from(index).wrapping_mul(7_919) % u64::from(BUYER_COUNT);
    let mixed_proposal = |index: u32| match index % 8 {
        0 => proposal(Some(index), cancel_reservation_command(scattered_number(index))),
        1 => proposal(None, confirm(scattered_number(index))),
        2 => proposal(Some(index / 2), reserve(&buyer_id(index / 2), u64::from(index / 2), 1)),
        3 => proposal(None, reserve(&buyer_id(index), u64::from(BUYER_COUNT + index), 1)),
        4 => proposal(None, reserve(&buyer_id(BUYER_COUNT + index), u64::from(BUYER_COUNT + index), 1)),
        5 => proposal(None, reserve("another-buyer", scattered_number(index), 1)),
        6 => proposal(Some(index), cancel_reservation_command(u64::from(3 * BUYER_COUNT + index))),
        _ => proposal(Some(BUYER_COUNT + index), adjust_stock(1)),
    };
    let proposals = || (0..BUYER_COUNT).map(mixed_proposal);
    let outcomes = batched_shard.apply(proposals().collect());
    assert_eq!(
        outcomes,
        proposals().flat_map(|command| unbatched_shard.apply(vec![command])).collect::<Vec<_>>()
    );
    assert_eq!(batched_shard.shard.state_hash(), unbatched_shard.shard.state_hash());
    let count_outcomes =
        |predicate: fn(&ApplyOutcome) -> bool| outcomes.iter().filter(|outcome| predicate(outcome)).count();
    assert!(count_outcomes(|outcome| matches!(outcome, ApplyOutcome::Done(_))) > 5_000);
    assert!(count_outcomes(|outcome| matches!(outcome, ApplyOutcome::Replayed(_))) > 1_000);
    assert!(count_outcomes(|outcome| matches!(outcome, ApplyOutcome::Refused(_))) > 5_000);
}

fn buyer_id(number: u32) -> String {
    format!("buyer-{number}")
}

#[test]
fn provider_cursor_limit_refuses_only_new_accounts() {
    let advance_cursor =
        |number: usize| Command::AdvanceProviderCursor(parse_valid(&format!("account-{number}")), START_TIME);
    let mut test_shard = TestShard::new();
    test_shard.send_expecting_success(None, UPGRADE_STATE_MACHINE_TO_V2);
    (0..limits::PROVIDER_CURSORS_MAX)
        .for_each(|number| test_shard.send_expecting_success(None, advance_cursor(number)));
    let refused = ApplyOutcome::Refused(Refusal::Invalid(InvalidField::ProviderCursors));
    assert_eq!(test_shard.send(None, advance_cursor(limits::PROVIDER_CURSORS_MAX)), refused);
    test_shard.send_expecting_success(None, advance_cursor(0));
}

#[test]
fn buyer_edit_limit_survives_a_reload_and_does_not_apply_to_the_shop() {
    let mut test_shard = TestShard::new();
    test_shard.send_expecting_success(None, UPGRADE_STATE_MACHINE_TO_V2);
    let terms = SaleTerms { opens_at: START_TIME, ..sale_terms(1_000, 2) };
    let put = PutProduct { product: parse_valid("thing"), terms, if_revision: None };
    let details = ProductDetails { buyer_can_edit: true, ..ProductDetails::default() };
    test_shard.send_expecting_success(
        None,
        Command::SaveProduct(Box::new(SaveProduct {
            put,
            details,
            inherited: Default::default(),
            paused: None,
        })),
    );
    test_shard.send_expecting_success(None, reserve("alice", 1, 1));
    let edit = |number: u8, is_from_buyer| {
        let (reservation, quantity) = (reservation_id(1), Some(2 - u32::from(number % 2)));
        Command::EditReservation(Box::new(EditReservation {
            reservation,
            is_from_buyer,
            quantity,
            ..EditReservation::default()
        }))
    };
    (0..limits::BUYER_EDITS_MAX)
        .for_each(|number| test_shard.send_expecting_success(None, edit(number, true)));
    test_shard.shard = reload_from_snapshot(&test_shard.shard);
    let refused = ApplyOutcome::Refused(Refusal::Conflict(ConflictingStatus::BuyerEditsExhausted));
    assert_eq!(test_shard.send(None, edit(0, true)), refused);
    test_shard.send_expecting_success(None, edit(0, false));
}
