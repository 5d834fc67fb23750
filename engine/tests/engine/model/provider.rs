//! Builds the payment provider's events, and task reports (the results of calls to the provider). Most are
//! valid for the current state.

use engine::command::ProviderEvent;
use engine::saga::{ProviderResult, TaskReport};
use engine::{Command, LogDuration, ProviderRefundId, RefundId, ReservationId};

use super::fixtures::id_number;
use super::moves::{Pick, ResultChoice, pick_from, pick_reservation};
use super::reference::{OrderPayment, PaymentAttempt, Reservation, Shop, Stage, Transition, needs_rules_2};
use crate::fixtures::{refund_id, reservation_id, text};

pub(crate) fn report(
    pick: Pick,
    attempt: Option<u8>,
    last_seen_event: u64,
    choice: ResultChoice,
    shop: &Shop,
) -> Command {
    let is_open = |payment: &PaymentAttempt| !matches!(payment.stage, Stage::Closed | Stage::Captured);
    let has_open_attempt = |record: &Reservation| record.attempts.iter().any(is_open);
    let reservation = pick_reservation(pick, shop, has_open_attempt, |record| !record.attempts.is_empty());
    let last = shop.reservations.get(&reservation).map_or(1, |record| record.attempts.len());
    let last = u8::try_from(last).expect("at most ten payment attempts");
    let attempt = match attempt {
        None => last,
        Some(7) => last + 1,
        Some(nth) => 1 + nth % last,
    };
    let candidates = candidate_results(reservation, attempt);
    let found = shop.payment_attempt(reservation, attempt);
    let is_overdue = found.is_some_and(|(record, payment)| shop.now >= payment.pay_by(record.release_by()));
    let payment = found.map(|(_, payment)| payment);
    // One buyer in three is slow at 3-D Secure, which leaves time to abandon the payment or to time it out.
    let waits_for_buyer = id_number(reservation.random()).is_multiple_of(3)
        && payment.is_some_and(|payment| matches!(payment.stage, Stage::Created | Stage::RequiresAction));
    let is_created = payment.is_some_and(|payment| payment.stage == Stage::Created);
    let is_order_id_taken = payment.is_some_and(|payment| shop.orders.contains_key(&payment.order));
    let result = match choice {
        // The first two arms force rare cases: a captured payment that cannot become an order, and a payment
        // that is processing.
        ResultChoice::Advancing(0)
            if is_created && is_order_id_taken && id_number(reservation.random()) % 2 == 1 =>
        {
            ProviderResult::Captured
        }
        ResultChoice::Advancing(0) if is_created && id_number(reservation.random()) % 3 == 1 => {
            ProviderResult::Processing
        }
        ResultChoice::Any(nth) => candidates[usize::from(nth) % candidates.len()].clone(),
        ResultChoice::Advancing(0) if waits_for_buyer && is_overdue => ProviderResult::TimedOut,
        ResultChoice::Advancing(0) if waits_for_buyer => ProviderResult::ActionRequired(text("{}")),
        ResultChoice::Advancing(nth) => {
            let advancing =
                candidates.iter().filter(|result| payment.is_some_and(|payment| advances(payment, result)));
            let advancing = advancing
                .filter(|result| shop.is_upgraded || !needs_rules_2(result))
                .filter(|result| is_overdue || **result != ProviderResult::TimedOut)
                .collect::<Vec<_>>();
            advancing
                .get(usize::from(nth) % advancing.len().max(1))
                .map_or(ProviderResult::Unchanged, |&result| result.clone())
        }
    };
    Command::Report(TaskReport { reservation, attempt, last_seen_event, result })
}

fn advances(payment: &PaymentAttempt, result: &ProviderResult) -> bool {
    match Transition::lookup(payment, result) {
        Transition::Refused | Transition::Unchanged => false,
        Transition::To(stage) => stage != payment.stage,
        _ => true,
    }
}

/// Returns the candidate results, ordered so that the first result that advances a payment attempt leads
/// towards success.
fn candidate_results(reservation: ReservationId, attempt: u8) -> Vec<ProviderResult> {
    let number = id_number(reservation.random());
    let intent = format!("pi-{number}-{attempt}");
    // Some payments start without a stated window, and some have a window that ordinary waits exceed.
    let window =
        ProviderResult::StartedWithWindow(LogDuration(if number % 4 == 1 { 300_000 } else { 1_000 }));
    let (first_start, second_start) = if number.is_multiple_of(4) {
        (ProviderResult::Started, window)
    } else {
        (window, ProviderResult::Started)
    };
    vec![
        first_start,
        ProviderResult::Created(text(&intent)),
        ProviderResult::Authorized { capture_before: None },
        ProviderResult::TimedOut,
        ProviderResult::ActionRequired(text("{}")),
        ProviderResult::Processing,
        ProviderResult::Captured,
        ProviderResult::CompensationCreated(text("re-1")),
        ProviderResult::Compensated,
        ProviderResult::Declined(text("no_money")),
        ProviderResult::Cancelled,
        ProviderResult::CaptureFailed(text("expired")),
        ProviderResult::CompensationFailed(text("returned")),
        ProviderResult::CompensationCreated(text("re-2")),
        ProviderResult::Rejected(text("bad_card")),
        ProviderResult::RequestFailed(text("account_invalid")),
        ProviderResult::PartiallyCaptured(if number.is_multiple_of(8) { 0 } else { 100 }),
        second_start,
        ProviderResult::Created(text("pi-other")),
        ProviderResult::Unchanged,
    ]
}

/// Builds a report on a refund. Unless `is_matching`, the report has the wrong payment attempt number (one
/// too high).
pub(crate) fn report_refund(pick: Pick, choice: u8, is_matching: bool, shop: &Shop) -> Command {
    let (refund, reservation, attempt) = pick_refund(pick, shop);
    // Most reports would otherwise end a refund before it can be reduced.
    let is_reducible = shop
        .refunds
        .get(&refund)
        .is_some_and(|refund| refund.remainder == Some(refund.amount) && refund.provider_id.is_none());
    let choice = if is_reducible && choice.is_multiple_of(2) { 6 } else { choice };
    let results = [
        ProviderResult::RefundSucceeded(refund),
        ProviderResult::RefundCreated(refund, provider_refund_id(refund, false)),
        ProviderResult::RefundCreated(refund, provider_refund_id(refund, true)),
        ProviderResult::RefundFailed(refund, text("returned")),
        ProviderResult::RefundUnchanged(refund),
        ProviderResult::RefundSucceeded(refund),
        ProviderResult::RefundReduced(refund, 70),
        ProviderResult::RefundReduced(refund, 100),
    ];
    let result = results[usize::from(choice) % results.len()].clone();
    let attempt = if is_matching { attempt } else { attempt + 1 };
    Command::Report(TaskReport { reservation, attempt, last_seen_event: u64::from(choice % 2), result })
}

/// Returns the provider's id for the first or the second request of a refund.
pub(crate) fn provider_refund_id(refund: RefundId, is_second: bool) -> ProviderRefundId {
    text(&format!("re-{}-{}", id_number(refund.random()), 1 + u8::from(is_second)))
}

pub(crate) fn provider_event(pick: Pick, event: u8, intent: Option<bool>, shop: &Shop) -> Command {
    let has_attempts = |record: &Reservation| !record.attempts.is_empty();
    let reservation = pick_reservation(pick, shop, has_attempts, has_attempts);
    let first_intent = shop.payment_attempt(reservation, 1).and_then(|(_, payment)| payment.intent.clone());
    let intent =
        intent.map(|is_matching| if is_matching { first_intent } else { None }.unwrap_or(text("pi-other")));
    let event = text(&format!("evt-{event}"));
    Command::ProviderEvent(ProviderEvent { event, reservation, intent, refund: None })
}

pub(crate) fn refund_event(pick: Pick, event: u8, is_matching: bool, shop: &Shop) -> Command {
    let (refund, reservation, _) = pick_refund(pick, shop);
    let reservation = if is_matching { reservation } else { reservation_id(0) };
    let event = text(&format!("evt-{event}"));
    Command::ProviderEvent(ProviderEvent { event, reservation, intent: None, refund: Some(refund) })
}

/// Picks a refund, usually a provider refund, and returns it with its reservation and payment attempt.
fn pick_refund(pick: Pick, shop: &Shop) -> (RefundId, ReservationId, u8) {
    let order_payment = |id: &RefundId| &shop.orders[&shop.refunds[id].order].payment;
    let is_provider_refund = |id: &RefundId| matches!(order_payment(id), OrderPayment::Provider { .. });
    let wants_any = matches!(pick, Pick::Any(nth) if nth % 8 == 0);
    // Refunds made directly at the provider have no tasks, and the provider's events lack their ids.
    let own = shop.refunds.keys().copied().filter(|id| !shop.refunds[id].is_outside);
    let refunds = own.filter(|id| wants_any || is_provider_refund(id)).collect::<Vec<_>>();
    let Some(id) = pick_from(&refunds, pick) else {
        return (refund_id(0), reservation_id(0), 1);
    };
    let attempt = match order_payment(&id) {
        OrderPayment::Provider { attempt, .. } => *attempt,
        _ => 1,
    };
    (id, shop.orders[&shop.refunds[&id].order].reservation, attempt)
}
