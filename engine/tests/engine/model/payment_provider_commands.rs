//! Builds payment commands for the model-based test: webhook events from the payment provider, and task
//! reports (the results of calls to the provider). Most of the commands are valid in the model's current
//! state.

use engine::command::ProviderEvent;
use engine::saga::{PaymentTaskReport, ProviderResult};
use engine::{Command, DurationMillis, ProviderRefundId, RefundId, ReservationId};

use super::fixtures::id_number;
use super::reference::{
    ModelShard, OrderPayment, PaymentAttempt, PaymentStage, Reservation, Transition, needs_state_machine_v2,
};
use super::steps::{ExistingObjectChoice, ProviderResultChoice, pick_from, pick_reservation};
use crate::fixtures::{parse_valid, refund_id, reservation_id};

pub(crate) fn build_task_report(
    reservation_choice: ExistingObjectChoice,
    attempt_choice: Option<u8>,
    last_seen_event: u64,
    result_choice: ProviderResultChoice,
    model: &ModelShard,
) -> Command {
    let is_open =
        |payment: &PaymentAttempt| !matches!(payment.stage, PaymentStage::Closed | PaymentStage::Captured);
    let has_open_attempt = |record: &Reservation| record.payment_attempts.iter().any(is_open);
    let reservation = pick_reservation(reservation_choice, model, has_open_attempt, |record| {
        !record.payment_attempts.is_empty()
    });
    let attempt_count =
        model.reservations.get(&reservation).map_or(1, |record| record.payment_attempts.len());
    let last_attempt = u8::try_from(attempt_count).expect("at most ten payment attempts");
    let attempt = match attempt_choice {
        None => last_attempt,
        Some(7) => last_attempt + 1,
        Some(nth) => 1 + nth % last_attempt,
    };
    let candidates = candidate_results(reservation, attempt);
    let record_and_payment = model.payment_attempt(reservation, attempt);
    let is_overdue = record_and_payment.is_some_and(|(record, payment)| {
        model.now >= payment.authorization_deadline(record.final_payment_deadline())
    });
    let payment = record_and_payment.map(|(_, payment)| payment);
    // For one reservation in three, simulate a buyer who is slow at 3-D Secure. Other commands then have time
    // to abandon the payment, or it times out.
    let waits_for_buyer = id_number(reservation.random_bits()).is_multiple_of(3)
        && payment.is_some_and(|payment| {
            matches!(payment.stage, PaymentStage::Created | PaymentStage::RequiresAction)
        });
    let is_created = payment.is_some_and(|payment| payment.stage == PaymentStage::Created);
    let is_order_id_taken = payment.is_some_and(|payment| model.orders.contains_key(&payment.order));
    let result = match result_choice {
        // The first two arms force rare cases. Each payment attempt carries the id of the order that it would
        // create, and the first arm captures a payment although an order with that id already exists. The
        // second arm reports that a payment is still processing.
        ProviderResultChoice::Advancing(0)
            if is_created && is_order_id_taken && id_number(reservation.random_bits()) % 2 == 1 =>
        {
            ProviderResult::Captured
        }
        ProviderResultChoice::Advancing(0) if is_created && id_number(reservation.random_bits()) % 3 == 1 => {
            ProviderResult::Processing
        }
        ProviderResultChoice::Any(nth) => candidates[usize::from(nth) % candidates.len()].clone(),
        ProviderResultChoice::Advancing(0) if waits_for_buyer && is_overdue => ProviderResult::TimedOut,
        ProviderResultChoice::Advancing(0) if waits_for_buyer => {
            ProviderResult::ActionRequired(parse_valid("{}"))
        }
        ProviderResultChoice::Advancing(nth) => {
            let advancing = candidates
                .iter()
                .filter(|result| payment.is_some_and(|payment| advances_payment(payment, result)));
            let advancing = advancing
                .filter(|result| model.is_state_machine_v2 || !needs_state_machine_v2(result))
                .filter(|result| is_overdue || **result != ProviderResult::TimedOut)
                .collect::<Vec<_>>();
            advancing
                .get(usize::from(nth) % advancing.len().max(1))
                .map_or(ProviderResult::Unchanged, |&result| result.clone())
        }
    };
    Command::ReportTask(PaymentTaskReport {
        reservation,
        attempt,
        marks: Default::default(),
        last_seen_event,
        result,
    })
}

fn advances_payment(payment: &PaymentAttempt, result: &ProviderResult) -> bool {
    match Transition::lookup(payment, result) {
        Transition::Refused | Transition::Unchanged => false,
        Transition::ToStage(stage) => stage != payment.stage,
        _ => true,
    }
}

/// Returns the results that a call to the provider could have. The order matters: among the results that
/// would advance a given payment, the first one leads towards success.
fn candidate_results(reservation: ReservationId, attempt: u8) -> Vec<ProviderResult> {
    let number = id_number(reservation.random_bits());
    let intent = format!("pi-{number}-{attempt}");
    // Vary the payment window (the time that the buyer has to authorize). It can be absent, long, or so short
    // that the test's usual time steps exceed it.
    let started_with_window =
        ProviderResult::StartedWithWindow(DurationMillis(if number % 4 == 1 { 300_000 } else { 1_000 }));
    let (first_start, second_start) = if number.is_multiple_of(4) {
        (ProviderResult::Started, started_with_window)
    } else {
        (started_with_window, ProviderResult::Started)
    };
    vec![
        first_start,
        ProviderResult::Created(parse_valid(&intent)),
        ProviderResult::Authorized { capture_before: None },
        ProviderResult::TimedOut,
        ProviderResult::ActionRequired(parse_valid("{}")),
        ProviderResult::Processing,
        ProviderResult::Captured,
        ProviderResult::CompensationCreated(parse_valid("re-1")),
        ProviderResult::Compensated,
        ProviderResult::Declined(parse_valid("no_money")),
        ProviderResult::Cancelled,
        ProviderResult::CaptureFailed(parse_valid("expired")),
        ProviderResult::CompensationFailed(parse_valid("returned")),
        ProviderResult::CompensationCreated(parse_valid("re-2")),
        ProviderResult::Rejected(parse_valid("bad_card")),
        ProviderResult::RequestFailed(parse_valid("account_invalid")),
        ProviderResult::PartiallyCaptured(if number.is_multiple_of(8) { 0 } else { 100 }),
        second_start,
        ProviderResult::Created(parse_valid("pi-other")),
        ProviderResult::Unchanged,
    ]
}

/// Builds a report of a provider call for a refund. If `has_correct_attempt` is false, the payment attempt
/// number is deliberately one too high.
pub(crate) fn build_refund_report(
    refund_choice: ExistingObjectChoice,
    result_index: u8,
    has_correct_attempt: bool,
    model: &ModelShard,
) -> Command {
    let (refund, reservation, attempt) = pick_refund(refund_choice, model);
    // A refund of an order's whole remainder shrinks if the provider reports that less money remains. That
    // can happen only before the provider creates the refund, and a random result would usually get there
    // first. So force `RefundReduced` (index 6) half of the time.
    let is_reducible = model.refunds.get(&refund).is_some_and(|refund| {
        refund.initially_requested_amount == Some(refund.amount) && refund.provider_refund_id.is_none()
    });
    let result_index = if is_reducible && result_index.is_multiple_of(2) { 6 } else { result_index };
    let results = [
        ProviderResult::RefundSucceeded(refund),
        ProviderResult::RefundCreated(refund, provider_refund_id(refund, false)),
        ProviderResult::RefundCreated(refund, provider_refund_id(refund, true)),
        ProviderResult::RefundFailed(refund, parse_valid("returned")),
        ProviderResult::RefundUnchanged(refund),
        ProviderResult::RefundSucceeded(refund),
        ProviderResult::RefundReduced(refund, 70),
        ProviderResult::RefundReduced(refund, 100),
    ];
    let result = results[usize::from(result_index) % results.len()].clone();
    let attempt = if has_correct_attempt { attempt } else { attempt + 1 };
    Command::ReportTask(PaymentTaskReport {
        reservation,
        attempt,
        marks: Default::default(),
        last_seen_event: u64::from(result_index % 2),
        result,
    })
}

/// Returns the id that the provider assigns when `refund` is sent to it for the first or the second time.
pub(crate) fn provider_refund_id(refund: RefundId, is_second_send: bool) -> ProviderRefundId {
    parse_valid(&format!("re-{}-{}", id_number(refund.random_bits()), 1 + u8::from(is_second_send)))
}

pub(crate) fn build_provider_event(
    reservation_choice: ExistingObjectChoice,
    event_number: u8,
    has_correct_intent: Option<bool>,
    model: &ModelShard,
) -> Command {
    let has_attempts = |record: &Reservation| !record.payment_attempts.is_empty();
    let reservation = pick_reservation(reservation_choice, model, has_attempts, has_attempts);
    let first_intent = model.payment_attempt(reservation, 1).and_then(|(_, payment)| payment.intent.clone());
    let intent = has_correct_intent
        .map(|is_matching| if is_matching { first_intent } else { None }.unwrap_or(parse_valid("pi-other")));
    let event = parse_valid(&format!("evt-{event_number}"));
    Command::ProviderEvent(ProviderEvent { event, reservation, intent, refund: None })
}

pub(crate) fn build_refund_event(
    refund_choice: ExistingObjectChoice,
    event_number: u8,
    has_correct_reservation: bool,
    model: &ModelShard,
) -> Command {
    let (refund, reservation, _) = pick_refund(refund_choice, model);
    let reservation = if has_correct_reservation { reservation } else { reservation_id(0) };
    let event = parse_valid(&format!("evt-{event_number}"));
    Command::ProviderEvent(ProviderEvent { event, reservation, intent: None, refund: Some(refund) })
}

/// Picks a refund and returns it with its reservation and payment attempt number. Usually only orders that
/// were paid through the provider are considered.
fn pick_refund(refund_choice: ExistingObjectChoice, model: &ModelShard) -> (RefundId, ReservationId, u8) {
    let order_payment = |id: &RefundId| &model.orders[&model.refunds[id].order].payment;
    let is_provider_refund = |id: &RefundId| matches!(order_payment(id), OrderPayment::Provider { .. });
    let includes_non_provider_orders =
        matches!(refund_choice, ExistingObjectChoice::Any(nth) if nth % 8 == 0);
    // Skip refunds made in the provider's dashboard: no task report or webhook event carries their ids.
    let own_refunds = model.refunds.keys().copied().filter(|id| !model.refunds[id].is_made_at_provider);
    let refunds =
        own_refunds.filter(|id| includes_non_provider_orders || is_provider_refund(id)).collect::<Vec<_>>();
    let Some(id) = pick_from(&refunds, refund_choice) else {
        return (refund_id(0), reservation_id(0), 1);
    };
    let attempt = match order_payment(&id) {
        OrderPayment::Provider { attempt, .. } => *attempt,
        _ => 1,
    };
    (id, model.orders[&model.refunds[&id].order].reservation, attempt)
}
