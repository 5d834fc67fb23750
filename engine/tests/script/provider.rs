//! Parses task reports and provider events: `report r1 try 2 declined no-money`, `webhook r1 event evt-1`.

use engine::command::ProviderEvent;
use engine::saga::{ProviderResult, TaskReport};

use super::words::Words;
use crate::fixtures::text;

/// Parses a task report. By default it refers to the first payment attempt and covers all provider events so
/// far.
pub(crate) fn report(words: &mut Words<'_>) -> TaskReport {
    let reservation = words.reservation();
    let (mut attempt, mut last_seen_event, mut parsed) = (1, u64::MAX, None);
    while let Some(word) = words.next() {
        match word {
            "try" => attempt = words.parse("a number"),
            "seen-event" => last_seen_event = words.parse("a number"),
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
        _ => return None,
    };
    Some(result)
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
