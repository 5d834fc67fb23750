//! Generates the moves that make the engine read an order's payment at the provider (a sync), and the reports
//! of those reads.

use engine::command::PaymentChanged;
use engine::saga::{ObservedPayment, ObservedRefund, ProviderResult, TaskReport};
use engine::view::{CaptureStatus, Dispute, RefundStatus};
use engine::{Command, OrderId, ProviderRefundId, RefundId};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::moves::{Pick, pick_order};
use super::provider::provider_refund_id;
use super::reference::{Order, OrderPayment, Shop};
use crate::fixtures::{START, reservation_id, text};

/// What a read finds. It need not be a possible history of the payment.
#[derive(Clone, Debug)]
pub(crate) struct SyncSpec {
    /// The number of the order's latest requests that the read does not cover.
    uncovered: u64,
    /// The captured amount, if it differs from the recorded one.
    captured: Option<u64>,
    /// For each refund that the shop requested, newest first: its status, and whether the provider's refund
    /// comes from a second request with the original amount.
    own_refunds: Vec<Option<(RefundStatus, bool)>>,
    /// For each of [`OUTSIDE_AMOUNTS`], the status of a refund of that amount made directly at the provider.
    outside_refunds: Vec<Option<RefundStatus>>,
    disputes: Vec<Option<&'static str>>,
}

const OUTSIDE_AMOUNTS: [u64; 3] = [30, 70, 100];

pub(crate) fn sync_spec() -> impl Strategy<Value = SyncSpec> {
    use RefundStatus::{Failed, Pending, Succeeded};
    let status = || select(vec![Pending, Succeeded, Succeeded, Failed]);
    let dispute = select(vec!["needs_response", "under_review", "won", "lost", "warning_closed"]);
    (
        select(vec![0, 0, 0, 1, 2]),
        option::weighted(0.1, select(vec![0, 70, u64::MAX])),
        vec(option::weighted(0.8, (status(), prop::bool::weighted(0.25))), 3),
        vec(option::weighted(0.3, status()), OUTSIDE_AMOUNTS.len()),
        vec(option::weighted(0.25, dispute), 2),
    )
        .prop_map(|(uncovered, captured, own_refunds, outside_refunds, disputes)| SyncSpec {
            uncovered,
            captured,
            own_refunds,
            outside_refunds,
            disputes,
        })
}

pub(crate) fn is_provider_paid(order: &Order) -> bool {
    order.capture() != CaptureStatus::External
}

pub(crate) fn payment_changed(pick: Pick, event: u8, shop: &Shop) -> Command {
    let order = shop.orders.get(&pick_order(pick, shop, is_provider_paid));
    let intent = match order.map(|order| &order.payment) {
        Some(OrderPayment::Provider { intent, .. }) => intent.clone(),
        _ => text("pi-other"),
    };
    let reservation = order.map_or(reservation_id(0), |order| order.reservation);
    Command::PaymentChanged(Box::new(PaymentChanged {
        event: text(&format!("evt-{event}")),
        reservation,
        intent,
    }))
}

pub(crate) fn report(pick: Pick, spec: &SyncSpec, shop: &Shop) -> Command {
    let waits = |order: &Order| {
        order.capture() == CaptureStatus::Captured && order.syncs_requested > order.syncs_covered
    };
    let id = pick_order(pick, shop, waits);
    let order = shop.orders.get(&id);
    let attempt = match order.map(|order| &order.payment) {
        Some(OrderPayment::Provider { attempt, .. }) => *attempt,
        _ => 1,
    };
    let dispute = |(number, status): (u8, &Option<&str>)| {
        Some(Dispute {
            id: text(&format!("dp-{number}")),
            status: text((*status)?),
            reason: text("fraudulent"),
            amount: 100,
            evidence_due_by: None,
            created_at: START,
        })
    };
    let payment = ObservedPayment {
        order: id,
        captured: spec.captured.or(order.map(|order| order.paid)).unwrap_or(100),
        refunds: refunds(id, spec, shop),
        disputes: (0..).zip(&spec.disputes).filter_map(dispute).collect(),
    };
    Command::Report(TaskReport {
        reservation: order.map_or(reservation_id(0), |order| order.reservation),
        attempt,
        last_seen_event: order.map_or(0, |order| order.syncs_requested.saturating_sub(spec.uncovered)),
        result: ProviderResult::Synced(Box::new(payment)),
    })
}

fn refunds(order: OrderId, spec: &SyncSpec, shop: &Shop) -> Vec<ObservedRefund> {
    let recorded =
        shop.refunds.iter().rev().filter(|(_, refund)| refund.order == order && !refund.is_outside);
    let own = recorded.zip(&spec.own_refunds).filter_map(|((&id, refund), choice)| {
        let (status, is_second) = (*choice)?;
        // Only a reduced refund can have a different amount at the provider. Invert the flag for such a
        // refund, so that it usually comes from the second request.
        let is_second = is_second != refund.remainder.is_some_and(|original| original != refund.amount);
        let amount = refund.remainder.filter(|_| is_second).unwrap_or(refund.amount);
        Some(observed(provider_refund_id(id, is_second), Some(id), amount, status))
    });
    let outside = OUTSIDE_AMOUNTS.iter().zip(&spec.outside_refunds).filter_map(|(&amount, status)| {
        Some(observed(text(&format!("re-outside-{amount}")), None, amount, (*status)?))
    });
    own.chain(outside).collect()
}

fn observed(
    id: ProviderRefundId,
    requested_as: Option<RefundId>,
    amount: u64,
    status: RefundStatus,
) -> ObservedRefund {
    let error = (status == RefundStatus::Failed).then(|| text("account_closed"));
    ObservedRefund { id, requested_as, amount, status, error }
}
