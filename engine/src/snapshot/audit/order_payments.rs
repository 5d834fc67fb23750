//! Checks that orders, their payments and their refunds are consistent with each other and with the payment
//! sagas. A saga is the record of a reservation's payment attempts.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::{CappedList, OpenAlarm, OpenAlarms};
use crate::containers::{NO_SLOT, StorageSlot};
use crate::snapshot::StateSnapshot;
use crate::state::orders::order::{Order, ProviderPayment};
use crate::state::orders::saga::{PaymentAttempt, PaymentStage, Saga};
use crate::state::reservation::Reservation;
use crate::types::view::{CaptureStatus, OrderStatus, RefundStatus};
use crate::types::{OrderId, ProductId, ReservationId};

/// The result of one replica's payment audit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PaymentAudit {
    /// Known payment problems that need attention. They do not indicate an inconsistent state.
    pub alarms: OpenAlarms,
    /// Inconsistencies in the state. Any entry indicates a bug.
    pub mismatches: CappedList<PaymentMismatch>,
}

/// An inconsistency between an order and its payment.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct PaymentMismatch {
    pub reservation: ReservationId,
    pub order: Option<OrderId>,
    pub kind: MismatchKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum MismatchKind {
    /// No order refers to a payment that is authorized or captured.
    MissingOrder,
    /// The order's capture status differs from the payment's, or the payment is missing.
    CaptureStatus,
    /// The order is cancelled, but its captured amount is not fully refunded or being refunded.
    CancelledButCaptured,
    /// The capture failed, but the order is not cancelled.
    ActiveButCaptureFailed,
    /// The refunds exceed the amount paid.
    OverRefunded,
    /// The order has a refunded amount but was not captured.
    RefundedBeforeCapture,
    /// The order's refund totals differ from the sum of its refunds.
    RefundSum,
    /// More units were returned than bought, or units were returned before the capture finished.
    ReturnedUnits,
}

/// The sums of an order's refunds, in minor units.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct RefundSums {
    succeeded: u64,
    pending: u64,
}

impl PaymentAudit {
    pub fn is_consistent(&self) -> bool {
        self.mismatches.count == 0
    }
}

impl StateSnapshot {
    /// Checks orders against their payments and refunds, and lists the open alarms. Checks all products if
    /// `product` is `None`. Cost: O(records), plus O(log n) for each of the n records that have a payment at
    /// the payment provider.
    pub fn audit_payments(&self, product: Option<&ProductId>) -> PaymentAudit {
        let is_selected =
            |slot: StorageSlot| product.is_none_or(|product| self.products.at(slot).id == *product);
        let mut audit = PaymentAudit::default();
        let mut add_mismatch =
            |reservation, order, kind| audit.mismatches.add(PaymentMismatch { reservation, order, kind });

        for (reservation, saga) in self.reservations_with_saga() {
            if is_selected(reservation.product_slot) {
                audit.alarms.add_saga_alarms(saga, &self.products.at(reservation.product_slot).id);
                for (attempt, payment) in saga.numbered_attempts() {
                    if self.lacks_order(reservation, attempt, payment) {
                        let order = self.order_of(reservation).map(|order| order.id);
                        add_mismatch(reservation.id, order, MismatchKind::MissingOrder);
                    }
                }
            }
        }

        let sagas = self.sagas_by_reservation();
        let refunds = self.refund_sums_by_order();
        for order in self.orders.iter().filter(|order| is_selected(order.product)) {
            audit.alarms.add_order_alarms(order, &self.products.at(order.product).id);
            let refund_sums = refunds.get(&order.id).copied().unwrap_or_default();
            let payment_mismatches = order.provider_payment.iter().flat_map(|order_payment| {
                provider_payment_mismatches(order, order_payment, sagas.get(&order.reservation).copied())
            });
            for kind in payment_mismatches.chain(refund_mismatches(order, refund_sums)) {
                add_mismatch(order.reservation, Some(order.id), kind);
            }
        }

        let unknown_refunds = self.refunds.iter().filter(|refund| refund.is_outcome_unknown());
        let orders = unknown_refunds.map(|refund| self.orders.at(refund.order));
        for order in orders.filter(|order| is_selected(order.product)) {
            if let Some(alarm) = OpenAlarm::for_order(order, &self.products.at(order.product).id) {
                audit.alarms.extension.refund_unknown.add(alarm);
            }
        }

        audit
    }

    /// Returns whether `payment` is authorized or captured, but the reservation has no order that refers to
    /// it.
    fn lacks_order(&self, reservation: &Reservation, attempt: u8, payment: &PaymentAttempt) -> bool {
        let order_payment = self.order_of(reservation).and_then(|order| order.provider_payment.as_ref());
        let is_same_payment = |recorded: &ProviderPayment| {
            recorded.attempt_number == attempt && payment.intent.as_ref() == Some(&recorded.intent)
        };
        matches!(payment.stage, PaymentStage::Authorized | PaymentStage::Captured)
            && !order_payment.is_some_and(|candidate| is_same_payment(candidate))
    }

    fn order_of(&self, reservation: &Reservation) -> Option<&Order> {
        (reservation.order_slot != NO_SLOT).then(|| self.orders.at(reservation.order_slot))
    }

    fn refund_sums_by_order(&self) -> BTreeMap<OrderId, RefundSums> {
        let mut sums = BTreeMap::<OrderId, RefundSums>::new();
        for refund in self.refunds.iter() {
            let sum = sums.entry(self.orders.at(refund.order).id).or_default();
            match refund.status() {
                RefundStatus::Succeeded => sum.succeeded = sum.succeeded.saturating_add(refund.amount),
                RefundStatus::Pending => sum.pending = sum.pending.saturating_add(refund.amount),
                RefundStatus::Failed => {}
            }
        }
        sums
    }
}

fn provider_payment_mismatches(
    order: &Order,
    order_payment: &ProviderPayment,
    saga: Option<&Saga>,
) -> impl Iterator<Item = MismatchKind> {
    let is_cancelled = order.status == OrderStatus::Cancelled;
    let capture = order_payment.capture_status;
    let is_captured = capture == CaptureStatus::Captured;
    let checks = [
        (!capture_matches_saga(order_payment, saga), MismatchKind::CaptureStatus),
        (is_cancelled && is_captured && order.refundable_amount() > 0, MismatchKind::CancelledButCaptured),
        (!is_cancelled && capture == CaptureStatus::Failed, MismatchKind::ActiveButCaptureFailed),
        (!is_captured && order.refunded_amount > 0, MismatchKind::RefundedBeforeCapture),
    ];
    checks.into_iter().filter_map(|(has_failed, kind)| has_failed.then_some(kind))
}

/// Returns whether the capture status in an order's payment record matches the saga's payment attempt.
/// Finished sagas are purged, so a missing saga is valid unless the capture is pending.
fn capture_matches_saga(order_payment: &ProviderPayment, saga: Option<&Saga>) -> bool {
    let Some(saga) = saga else { return order_payment.capture_status != CaptureStatus::Pending };
    let stage = saga.attempt(order_payment.attempt_number).map(|payment| &payment.stage);
    match order_payment.capture_status {
        CaptureStatus::Pending => matches!(stage, Some(PaymentStage::Authorized)),
        CaptureStatus::Captured => matches!(stage, Some(PaymentStage::Captured)),
        CaptureStatus::Failed => {
            matches!(stage, Some(PaymentStage::Unsettled | PaymentStage::Compensating | PaymentStage::Closed))
        }
        CaptureStatus::External => false,
    }
}

fn refund_mismatches(order: &Order, recounted: RefundSums) -> impl Iterator<Item = MismatchKind> {
    let pending =
        order.provider_payment.as_ref().map_or(0, |order_payment| order_payment.pending_refund_amount);
    let recorded = RefundSums { succeeded: order.refunded_amount, pending };
    let is_payment_collected =
        matches!(order.capture_status(), CaptureStatus::Captured | CaptureStatus::External);
    let has_invalid_return = order.returned_units > if is_payment_collected { order.quantity } else { 0 };
    let checks = [
        (is_over_refunded(order, pending), MismatchKind::OverRefunded),
        (has_invalid_return, MismatchKind::ReturnedUnits),
        (recorded != recounted, MismatchKind::RefundSum),
    ];
    checks.into_iter().filter_map(|(has_failed, kind)| has_failed.then_some(kind))
}

/// Returns whether an order's refunds exceed the amount paid.
///
/// The check is looser if someone changed the payment directly at the payment provider. Pending refunds are
/// then ignored, because they can exceed the refundable amount until the provider refuses them. If such an
/// order is waiting for its payment to be read from the provider again, its amounts may be out of date, so
/// this returns `false`.
fn is_over_refunded(order: &Order, pending_refund_amount: u64) -> bool {
    match order.changes_at_provider() {
        None => order.refunded_amount.saturating_add(pending_refund_amount) > order.paid_amount(),
        Some(_) => order.refunded_amount > order.paid_amount() && order.pending_sync_request().is_none(),
    }
}
