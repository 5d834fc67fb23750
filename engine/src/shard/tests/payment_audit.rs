//! Tests that a shard's payment audit detects mismatches between orders and payments.
//!
//! The tests refer to a reservation and its order by the same number. In the shard that
//! `provider_payment_shard` returns, reservations 1 and 2 await authorization, order 3 awaits capture, and
//! order 4 has a pending refund.

use super::*;
use crate::snapshot::{MismatchKind, PaymentAudit, PaymentMismatch};
use crate::state::orders::order::Order;
use crate::state::orders::saga::PaymentStage;
use crate::types::view::{AlarmCounts, CaptureStatus, OrderStatus};

fn audit(shard: &Shard) -> PaymentAudit {
    shard.snapshot().audit_payments(Some(&product_id()))
}

fn change_order(shard: &mut Shard, order_number: u64, change: impl FnOnce(&mut Order)) {
    let slot = shard.orders.find(order_id(order_number)).expect("the order exists");
    shard.orders.change(slot, change);
}

fn set_stage(shard: &mut Shard, reservation_number: u64, stage: PaymentStage) {
    shard
        .sagas
        .update(reservation_id(reservation_number), |saga| saga.attempts[0].set_stage(stage))
        .expect("the saga exists");
}

/// Corrupts the shard and asserts that the audit reports exactly `expected` for reservation
/// `reservation_number`.
fn assert_mismatches(corrupt: impl FnOnce(&mut Shard), reservation_number: u64, expected: &[MismatchKind]) {
    let mut shard = provider_payment_shard();
    assert!(audit(&shard).is_consistent(), "{:?}", audit(&shard));
    corrupt(&mut shard);
    let result = audit(&shard);
    assert!(!result.is_consistent());
    // Reservations 1 and 2 have no order yet.
    let order = (reservation_number > 2).then(|| order_id(reservation_number));
    let mismatch = |&kind| PaymentMismatch { reservation: reservation_id(reservation_number), order, kind };
    assert_eq!(result.mismatches.items, expected.iter().map(mismatch).collect::<Vec<_>>());
    assert_eq!(result.mismatches.count, expected.len() as u64);
    let other_product = parse_text("other");
    assert!(
        shard.snapshot().audit_payments(Some(&other_product)).is_consistent(),
        "other products are unaffected"
    );
}

#[test]
fn detects_order_without_provider_payment() {
    assert_mismatches(
        |shard| change_order(shard, 3, |order| order.provider_payment = None),
        3,
        &[MismatchKind::MissingOrder],
    );
}

#[test]
fn detects_authorization_without_order() {
    assert_mismatches(
        |shard| set_stage(shard, 1, PaymentStage::Authorized),
        1,
        &[MismatchKind::MissingOrder],
    );
    assert_mismatches(|shard| set_stage(shard, 2, PaymentStage::Captured), 2, &[MismatchKind::MissingOrder]);
}

#[test]
fn detects_second_captured_payment() {
    let duplicate_attempt = |shard: &mut Shard| {
        let duplicate =
            |saga: &mut crate::state::orders::saga::Saga| saga.attempts.push(saga.attempts[0].clone());
        shard.sagas.update(reservation_id(4), duplicate).expect("the saga exists");
    };
    assert_mismatches(duplicate_attempt, 4, &[MismatchKind::MissingOrder]);
}

#[test]
fn detects_capture_status_mismatch() {
    assert_mismatches(|shard| set_stage(shard, 3, PaymentStage::Captured), 3, &[MismatchKind::CaptureStatus]);
    assert_mismatches(
        |shard| set_stage(shard, 4, PaymentStage::Compensating),
        4,
        &[MismatchKind::CaptureStatus],
    );
}

#[test]
fn detects_pending_capture_without_saga() {
    let remove_saga = |shard: &mut Shard| drop(shard.sagas.remove(reservation_id(3)));
    assert_mismatches(remove_saga, 3, &[MismatchKind::CaptureStatus]);
    let mut shard = provider_payment_shard();
    shard.sagas.remove(reservation_id(4));
    assert!(audit(&shard).is_consistent(), "a captured order needs no saga");
}

#[test]
fn detects_cancelled_but_captured_order() {
    let cancel_order = |order: &mut Order| {
        order.status = OrderStatus::Cancelled;
        order.amount += 1;
    };
    assert_mismatches(|shard| change_order(shard, 4, cancel_order), 4, &[MismatchKind::CancelledButCaptured]);
    let mut shard = provider_payment_shard();
    change_order(&mut shard, 4, |order| order.status = OrderStatus::Cancelled);
    assert!(audit(&shard).is_consistent(), "the full amount is being refunded");
}

#[test]
fn detects_active_order_with_failed_capture() {
    let fail_capture = |shard: &mut Shard| {
        set_stage(shard, 3, PaymentStage::Unsettled);
        change_order(shard, 3, |order| {
            order.provider_payment.as_mut().expect("the order has a charge").capture_status =
                CaptureStatus::Failed
        });
    };
    assert_mismatches(fail_capture, 3, &[MismatchKind::ActiveButCaptureFailed]);
}

#[test]
fn detects_over_refund() {
    assert_mismatches(
        |shard| change_order(shard, 4, |order| order.amount -= 1),
        4,
        &[MismatchKind::OverRefunded],
    );
}

#[test]
fn over_refund_is_tolerated_only_while_a_payment_sync_is_pending() {
    let over_refund = |shard: &mut Shard, has_pending_sync: bool| {
        change_order(shard, 4, |order| {
            order.refunded_amount = order.amount;
            let provider_changes =
                order.provider_payment.as_mut().expect("the order has a charge").changes_at_provider_mut();
            provider_changes.uncaptured_amount = 1;
            if has_pending_sync {
                provider_changes.sync_requests.increment();
            }
        })
    };
    assert_mismatches(|shard| over_refund(shard, true), 4, &[MismatchKind::RefundSum]);
    let expected = [MismatchKind::OverRefunded, MismatchKind::RefundSum];
    assert_mismatches(|shard| over_refund(shard, false), 4, &expected);
}

#[test]
fn detects_invalid_returned_unit_count() {
    let expected = [MismatchKind::ReturnedUnits];
    assert_mismatches(
        |shard| change_order(shard, 4, |order| order.returned_units = order.quantity + 1),
        4,
        &expected,
    );
    // The capture of order 3 is pending.
    assert_mismatches(|shard| change_order(shard, 3, |order| order.returned_units = 1), 3, &expected);
}

#[test]
fn detects_refund_sum_mismatch() {
    assert_mismatches(
        |shard| change_order(shard, 4, |order| order.refunded_amount = 1),
        4,
        &[MismatchKind::OverRefunded, MismatchKind::RefundSum],
    );
    let clear_pending = |order: &mut Order| {
        order.provider_payment.as_mut().expect("the order has a charge").pending_refund_amount = 0
    };
    assert_mismatches(|shard| change_order(shard, 4, clear_pending), 4, &[MismatchKind::RefundSum]);
    let expected = [MismatchKind::RefundedBeforeCapture, MismatchKind::RefundSum];
    assert_mismatches(|shard| change_order(shard, 3, |order| order.refunded_amount = 1), 3, &expected);
}

#[test]
fn detects_refund_mismatch_on_externally_paid_order() {
    let mut shard = external_payment_shard();
    apply(&mut shard, START_TIME, vec![refund(4)]);
    assert!(audit(&shard).is_consistent(), "{:?}", audit(&shard));
    change_order(&mut shard, 4, |order| order.refunded_amount += 1);
    let kinds: Vec<_> = audit(&shard).mismatches.items.iter().map(|mismatch| mismatch.kind).collect();
    assert_eq!(kinds, [MismatchKind::OverRefunded, MismatchKind::RefundSum]);
}

#[test]
fn open_alarm_is_listed_but_not_a_mismatch() {
    let mut shard = provider_payment_shard();
    let capture_failure_report = task_report(3, ProviderResult::CaptureFailed(parse_text("expired")));
    apply(&mut shard, START_TIME, vec![capture_failure_report]);
    let result = audit(&shard);
    assert!(result.is_consistent());
    assert_eq!(
        result.alarms.counts(),
        AlarmCounts { unsettled: 1, capture_failed: 1, ..AlarmCounts::default() }
    );
    let alarm = &result.alarms.capture_failed.items[0];
    assert_eq!((alarm.reservation, alarm.attempt, &alarm.product), (reservation_id(3), 1, &product_id()));
    assert_eq!(alarm.intent.as_deref(), Some("pi-3"));
    let other_product = parse_text("other");
    let other_product_audit = shard.snapshot().audit_payments(Some(&other_product));
    assert_eq!(other_product_audit.alarms.counts(), AlarmCounts::default(), "other products have no alarms");
}
