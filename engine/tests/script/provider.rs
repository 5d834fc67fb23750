//! Parses the script steps about the payment provider: a task's report of a provider call (`report r1 try 2
//! declined no-money`), and a provider event (`webhook r1 event evt-1`).

use engine::RefundId;
use engine::command::{PaymentChanged, ProviderEvent};
use engine::saga::{ObservedPayment, ObservedRefund, ProviderResult, TaskReport};
use engine::view::{Dispute, RefundStatus};

use super::words::Words;
use crate::fixtures::{START, text};

/// Parses a task report. By default it refers to the first payment attempt and covers all provider events so
/// far.
pub(crate) fn report(words: &mut Words<'_>) -> TaskReport {
    let reservation = words.reservation();
    let (mut attempt, mut last_seen_event, mut parsed) = (1, u64::MAX, None);
    while let Some(word) = words.next() {
        match word {
            "try" => attempt = words.parse("a number"),
            "seen-event" => last_seen_event = words.parse("a number"),
            "refund" | "own-refund" | "dispute" => {
                let Some(ProviderResult::Synced(payment)) = &mut parsed else { words.fail("synced first") };
                match word {
                    "refund" => payment.refunds.push(observed_refund(None, words)),
                    "own-refund" => payment.refunds.push(observed_refund(Some(words.refund()), words)),
                    _ => payment.disputes.push(dispute(payment.captured, words)),
                }
            }
            _ => match provider_result(word, words) {
                Some(result) => parsed = Some(result),
                None => words.option(word),
            },
        }
    }
    let result = parsed.unwrap_or_else(|| words.fail("a provider result"));
    TaskReport { reservation, attempt, last_seen_event, result }
}

fn provider_result(word: &str, words: &mut Words<'_>) -> Option<ProviderResult> {
    let result = match word {
        "started" => ProviderResult::Started,
        "created" => ProviderResult::Created(words.parse("an intent")),
        "rejected" => ProviderResult::Rejected(words.parse("a reason")),
        "action" => ProviderResult::ActionRequired(words.parse("an action")),
        "processing" => ProviderResult::Processing,
        "authorized" => ProviderResult::Authorized { capture_before: None },
        "authorized-until" => ProviderResult::Authorized { capture_before: Some(words.time()) },
        "declined" => ProviderResult::Declined(words.parse("a reason")),
        "cancelled" => ProviderResult::Cancelled,
        "captured" => ProviderResult::Captured,
        "capture-failed" => ProviderResult::CaptureFailed(words.parse("a reason")),
        "compensation-made" => ProviderResult::CompensationCreated(words.parse("the provider's refund")),
        "compensated" => ProviderResult::Compensated,
        "compensation-failed" => ProviderResult::CompensationFailed(words.parse("a reason")),
        "refund-made" => ProviderResult::RefundCreated(words.refund(), words.parse("the provider's refund")),
        "refund-succeeded" => ProviderResult::RefundSucceeded(words.refund()),
        "refund-failed" => ProviderResult::RefundFailed(words.refund(), words.parse("a reason")),
        "refund-unchanged" => ProviderResult::RefundUnchanged(words.refund()),
        "unchanged" => ProviderResult::Unchanged,
        "started-with" => ProviderResult::StartedWithWindow(words.duration()),
        "request-failed" => ProviderResult::RequestFailed(words.parse("a reason")),
        "timed-out" => ProviderResult::TimedOut,
        "captured-only" => ProviderResult::PartiallyCaptured(words.amount()),
        "refund-reduced" => ProviderResult::RefundReduced(words.refund(), words.amount()),
        "synced" => ProviderResult::Synced(Box::new(ObservedPayment {
            order: words.order(),
            captured: words.amount(),
            refunds: Vec::new(),
            disputes: Vec::new(),
        })),
        _ => return None,
    };
    Some(result)
}

/// Parses `re-1 5.00 succeeded`.
fn observed_refund(requested_as: Option<RefundId>, words: &mut Words<'_>) -> ObservedRefund {
    let (id, amount) = (words.parse("the provider's refund"), words.amount());
    let status = words.read("pending, succeeded or failed", |word| match word {
        "pending" => Some(RefundStatus::Pending),
        "succeeded" => Some(RefundStatus::Succeeded),
        "failed" => Some(RefundStatus::Failed),
        _ => None,
    });
    let error = (status == RefundStatus::Failed).then(|| text("account_closed"));
    ObservedRefund { id, requested_as, amount, status, error }
}

/// Parses `dp-1 needs_response`.
fn dispute(amount: u64, words: &mut Words<'_>) -> Dispute {
    let (id, status) = (words.parse("a dispute"), words.parse("a status"));
    Dispute { id, status, reason: text("fraudulent"), amount, evidence_due_by: None, created_at: START }
}

/// Parses `r1 pi-1 evt-1`.
pub(crate) fn payment_changed(words: &mut Words<'_>) -> PaymentChanged {
    PaymentChanged {
        reservation: words.reservation(),
        intent: words.parse("an intent"),
        event: words.parse("an event"),
    }
}

pub(crate) fn provider_event(words: &mut Words<'_>) -> ProviderEvent {
    let reservation = words.reservation();
    let event = text("evt-1");
    let mut provider_event = ProviderEvent { event, reservation, intent: None, refund: None };
    while let Some(word) = words.next() {
        match word {
            "event" => provider_event.event = words.parse("an event"),
            "intent" => provider_event.intent = Some(words.parse("an intent")),
            "refund" => provider_event.refund = Some(words.refund()),
            _ => words.option(word),
        }
    }
    provider_event
}
