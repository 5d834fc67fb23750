//! Scenarios for changes made outside flashsale: partial captures, refunds in the dashboard, and disputes.
//!
//! A sync reads an order's captured amount, refunds and disputes from the provider.

use engine::LogTime;
use engine::saga::{ObservedPayment, ProviderResult, Task, TaskStep};
use engine::view::RefundStatus;
use serde_json::{Value, json};

use super::fixtures::*;
use super::harness::CoreHarness;
use crate::client::{CallOutcome, Endpoint, Object, RetryReason};
use crate::saga::{AlarmCause, PaymentPhase};

fn sync() -> TaskStep {
    TaskStep::Sync { intent: intent_id("pi_1"), order: order() }
}

fn harness_with_sync_task() -> CoreHarness {
    CoreHarness::with_task(Task { pending_event: Some(1), ..task(sync()) }, START)
}

fn dashboard_refund(id: &str, status: &str, amount: u64) -> Value {
    json!({"id": id, "status": status, "amount": amount})
}

fn dispute_page(disputes: &[Value]) -> CallOutcome {
    CallOutcome::Success(Object::Disputes(serde_json::from_value(json!({"data": disputes})).expect("a page")))
}

/// Answers the three reads of a sync with a payment that has no refunds or disputes.
fn respond_unchanged(harness: &mut CoreHarness) {
    harness.respond(Endpoint::GetIntent, captured_intent(PRICE));
    harness.respond_with_refunds(&[]);
    harness.respond(Endpoint::ListDisputes, dispute_page(&[]));
}

fn remainder_refund(amount: u64) -> TaskStep {
    TaskStep::Refund {
        refund: refund_id(),
        intent: intent_id("pi_1"),
        amount,
        remainder_of: Some(2_000),
        provider_refund: None,
    }
}

#[test]
fn partial_capture_reports_its_amount() {
    for step in [poll(), capture()] {
        let mut harness = CoreHarness::with_step(step);
        harness.expect_call();
        harness.complete_call(captured_intent(1_200));
        assert_eq!(harness.take_results(), [ProviderResult::PartiallyCaptured(1_200)]);
    }
}

#[test]
fn sync_reports_all_pages_of_refunds_oldest_first_and_the_disputes() {
    let mut harness = harness_with_sync_task();
    harness.respond(Endpoint::GetIntent, captured_intent(1_200));
    harness.respond(Endpoint::ListRefunds, refund_page(&[dashboard_refund("re_3", "pending", 3)], true));
    let next_page = harness.respond_with_refunds(&[
        dashboard_refund("re_2", "canceled", 2),
        refund_json("re_1", "succeeded", 1),
    ]);
    assert!(next_page.target().ends_with("starting_after=re_3"));
    let dispute = json!({"id": "du_1", "status": "needs_response", "reason": "fraudulent", "amount": 900, "created": 5, "evidence_details": {"due_by": 7}});
    harness.respond(Endpoint::ListDisputes, dispute_page(&[dispute]));
    let reports = harness.take_reports();
    let [(1, ProviderResult::Synced(payment))] = &reports[..] else { panic!("{reports:?}") };
    let ObservedPayment { captured, refunds, disputes, .. } = &**payment;
    assert_eq!(*captured, 1_200);
    let refunds: Vec<_> =
        refunds.iter().map(|refund| (refund.amount, refund.status, refund.requested_as)).collect();
    assert_eq!(
        refunds,
        [
            (1, RefundStatus::Succeeded, Some(refund_id())),
            (2, RefundStatus::Failed, None),
            (3, RefundStatus::Pending, None)
        ]
    );
    assert_eq!((&*disputes[0].status, disputes[0].evidence_due_by), ("needs_response", Some(LogTime(7_000))));
}

#[test]
fn event_during_a_sync_causes_a_second_sync() {
    let mut harness = harness_with_sync_task();
    harness.respond(Endpoint::GetIntent, captured_intent(PRICE));
    harness.deliver_event(sync(), 2);
    harness.respond_with_refunds(&[]);
    harness.respond(Endpoint::ListDisputes, dispute_page(&[]));
    assert!(matches!(harness.take_reports()[..], [(1, _)]));
    respond_unchanged(&mut harness);
    assert!(matches!(harness.take_reports()[..], [(2, _)]));
}

#[test]
fn failed_read_restarts_the_sync() {
    let mut harness = harness_with_sync_task();
    harness.respond(Endpoint::GetIntent, captured_intent(PRICE));
    harness.respond_with_refunds(&[dashboard_refund("re_1", "pending", 1)]);
    harness.respond(Endpoint::ListDisputes, timed_out());
    harness.advance_to_timer();
    respond_unchanged(&mut harness);
    assert!(
        matches!(&harness.take_results()[..], [ProviderResult::Synced(payment)] if payment.refunds.is_empty())
    );
}

#[test]
fn refused_refund_of_the_remainder_is_reduced_to_what_is_left() {
    let failed = ProviderResult::RefundFailed(refund_id(), code("amount_too_large"));
    for (step, refunded, expected) in [
        (remainder_refund(2_000), 500, ProviderResult::RefundReduced(refund_id(), 1_500)),
        (remainder_refund(2_000), 2_000, failed.clone()),
        (remainder_refund(1_500), 500, failed.clone()),
        (refund(None), 500, failed),
    ] {
        let mut harness = CoreHarness::with_step(step);
        harness.respond(Endpoint::CreateRefund, refused("amount_too_large"));
        harness.respond_with_refunds(&[
            dashboard_refund("re_2", "pending", refunded),
            dashboard_refund("re_1", "failed", 300),
        ]);
        assert_eq!(harness.take_results(), [expected]);
    }
}

#[test]
fn reduced_refund_has_its_own_idempotency_key() {
    let [original, reduced] =
        [2_000, 1_500].map(|amount| CoreHarness::with_step(remainder_refund(amount)).expect_call());
    assert_ne!(original.key(), reduced.key());
    let fixed = CoreHarness::with_step(refund(None)).expect_call();
    assert_eq!(fixed.key(), Some(format!("eu:{}:refund:{}", reservation(), refund_id()).as_str()));
}

#[test]
fn api_key_without_access_to_disputes_delays_only_disputed_payments() {
    for is_disputed in [false, true] {
        let mut harness = CoreHarness::with_task(Task { pending_event: Some(1), ..task(sync()) }, DEADLINE);
        let charge = json!({"latest_charge": {"id": "ch_1", "disputed": is_disputed}});
        harness.respond(Endpoint::GetIntent, intent_with("succeeded", charge));
        harness.respond_with_refunds(&[dashboard_refund("re_1", "succeeded", 1)]);
        harness.respond(Endpoint::ListDisputes, CallOutcome::retry(RetryReason::Unauthorized(403)));
        assert_eq!(harness.take_results().len(), usize::from(!is_disputed));
        assert!(matches!(harness.alarms[..], [AlarmCause::Misconfigured(_)]));
        assert_eq!(harness.core.oldest_task(PaymentPhase::Sync), Some((SHARD, DEADLINE)));
    }
}
