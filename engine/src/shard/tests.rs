//! Tests that corrupt a shard's internal state, and check that the affected product freezes.

mod payment_audit;

use std::fmt::Debug;
use std::str::FromStr;

use super::Shard;
use crate::containers::{NO_SLOT, StorageSlot};
use crate::types::command::{
    AbandonCheckout, AdjustStock, Cancel, Checkout, Command, Confirm, InitShard, Purchase, PutProduct,
    Refund, Reserve,
};
use crate::types::limits::{EXTERNAL_PAYMENT_GRACE, PROVIDER_PAYMENT_GRACE};
use crate::types::saga::{PaymentParams, PaymentTask, PaymentTaskReport, PaymentTaskStep, ProviderResult};
use crate::types::view::ReservationStatus;
use crate::types::{
    AdjustmentId, ApplyOutcome, Batch, ConflictingStatus, DurationMillis, Event, EventPayload,
    INITIAL_STATE_MACHINE_VERSION, Money, OrderId, PaymentMode, ProductId, ProductStatus, Proposal, RefundId,
    Refusal, ReservationId, SaleTerms, ShardId, Stock, UnixMillis,
};

const START_TIME: UnixMillis = UnixMillis(1_000_000);
const HOLD_DURATION: DurationMillis = DurationMillis::from_secs(60);

fn parse_text<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().expect("valid text")
}

fn product_id() -> ProductId {
    parse_text("thing")
}

fn reservation_id(number: u64) -> ReservationId {
    ReservationId::new(ShardId(0), 0, number)
}

fn order_id(number: u64) -> OrderId {
    OrderId::new(ShardId(0), 0, number)
}

fn put_product() -> Command {
    let price = Money { amount: 100, currency: parse_text("usd") };
    let terms = SaleTerms {
        name: parse_text("Thing"),
        price,
        stock: 10,
        max_per_buyer: 10,
        max_per_buyer_in_group: None,
        hold_duration: HOLD_DURATION,
        opens_at: START_TIME,
        closes_at: None,
        payment_mode: PaymentMode::External,
        lane_count: 1,
    };
    Command::PutProduct(Box::new(PutProduct { product: product_id(), terms, if_revision: None }))
}

fn reserve(number: u64) -> Command {
    Command::Reserve(Reserve {
        reservation: reservation_id(number),
        order: order_id(number),
        product: product_id(),
        buyer: parse_text("alice"),
        quantity: 2,
        metadata: Default::default(),
        reference: None,
        order_immediately: false,
        extras: Default::default(),
    })
}

fn cancel(number: u64) -> Command {
    Command::Cancel(Cancel { reservation: reservation_id(number), buyer: None })
}

fn checkout(number: u64) -> Command {
    Command::Checkout(Checkout { reservation: reservation_id(number), buyer: None })
}

fn abandon_checkout(number: u64) -> Command {
    Command::AbandonCheckout(AbandonCheckout { reservation: reservation_id(number), buyer: None })
}

fn confirm(number: u64) -> Command {
    Command::Confirm(Confirm {
        reservation: reservation_id(number),
        buyer: None,
        order: order_id(number),
        payment: parse_text("pay-1"),
        paid: Money { amount: 200, currency: parse_text("usd") },
        options: Default::default(),
    })
}

fn refund(number: u64) -> Command {
    let id = RefundId::new(ShardId(0), 0, number);
    Command::Refund(Refund {
        id,
        order: order_id(number),
        amount: None,
        restock: true,
        lines: Default::default(),
        extension: Default::default(),
    })
}

fn adjust_stock(delta: i64) -> Command {
    let id = AdjustmentId::new(ShardId(0), 0, 1);
    Command::AdjustStock(AdjustStock { id, product: product_id(), delta, reason: parse_text("why") })
}

fn apply(shard: &mut Shard, now: UnixMillis, commands: Vec<Command>) -> (Vec<ApplyOutcome>, Vec<Event>) {
    let proposals = commands.into_iter().map(Proposal::new).collect();
    let (mut outcomes, mut events) = (Vec::new(), Vec::new());
    shard.apply(
        &Batch { now, state_machine_version: INITIAL_STATE_MACHINE_VERSION, proposals },
        &mut outcomes,
        &mut events,
    );
    (outcomes, events)
}

/// Applies the commands and asserts that each was executed.
fn apply_expecting_success(shard: &mut Shard, now: UnixMillis, commands: Vec<Command>) {
    let (outcomes, _) = apply(shard, now, commands);
    assert!(outcomes.iter().all(|outcome| matches!(outcome, ApplyOutcome::Done(_))), "{outcomes:?}");
}

fn reservation_slot(shard: &Shard, number: u64) -> StorageSlot {
    shard.reservations.find(reservation_id(number)).expect("the reservation exists")
}

/// Returns a shard with ten units. Reservations 1 and 2 are held, 3 is being paid, and 4 is an order.
fn external_payment_shard() -> Shard {
    let mut shard = Shard::new(ShardId(0));
    let init = Command::InitShard(InitShard { secret: [1; 16] });
    let commands =
        vec![init, put_product(), reserve(1), reserve(2), reserve(3), reserve(4), checkout(3), confirm(4)];
    apply_expecting_success(&mut shard, START_TIME, commands);
    shard
}

fn stock_mut(shard: &mut Shard) -> &mut Stock {
    let slot = shard.products.find(&[1; 16], "thing").expect("the product exists");
    &mut shard.products.mark_changed_mut(slot).stock
}

fn product_status(shard: &Shard) -> ProductStatus {
    shard.product(&product_id()).expect("the product exists").status
}

/// Asserts that `command` is refused, the product freezes with one event, and the state hash stays correct.
fn assert_freezes(mut shard: Shard, command: Command) -> Shard {
    let before = *stock_mut(&mut shard);
    let (outcomes, events) = apply(&mut shard, START_TIME, vec![command]);
    assert_eq!(outcomes, [ApplyOutcome::Refused(Refusal::SalePaused)]);
    assert!(
        matches!(&events[..], [Event { payload: EventPayload::Product(view), .. }] if view.status == ProductStatus::Frozen)
    );
    let after = *stock_mut(&mut shard);
    assert_eq!(Stock { version: 0, ..before }, Stock { version: 0, ..after });
    let (_, events) = apply(&mut shard, START_TIME, vec![reserve(9)]);
    assert!(events.is_empty(), "the freeze emits only one event");
    assert_eq!(shard.state_hash(), shard.recompute_state_hash());
    shard
}

#[test]
fn any_stock_change_freezes_product_with_inconsistent_stock() {
    for command in [reserve(9), cancel(1), confirm(1), confirm(3), refund(4), adjust_stock(-1)] {
        let mut shard = external_payment_shard();
        stock_mut(&mut shard).total += 1;
        assert_freezes(shard, command);
    }
}

#[test]
fn abandoning_expired_checkout_freezes_on_inconsistent_stock() {
    let mut shard = external_payment_shard();
    apply(&mut shard, START_TIME.after(HOLD_DURATION), vec![]);
    stock_mut(&mut shard).total += 1;
    assert_freezes(shard, abandon_checkout(3));
}

#[test]
fn stock_overflow_or_underflow_freezes_product() {
    let mut shard_without_held_units = external_payment_shard();
    *stock_mut(&mut shard_without_held_units) =
        Stock { total: 2, available: 0, held: 0, sold: 2, version: 7, ..Default::default() };
    assert_freezes(shard_without_held_units, cancel(1));
    let mut shard_with_overflowing_stock = external_payment_shard();
    *stock_mut(&mut shard_with_overflowing_stock) =
        Stock { total: 10, available: u64::MAX, held: 11, sold: 0, version: 7, ..Default::default() };
    assert_freezes(shard_with_overflowing_stock, reserve(9));
}

#[test]
fn hold_without_timer_freezes_product() {
    for command in [cancel(1), checkout(1), confirm(1)] {
        let mut shard = external_payment_shard();
        let slot = reservation_slot(&shard, 1);
        shard.disarm_timer(START_TIME.after(HOLD_DURATION), slot);
        assert_freezes(shard, command);
    }
}

#[test]
fn unpaid_reservation_with_an_order_freezes_product() {
    let mut shard = external_payment_shard();
    let slot = reservation_slot(&shard, 3);
    shard.reservations.at_mut(slot).order_slot = 0;
    let shard = assert_freezes(shard, abandon_checkout(3));
    assert_ne!(shard.reservations.at(slot).order_slot, NO_SLOT);
}

#[test]
fn holds_expire_without_changing_inconsistent_stock() {
    let mut shard = external_payment_shard();
    stock_mut(&mut shard).held = 1;
    let before = *stock_mut(&mut shard);
    let (_, events) = apply(&mut shard, START_TIME.after(HOLD_DURATION), vec![]);
    assert_eq!(product_status(&shard), ProductStatus::Frozen);
    assert_eq!(events.len(), 3, "expected one freeze and two expiries: {events:?}");
    assert_eq!(Stock { version: 0, ..before }, Stock { version: 0, ..*stock_mut(&mut shard) });
    for number in [1, 2] {
        let slot = reservation_slot(&shard, number);
        assert_eq!(shard.reservations.at(slot).status, ReservationStatus::Expired);
    }
    assert_eq!(shard.next_deadline(), Some(START_TIME.after(HOLD_DURATION).after(EXTERNAL_PAYMENT_GRACE)));
}

#[test]
fn timer_of_cancelled_reservation_freezes_product_and_is_dropped() {
    let mut shard = external_payment_shard();
    let slot = reservation_slot(&shard, 1);
    shard.reservations.at_mut(slot).status = ReservationStatus::Cancelled;
    apply(&mut shard, START_TIME.after(HOLD_DURATION), vec![]);
    assert_eq!(product_status(&shard), ProductStatus::Frozen);
    assert!(shard.next_deadline() > Some(START_TIME.after(HOLD_DURATION)));
}

#[test]
fn frozen_product_can_only_be_archived() {
    let mut shard = external_payment_shard();
    stock_mut(&mut shard).total += 1;
    let mut shard = assert_freezes(shard, reserve(9));
    stock_mut(&mut shard).total -= 1;
    let commands = [reserve(9), cancel(1), checkout(1), abandon_checkout(3), confirm(1), refund(4)];
    for command in commands {
        let (outcomes, _) = apply(&mut shard, START_TIME, vec![command]);
        assert_eq!(outcomes, [ApplyOutcome::Refused(Refusal::SalePaused)]);
    }
    let frozen = Refusal::Conflict(ConflictingStatus::Product(ProductStatus::Frozen));
    for command in [
        Command::PauseProduct(product_id()),
        Command::ResumeProduct(product_id()),
        adjust_stock(1),
        put_product(),
    ] {
        let (outcomes, _) = apply(&mut shard, START_TIME, vec![command]);
        assert_eq!(outcomes, [ApplyOutcome::Refused(frozen.clone())]);
    }
    let (outcomes, _) = apply(&mut shard, START_TIME, vec![Command::ArchiveProduct(product_id())]);
    assert!(matches!(outcomes[..], [ApplyOutcome::Done(_)]));
    assert_eq!(product_status(&shard), ProductStatus::Archived);
}

/// Returns a shard whose product is paid through the provider. Reservations 1 and 2 await authorization, 3 is
/// an order awaiting capture, and 4 is an order with a pending refund.
fn provider_payment_shard() -> Shard {
    let mut shard = Shard::new(ShardId(0));
    let Command::PutProduct(mut put) = put_product() else { panic!("expected PutProduct") };
    put.terms.payment_mode = PaymentMode::Provider;
    let mut commands = vec![Command::InitShard(InitShard { secret: [1; 16] }), Command::PutProduct(put)];
    for number in 1..=4 {
        let Command::Reserve(reserve) = reserve(number) else { panic!("expected Reserve") };
        let params = PaymentParams {
            account: parse_text("main"),
            options: Default::default(),
            method: parse_text("visa"),
            return_url: None,
        };
        commands.push(Command::Purchase(Box::new(Purchase { reserve, params })));
        commands.push(task_report(number, ProviderResult::Started));
        commands.push(task_report(number, ProviderResult::Created(parse_text(&format!("pi-{number}")))));
    }
    commands.extend(
        [3, 4].map(|number| task_report(number, ProviderResult::Authorized { capture_before: None })),
    );
    commands.push(task_report(4, ProviderResult::Captured));
    commands.push(refund(4));
    apply_expecting_success(&mut shard, START_TIME, commands);
    shard
}

fn task_report(number: u64, result: ProviderResult) -> Command {
    Command::ReportTask(PaymentTaskReport {
        reservation: reservation_id(number),
        attempt: 1,
        marks: Default::default(),
        last_seen_event: 0,
        result,
    })
}

fn is_cancelling(tasks: &[PaymentTask]) -> bool {
    matches!(tasks, [PaymentTask { step: PaymentTaskStep::Cancel { .. }, .. }])
}

/// Corrupts the stock and applies `command` at `now`. Asserts that the product freezes, the stock is
/// unchanged, and the payment tasks of the given reservation satisfy `is_expected`.
fn assert_freezes_with_payment_tasks(
    now: UnixMillis,
    command: Option<Command>,
    reservation_number: u64,
    is_expected: fn(&[PaymentTask]) -> bool,
) {
    let mut shard = provider_payment_shard();
    stock_mut(&mut shard).total += 1;
    let before = *stock_mut(&mut shard);
    apply_expecting_success(&mut shard, now, command.into_iter().collect());
    assert_eq!(shard.state_hash(), shard.recompute_state_hash());
    assert_eq!(product_status(&shard), ProductStatus::Frozen);
    assert_eq!(Stock { version: 0, ..before }, Stock { version: 0, ..*stock_mut(&mut shard) });
    let tasks = shard.payment_tasks_of(reservation_id(reservation_number)).tasks;
    assert!(is_expected(&tasks), "{tasks:?}");
}

#[test]
fn authorization_is_undone_on_inconsistent_stock() {
    let authorized = task_report(1, ProviderResult::Authorized { capture_before: None });
    assert_freezes_with_payment_tasks(START_TIME, Some(authorized), 1, is_cancelling);
    let captured = task_report(1, ProviderResult::Captured);
    assert_freezes_with_payment_tasks(START_TIME, Some(captured), 1, |tasks| {
        matches!(tasks, [PaymentTask { step: PaymentTaskStep::Compensate { .. }, .. }])
    });
}

#[test]
fn payment_results_are_recorded_on_inconsistent_stock() {
    let failed = task_report(3, ProviderResult::CaptureFailed(parse_text("expired")));
    assert_freezes_with_payment_tasks(START_TIME, Some(failed), 3, is_cancelling);
    let succeeded = task_report(4, ProviderResult::RefundSucceeded(RefundId::new(ShardId(0), 0, 4)));
    assert_freezes_with_payment_tasks(START_TIME, Some(succeeded), 4, <[PaymentTask]>::is_empty);
    let release_by = START_TIME.after(HOLD_DURATION).after(PROVIDER_PAYMENT_GRACE);
    assert_freezes_with_payment_tasks(release_by, None, 1, is_cancelling);
}

#[test]
fn payment_without_timer_creates_no_order() {
    let mut shard = provider_payment_shard();
    let slot = reservation_slot(&shard, 1);
    let deadline = shard.reservation_deadline(slot).expect("the reservation has a deadline");
    shard.disarm_timer(deadline, slot);
    let authorized = task_report(1, ProviderResult::Authorized { capture_before: None });
    apply(&mut shard, START_TIME, vec![authorized]);
    assert_eq!(product_status(&shard), ProductStatus::Frozen);
    assert_eq!(shard.reservations.at(slot).order_slot, NO_SLOT);
    assert!(shard.reservation_deadline(slot) > Some(deadline), "a cancelling payment still has a deadline");
    apply(&mut shard, START_TIME.after(HOLD_DURATION).after(PROVIDER_PAYMENT_GRACE), vec![]);
    assert_eq!(shard.reservations.at(slot).status, ReservationStatus::Expired);
}

#[test]
fn capture_does_not_change_retention_time_of_paid_reservation() {
    let mut shard = provider_payment_shard();
    let slot = reservation_slot(&shard, 3);
    let retained_until = shard.reservations.at(slot).retained_until();
    apply(
        &mut shard,
        START_TIME.after(DurationMillis::from_secs(1)),
        vec![task_report(3, ProviderResult::Captured)],
    );
    assert_eq!(
        (shard.reservation_deadline(slot), shard.reservations.at(slot).retained_until()),
        (None, retained_until)
    );
}

#[test]
fn frozen_product_refuses_payments_and_restocks() {
    let mut shard = provider_payment_shard();
    stock_mut(&mut shard).total += 1;
    apply(&mut shard, START_TIME, vec![reserve(9)]);
    stock_mut(&mut shard).total -= 1;
    let authorized = task_report(1, ProviderResult::Authorized { capture_before: None });
    apply_expecting_success(
        &mut shard,
        START_TIME,
        vec![authorized, task_report(1, ProviderResult::Cancelled)],
    );
    let slot = reservation_slot(&shard, 1);
    assert_eq!(shard.reservations.at(slot).status, ReservationStatus::Held);
    let id = RefundId::new(ShardId(0), 0, 9);
    let refund = Command::Refund(Refund {
        id,
        order: order_id(3),
        amount: None,
        restock: true,
        lines: Default::default(),
        extension: Default::default(),
    });
    let (outcomes, _) = apply(&mut shard, START_TIME, vec![refund]);
    assert_eq!(outcomes, [ApplyOutcome::Refused(Refusal::SalePaused)]);
}

#[test]
fn stale_state_hash_is_detected() {
    let mut shard = external_payment_shard();
    let slot = reservation_slot(&shard, 1);
    shard.reservations.at_mut(slot).quantity += 1;
    assert_ne!(shard.state_hash(), shard.recompute_state_hash());
}
