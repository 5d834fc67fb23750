//! Generates commands that test payment syncs. A sync reads an order's captured amount, refunds and disputes
//! from the payment provider. One command requests a sync, and another reports its result.

use engine::command::PaymentChanged;
use engine::saga::{ObservedPayment, ObservedRefund, PaymentTaskReport, ProviderResult};
use engine::view::{CaptureStatus, Dispute, RefundStatus};
use engine::{Command, OrderId, ProviderRefundId, RefundId};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::payment_provider_commands::provider_refund_id;
use super::reference::{ModelShard, Order, OrderPayment};
use super::steps::{ExistingObjectChoice, pick_order};
use crate::fixtures::{START_TIME, parse_valid, reservation_id};

/// The generated result of a sync. It may describe a state that no real payment could reach.
#[derive(Clone, Debug)]
pub(crate) struct SyncSpec {
    /// The number of the order's sync requests that arrived after this sync started, so that it does not
    /// satisfy them.
    late_sync_request_count: u64,
    /// The captured amount to report. `None` reports the amount that the order records.
    captured_amount: Option<u64>,
    /// One item per refund that the engine requested, newest first. `None` omits the refund. A refund can be
    /// sent to the provider twice, and gets a new provider id each time. If the flag is set, the sync reports
    /// the second id, with the amount that was first requested.
    own_refunds: Vec<Option<(RefundStatus, bool)>>,
    /// One status per amount in [`PROVIDER_MADE_REFUND_AMOUNTS`]. `None` omits the refund of that amount.
    provider_made_refunds: Vec<Option<RefundStatus>>,
    dispute_statuses: Vec<Option<&'static str>>,
}

const PROVIDER_MADE_REFUND_AMOUNTS: [u64; 3] = [30, 70, 100];

pub(crate) fn sync_spec() -> impl Strategy<Value = SyncSpec> {
    use RefundStatus::{Failed, Pending, Succeeded};
    let status = || select(vec![Pending, Succeeded, Succeeded, Failed]);
    let dispute = select(vec!["needs_response", "under_review", "won", "lost", "warning_closed"]);
    (
        select(vec![0, 0, 0, 1, 2]),
        option::weighted(0.1, select(vec![0, 70, u64::MAX])),
        vec(option::weighted(0.8, (status(), prop::bool::weighted(0.25))), 3),
        vec(option::weighted(0.3, status()), PROVIDER_MADE_REFUND_AMOUNTS.len()),
        vec(option::weighted(0.25, dispute), 2),
    )
        .prop_map(
            |(
                late_sync_request_count,
                captured_amount,
                own_refunds,
                provider_made_refunds,
                dispute_statuses,
            )| {
                SyncSpec {
                    late_sync_request_count,
                    captured_amount,
                    own_refunds,
                    provider_made_refunds,
                    dispute_statuses,
                }
            },
        )
}

pub(crate) fn is_provider_paid(order: &Order) -> bool {
    order.capture_status() != CaptureStatus::External
}

pub(crate) fn build_payment_changed(
    order_choice: ExistingObjectChoice,
    event_number: u8,
    model: &ModelShard,
) -> Command {
    let order = model.orders.get(&pick_order(order_choice, model, is_provider_paid));
    let intent = match order.map(|order| &order.payment) {
        Some(OrderPayment::Provider { intent, .. }) => intent.clone(),
        _ => parse_valid("pi-other"),
    };
    let reservation = order.map_or(reservation_id(0), |order| order.reservation);
    Command::PaymentChanged(Box::new(PaymentChanged {
        event: parse_valid(&format!("evt-{event_number}")),
        reservation,
        marks: Default::default(),
        intent,
    }))
}

pub(crate) fn build_sync_report(
    order_choice: ExistingObjectChoice,
    spec: &SyncSpec,
    model: &ModelShard,
) -> Command {
    let needs_sync = |order: &Order| {
        order.capture_status() == CaptureStatus::Captured
            && order.sync_request_count > order.answered_sync_request_count
    };
    let id = pick_order(order_choice, model, needs_sync);
    let order = model.orders.get(&id);
    let attempt = match order.map(|order| &order.payment) {
        Some(OrderPayment::Provider { attempt, .. }) => *attempt,
        _ => 1,
    };
    let dispute = |(number, status): (u8, &Option<&str>)| {
        Some(Dispute {
            id: parse_valid(&format!("dp-{number}")),
            status: parse_valid((*status)?),
            reason: parse_valid("fraudulent"),
            amount: 100,
            evidence_due_by: None,
            created_at: START_TIME,
        })
    };
    let payment = ObservedPayment {
        order: id,
        captured_amount: spec.captured_amount.or(order.map(|order| order.paid_amount)).unwrap_or(100),
        refunds: observed_refunds(id, spec, model),
        disputes: (0..).zip(&spec.dispute_statuses).filter_map(dispute).collect(),
    };
    Command::ReportTask(PaymentTaskReport {
        reservation: order.map_or(reservation_id(0), |order| order.reservation),
        attempt,
        marks: Default::default(),
        last_seen_event: order
            .map_or(0, |order| order.sync_request_count.saturating_sub(spec.late_sync_request_count)),
        result: ProviderResult::PaymentObserved(Box::new(payment)),
    })
}

fn observed_refunds(order: OrderId, spec: &SyncSpec, model: &ModelShard) -> Vec<ObservedRefund> {
    let recorded =
        model.refunds.iter().rev().filter(|(_, refund)| refund.order == order && !refund.is_made_at_provider);
    let own = recorded.zip(&spec.own_refunds).filter_map(|((&id, refund), choice)| {
        let (status, is_second_id) = (*choice)?;
        // Report the second id more often for a refund that the engine has reduced (because less remained to
        // refund). Only then does the amount first requested differ from the recorded amount. The generated
        // flag is usually false, so invert it for such a refund.
        let is_second_id = is_second_id
            != refund.initially_requested_amount.is_some_and(|original| original != refund.amount);
        let amount = refund.initially_requested_amount.filter(|_| is_second_id).unwrap_or(refund.amount);
        Some(observed_refund(provider_refund_id(id, is_second_id), Some(id), amount, status))
    });
    let provider_made = PROVIDER_MADE_REFUND_AMOUNTS.iter().zip(&spec.provider_made_refunds).filter_map(
        |(&amount, status)| {
            Some(observed_refund(parse_valid(&format!("re-outside-{amount}")), None, amount, (*status)?))
        },
    );
    own.chain(provider_made).collect()
}

fn observed_refund(
    id: ProviderRefundId,
    own_refund_id: Option<RefundId>,
    amount: u64,
    status: RefundStatus,
) -> ObservedRefund {
    let error = (status == RefundStatus::Failed).then(|| parse_valid("account_closed"));
    ObservedRefund { id, own_refund_id, amount, status, error }
}
