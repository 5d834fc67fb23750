//! Tests that corrupt the internal state, and check that the product freezes (is taken off sale).

mod charges;

use std::fmt::Debug;
use std::str::FromStr;

use super::Shard;
use crate::state::{NO_SLOT, Slot};
use crate::types::command::{
    AdjustStock, Cancel, Checkout, Command, Confirm, InitShard, Purchase, PutProduct, Refund, Release,
    Reserve,
};
use crate::types::saga::{PaymentParams, ProviderResult, Task, TaskReport, TaskStep};
use crate::types::view::ReservationStatus;
use crate::types::{
    AdjustmentId, Batch, ConflictState, Event, EventPayload, INITIAL_RULES_VERSION, LogDuration, LogTime,
    Money, OrderId, Outcome, PaymentMode, ProductId, ProductStatus, Proposal, RefundId, Refusal,
    ReservationId, SaleTerms, ShardId, Stock,
};

const START: LogTime = LogTime(1_000_000);
const HOLD_DURATION: LogDuration = LogDuration::from_secs(60);

fn text<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().expect("valid text")
}

fn product() -> ProductId {
    text("thing")
}

fn reservation(number: u64) -> ReservationId {
    ReservationId::new(ShardId(0), 0, number)
}

fn order(number: u64) -> OrderId {
    OrderId::new(ShardId(0), 0, number)
}

fn put_product() -> Command {
    let price = Money { amount: 100, currency: text("usd") };
    let terms = SaleTerms {
        name: text("Thing"),
        price,
        stock: 10,
        max_per_buyer: 10,
        max_per_buyer_in_group: None,
        hold: HOLD_DURATION,
        opens_at: START,
        closes_at: None,
        payment: PaymentMode::External,
        lanes: 1,
    };
    Command::PutProduct(Box::new(PutProduct { product: product(), terms, if_revision: None }))
}

fn reserve(number: u64) -> Command {
    Command::Reserve(Reserve {
        reservation: reservation(number),
        order: order(number),
        product: product(),
        buyer: text("alice"),
        quantity: 2,
        metadata: Default::default(),
        reference: None,
        order_immediately: false,
    })
}

fn cancel(number: u64) -> Command {
    Command::Cancel(Cancel { reservation: reservation(number), buyer: None })
}

fn checkout(number: u64) -> Command {
    Command::Checkout(Checkout { reservation: reservation(number), buyer: None })
}

fn release(number: u64) -> Command {
    Command::Release(Release { reservation: reservation(number), buyer: None })
}

fn confirm(number: u64) -> Command {
    Command::Confirm(Confirm {
        reservation: reservation(number),
        buyer: None,
        order: order(number),
        payment: text("pay-1"),
        paid: Money { amount: 200, currency: text("usd") },
    })
}

fn refund(number: u64) -> Command {
    let id = RefundId::new(ShardId(0), 0, number);
    Command::Refund(Refund { id, order: order(number), amount: None, restock: true })
}

fn adjust(delta: i64) -> Command {
    let id = AdjustmentId::new(ShardId(0), 0, 1);
    Command::AdjustStock(AdjustStock { id, product: product(), delta, reason: text("why") })
}

fn apply(shard: &mut Shard, now: LogTime, commands: Vec<Command>) -> (Vec<Outcome>, Vec<Event>) {
    let proposals = commands.into_iter().map(Proposal::new).collect();
    let (mut outcomes, mut events) = (Vec::new(), Vec::new());
    shard.apply(&Batch { now, rules_version: INITIAL_RULES_VERSION, proposals }, &mut outcomes, &mut events);
    (outcomes, events)
}

/// Applies the commands and asserts that each was executed.
fn apply_all(shard: &mut Shard, now: LogTime, commands: Vec<Command>) {
    let (outcomes, _) = apply(shard, now, commands);
    assert!(outcomes.iter().all(|outcome| matches!(outcome, Outcome::Done(_))), "{outcomes:?}");
}

fn slot_of(shard: &Shard, number: u64) -> Slot {
    shard.reservations.find(reservation(number)).expect("the reservation exists")
}

/// Returns a shard with ten units. Reservations 1 and 2 are held, 3 is being paid, and 4 is an order.
fn shard() -> Shard {
    let mut shard = Shard::new(ShardId(0));
    let init = Command::InitShard(InitShard { secret: [1; 16] });
    let commands =
        vec![init, put_product(), reserve(1), reserve(2), reserve(3), reserve(4), checkout(3), confirm(4)];
    apply_all(&mut shard, START, commands);
    shard
}

fn stock_mut(shard: &mut Shard) -> &mut Stock {
    let slot = shard.products.find(&[1; 16], "thing").expect("the product exists");
    &mut shard.products.change(slot).stock
}

fn status(shard: &Shard) -> ProductStatus {
    shard.product(&product()).expect("the product exists").status
}

/// Asserts that `command` is refused, the product freezes with one event, and the state hash stays correct.
fn assert_freezes(mut shard: Shard, command: Command) -> Shard {
    let before = *stock_mut(&mut shard);
    let (outcomes, events) = apply(&mut shard, START, vec![command]);
    assert_eq!(outcomes, [Outcome::Refused(Refusal::SalePaused)]);
    assert!(
        matches!(&events[..], [Event { payload: EventPayload::Product(view), .. }] if view.status == ProductStatus::Frozen)
    );
    let after = *stock_mut(&mut shard);
    assert_eq!(Stock { version: 0, ..before }, Stock { version: 0, ..after });
    let (_, events) = apply(&mut shard, START, vec![reserve(9)]);
    assert!(events.is_empty(), "the freeze emits only one event");
    assert_eq!(shard.hash(), shard.recomputed_hash());
    shard
}

#[test]
fn inconsistent_stock_freezes_on_any_movement() {
    for command in [reserve(9), cancel(1), confirm(1), confirm(3), refund(4), adjust(-1)] {
        let mut shard = shard();
        stock_mut(&mut shard).total += 1;
        assert_freezes(shard, command);
    }
}

#[test]
fn late_release_freezes_on_inconsistent_stock() {
    let mut shard = shard();
    apply(&mut shard, START.after(HOLD_DURATION), vec![]);
    stock_mut(&mut shard).total += 1;
    assert_freezes(shard, release(3));
}

#[test]
fn counters_never_wrap() {
    let mut none_held = shard();
    *stock_mut(&mut none_held) = Stock { total: 2, available: 0, held: 0, sold: 2, version: 7 };
    assert_freezes(none_held, cancel(1));
    let mut overflowing = shard();
    *stock_mut(&mut overflowing) = Stock { total: 10, available: u64::MAX, held: 11, sold: 0, version: 7 };
    assert_freezes(overflowing, reserve(9));
}

#[test]
fn hold_without_timer_freezes_product() {
    for command in [cancel(1), checkout(1), confirm(1)] {
        let mut shard = shard();
        let slot = slot_of(&shard, 1);
        shard.timers.disarm(START.after(HOLD_DURATION), slot);
        assert_freezes(shard, command);
    }
}

#[test]
fn hold_with_order_freezes_product() {
    let mut shard = shard();
    let slot = slot_of(&shard, 3);
    shard.reservations.at_mut(slot).order = 0;
    let shard = assert_freezes(shard, release(3));
    assert_ne!(shard.reservations.at(slot).order, NO_SLOT);
}

#[test]
fn holds_expire_without_changing_inconsistent_stock() {
    let mut shard = shard();
    stock_mut(&mut shard).held = 1;
    let before = *stock_mut(&mut shard);
    let (_, events) = apply(&mut shard, START.after(HOLD_DURATION), vec![]);
    assert_eq!(status(&shard), ProductStatus::Frozen);
    assert_eq!(events.len(), 3, "expected one freeze and two expiries: {events:?}");
    assert_eq!(Stock { version: 0, ..before }, Stock { version: 0, ..*stock_mut(&mut shard) });
    for number in [1, 2] {
        let slot = slot_of(&shard, number);
        assert_eq!(shard.reservations.at(slot).status, ReservationStatus::Expired);
    }
    assert_eq!(shard.next_deadline(), Some(START.after(HOLD_DURATION).after(crate::limits::EXTERNAL_GRACE)));
}

#[test]
fn timer_of_final_reservation_is_dropped() {
    let mut shard = shard();
    let slot = slot_of(&shard, 1);
    shard.reservations.at_mut(slot).status = ReservationStatus::Cancelled;
    apply(&mut shard, START.after(HOLD_DURATION), vec![]);
    assert_eq!(status(&shard), ProductStatus::Frozen);
    assert!(shard.next_deadline() > Some(START.after(HOLD_DURATION)));
}

#[test]
fn frozen_product_can_only_be_archived() {
    let mut shard = shard();
    stock_mut(&mut shard).total += 1;
    let mut shard = assert_freezes(shard, reserve(9));
    stock_mut(&mut shard).total -= 1;
    let commands = [reserve(9), cancel(1), checkout(1), release(3), confirm(1), refund(4)];
    for command in commands {
        let (outcomes, _) = apply(&mut shard, START, vec![command]);
        assert_eq!(outcomes, [Outcome::Refused(Refusal::SalePaused)]);
    }
    let frozen = Refusal::Conflict(ConflictState::Product(ProductStatus::Frozen));
    for command in
        [Command::PauseProduct(product()), Command::ResumeProduct(product()), adjust(1), put_product()]
    {
        let (outcomes, _) = apply(&mut shard, START, vec![command]);
        assert_eq!(outcomes, [Outcome::Refused(frozen.clone())]);
    }
    let (outcomes, _) = apply(&mut shard, START, vec![Command::ArchiveProduct(product())]);
    assert!(matches!(outcomes[..], [Outcome::Done(_)]));
    assert_eq!(status(&shard), ProductStatus::Archived);
}

/// Returns a shard whose product is paid through the provider. Reservations 1 and 2 await authorization, 3 is
/// an order awaiting capture, and 4 is an order with a pending refund.
fn provider_shard() -> Shard {
    let mut shard = Shard::new(ShardId(0));
    let Command::PutProduct(mut put) = put_product() else { panic!("expected PutProduct") };
    put.terms.payment = PaymentMode::Provider;
    let mut commands = vec![Command::InitShard(InitShard { secret: [1; 16] }), Command::PutProduct(put)];
    for number in 1..=4 {
        let Command::Reserve(reserve) = reserve(number) else { panic!("expected Reserve") };
        let params = PaymentParams {
            account: text("main"),
            options: Default::default(),
            method: text("visa"),
            return_url: None,
        };
        commands.push(Command::Purchase(Box::new(Purchase { reserve, params })));
        commands.push(report(number, ProviderResult::Started));
        commands.push(report(number, ProviderResult::Created(text(&format!("pi-{number}")))));
    }
    commands.extend([3, 4].map(|number| report(number, ProviderResult::Authorized { capture_before: None })));
    commands.push(report(4, ProviderResult::Captured));
    commands.push(refund(4));
    apply_all(&mut shard, START, commands);
    shard
}

fn report(number: u64, result: ProviderResult) -> Command {
    Command::Report(TaskReport { reservation: reservation(number), attempt: 1, last_seen_event: 0, result })
}

fn is_cancelling(tasks: &[Task]) -> bool {
    matches!(tasks, [Task { step: TaskStep::Cancel { .. }, .. }])
}

/// Corrupts the stock and applies `command` at `now`. Asserts that the product freezes, the stock is
/// unchanged, and the tasks of reservation `number` satisfy `is_expected`.
fn assert_freezes_and_continues(
    now: LogTime,
    command: Option<Command>,
    number: u64,
    is_expected: fn(&[Task]) -> bool,
) {
    let mut shard = provider_shard();
    stock_mut(&mut shard).total += 1;
    let before = *stock_mut(&mut shard);
    apply_all(&mut shard, now, command.into_iter().collect());
    assert_eq!(shard.hash(), shard.recomputed_hash());
    assert_eq!(status(&shard), ProductStatus::Frozen);
    assert_eq!(Stock { version: 0, ..before }, Stock { version: 0, ..*stock_mut(&mut shard) });
    let tasks = shard.tasks_of(reservation(number)).tasks;
    assert!(is_expected(&tasks), "{tasks:?}");
}

#[test]
fn authorization_is_undone_on_inconsistent_stock() {
    let authorized = report(1, ProviderResult::Authorized { capture_before: None });
    assert_freezes_and_continues(START, Some(authorized), 1, is_cancelling);
    let captured = report(1, ProviderResult::Captured);
    assert_freezes_and_continues(START, Some(captured), 1, |tasks| {
        matches!(tasks, [Task { step: TaskStep::Compensate { .. }, .. }])
    });
}

#[test]
fn payment_results_are_recorded_on_inconsistent_stock() {
    let failed = report(3, ProviderResult::CaptureFailed(text("expired")));
    assert_freezes_and_continues(START, Some(failed), 3, is_cancelling);
    let succeeded = report(4, ProviderResult::RefundSucceeded(RefundId::new(ShardId(0), 0, 4)));
    assert_freezes_and_continues(START, Some(succeeded), 4, <[Task]>::is_empty);
    let release_by = START.after(HOLD_DURATION).after(crate::limits::PROVIDER_GRACE);
    assert_freezes_and_continues(release_by, None, 1, is_cancelling);
}

#[test]
fn payment_without_timer_creates_no_order() {
    let mut shard = provider_shard();
    let slot = slot_of(&shard, 1);
    let deadline = shard.reservation_deadline(slot).expect("the reservation has a deadline");
    shard.timers.disarm(deadline, slot);
    let authorized = report(1, ProviderResult::Authorized { capture_before: None });
    apply(&mut shard, START, vec![authorized]);
    assert_eq!(status(&shard), ProductStatus::Frozen);
    assert_eq!(shard.reservations.at(slot).order, NO_SLOT);
    assert!(shard.reservation_deadline(slot) > Some(deadline), "a cancelling payment still has a deadline");
    apply(&mut shard, START.after(HOLD_DURATION).after(crate::limits::PROVIDER_GRACE), vec![]);
    assert_eq!(shard.reservations.at(slot).status, ReservationStatus::Expired);
}

#[test]
fn saga_update_keeps_retention_of_final_reservation() {
    let mut shard = provider_shard();
    let slot = slot_of(&shard, 3);
    let retained_until = shard.reservations.at(slot).retained_until();
    apply(&mut shard, START.after(LogDuration::from_secs(1)), vec![report(3, ProviderResult::Captured)]);
    assert_eq!(
        (shard.reservation_deadline(slot), shard.reservations.at(slot).retained_until()),
        (None, retained_until)
    );
}

#[test]
fn frozen_product_refuses_payments_and_restocks() {
    let mut shard = provider_shard();
    stock_mut(&mut shard).total += 1;
    apply(&mut shard, START, vec![reserve(9)]);
    stock_mut(&mut shard).total -= 1;
    let authorized = report(1, ProviderResult::Authorized { capture_before: None });
    apply_all(&mut shard, START, vec![authorized, report(1, ProviderResult::Cancelled)]);
    let slot = slot_of(&shard, 1);
    assert_eq!(shard.reservations.at(slot).status, ReservationStatus::Held);
    let id = RefundId::new(ShardId(0), 0, 9);
    let refund = Command::Refund(Refund { id, order: order(3), amount: None, restock: true });
    let (outcomes, _) = apply(&mut shard, START, vec![refund]);
    assert_eq!(outcomes, [Outcome::Refused(Refusal::SalePaused)]);
}

#[test]
fn stale_state_hash_is_detected() {
    let mut shard = shard();
    let slot = slot_of(&shard, 1);
    shard.reservations.at_mut(slot).quantity += 1;
    assert_ne!(shard.hash(), shard.recomputed_hash());
}
