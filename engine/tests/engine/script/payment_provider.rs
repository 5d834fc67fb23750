//! Parses the test script steps that concern the payment provider. In these examples, `r1` is a reservation:
//!
//! - `report r1 try 2 declined no-money` reports the result of a provider call for payment attempt 2.
//! - `webhook r1 event evt-1` delivers a provider event.

use engine::RefundId;
use engine::command::{PaymentChanged, ProviderEvent};
use engine::marks::PaymentMarks;
use engine::saga::{ObservedPayment, ObservedRefund, PaymentTaskReport, ProviderResult};
use engine::view::{Dispute, RefundStatus};

use super::tokenizer::Tokenizer;
use crate::fixtures::{START_TIME, parse_valid};

/// Parses the report of a provider call's result. By default, the report is for the first payment attempt,
/// and marks all provider events so far as seen.
pub(crate) fn parse_task_report(words: &mut Tokenizer<'_>) -> PaymentTaskReport {
    let reservation = words.parse_reservation_id();
    let (mut attempt, mut last_seen_event, mut parsed_result) = (1, u64::MAX, None);
    let mut marks = PaymentMarks::default();
    while let Some(word) = words.next_word() {
        match word {
            "try" => attempt = words.parse("a number"),
            "seen-event" => last_seen_event = words.parse("a number"),
            "refund" | "own-refund" | "dispute" => {
                let Some(ProviderResult::PaymentObserved(payment)) = &mut parsed_result else {
                    words.panic_expected("synced first")
                };
                match word {
                    "refund" => payment.refunds.push(parse_observed_refund(None, words)),
                    "own-refund" => {
                        payment.refunds.push(parse_observed_refund(Some(words.parse_refund_id()), words))
                    }
                    _ => payment.disputes.push(parse_dispute(payment.captured_amount, words)),
                }
            }
            _ => match parse_provider_result(word, words) {
                Some(result) => parsed_result = Some(result),
                None => parse_mark_or_option(word, words, &mut marks),
            },
        }
    }
    let result = parsed_result.unwrap_or_else(|| words.panic_expected("a provider result"));
    PaymentTaskReport { reservation, attempt, marks, last_seen_event, result }
}

fn parse_mark_or_option(word: &str, words: &mut Tokenizer<'_>, marks: &mut PaymentMarks) {
    match word {
        "test-mode" => marks.is_test_mode = true,
        "review" => marks.open_review = Some([words.parse("a number"); 4]),
        "closed-review" => marks.closed_review = Some([words.parse("a number"); 4]),
        "fraud-warning" => marks.has_fraud_warning = true,
        _ => words.parse_option(word),
    }
}

fn parse_provider_result(word: &str, words: &mut Tokenizer<'_>) -> Option<ProviderResult> {
    let result = match word {
        "started" => ProviderResult::Started,
        "created" => ProviderResult::Created(words.parse("an intent")),
        "rejected" => ProviderResult::Rejected(words.parse("a reason")),
        "action" => ProviderResult::ActionRequired(words.parse("an action")),
        "processing" => ProviderResult::Processing,
        "authorized" => ProviderResult::Authorized { capture_before: None },
        "authorized-until" => ProviderResult::Authorized { capture_before: Some(words.parse_time()) },
        "authorized-card" => {
            ProviderResult::CardAuthorized { capture_before: None, card: [words.parse("a number"); 16] }
        }
        "declined" => ProviderResult::Declined(words.parse("a reason")),
        "cancelled" => ProviderResult::Cancelled,
        "captured" => ProviderResult::Captured,
        "capture-failed" => ProviderResult::CaptureFailed(words.parse("a reason")),
        "compensation-made" => ProviderResult::CompensationCreated(words.parse("the provider's refund")),
        "compensated" => ProviderResult::Compensated,
        "compensation-failed" => ProviderResult::CompensationFailed(words.parse("a reason")),
        "refund-made" => {
            ProviderResult::RefundCreated(words.parse_refund_id(), words.parse("the provider's refund"))
        }
        "refund-succeeded" => ProviderResult::RefundSucceeded(words.parse_refund_id()),
        "refund-failed" => ProviderResult::RefundFailed(words.parse_refund_id(), words.parse("a reason")),
        "refund-unchanged" => ProviderResult::RefundUnchanged(words.parse_refund_id()),
        "refund-unknown" => ProviderResult::RefundUnknown(words.parse_refund_id()),
        "unchanged" => ProviderResult::Unchanged,
        "started-with" => ProviderResult::StartedWithWindow(words.parse_duration()),
        "request-failed" => ProviderResult::RequestFailed(words.parse("a reason")),
        "timed-out" => ProviderResult::TimedOut,
        "captured-only" => ProviderResult::PartiallyCaptured(words.parse_amount()),
        "refund-reduced" => ProviderResult::RefundReduced(words.parse_refund_id(), words.parse_amount()),
        "paid-in-test-mode" => ProviderResult::PaidInTestMode(words.parse_order_id()),
        "synced" => ProviderResult::PaymentObserved(Box::new(ObservedPayment {
            order: words.parse_order_id(),
            captured_amount: words.parse_amount(),
            refunds: Vec::new(),
            disputes: Vec::new(),
        })),
        _ => return None,
    };
    Some(result)
}

/// Parses a refund's provider id, amount and status, such as `re-1 5.00 succeeded`.
fn parse_observed_refund(own_refund_id: Option<RefundId>, words: &mut Tokenizer<'_>) -> ObservedRefund {
    let (id, amount) = (words.parse("the provider's refund"), words.parse_amount());
    let status = words.parse_with("pending, succeeded or failed", |word| match word {
        "pending" => Some(RefundStatus::Pending),
        "succeeded" => Some(RefundStatus::Succeeded),
        "failed" => Some(RefundStatus::Failed),
        _ => None,
    });
    let error = (status == RefundStatus::Failed).then(|| parse_valid("account_closed"));
    ObservedRefund { id, own_refund_id, amount, status, error }
}

/// Parses a dispute's id and status, such as `dp-1 needs_response`.
fn parse_dispute(amount: u64, words: &mut Tokenizer<'_>) -> Dispute {
    let (id, status) = (words.parse("a dispute"), words.parse("a status"));
    Dispute {
        id,
        status,
        reason: parse_valid("fraudulent"),
        amount,
        evidence_due_by: None,
        created_at: START_TIME,
    }
}

/// Parses the ids of a reservation, a payment intent and an event, such as `r1 pi-1 evt-1`, and any marks.
pub(crate) fn parse_payment_changed(words: &mut Tokenizer<'_>) -> PaymentChanged {
    let mut changed = PaymentChanged {
        reservation: words.parse_reservation_id(),
        intent: words.parse("an intent"),
        event: words.parse("an event"),
        marks: PaymentMarks::default(),
    };
    while let Some(word) = words.next_word() {
        parse_mark_or_option(word, words, &mut changed.marks);
    }
    changed
}

pub(crate) fn parse_provider_event(words: &mut Tokenizer<'_>) -> ProviderEvent {
    let reservation = words.parse_reservation_id();
    let event = parse_valid("evt-1");
    let mut provider_event = ProviderEvent { event, reservation, intent: None, refund: None };
    while let Some(word) = words.next_word() {
        match word {
            "event" => provider_event.event = words.parse("an event"),
            "intent" => provider_event.intent = Some(words.parse("an intent")),
            "refund" => provider_event.refund = Some(words.parse_refund_id()),
            _ => words.parse_option(word),
        }
    }
    provider_event
}
