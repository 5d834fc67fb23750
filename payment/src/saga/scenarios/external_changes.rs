//! Tests how the payment saga handles changes made at the payment provider: partial captures, refunds in the
//! provider's dashboard, and disputes.
//!
//! The saga detects these changes in a sync step, which reads an order's captured amount, refunds and
//! disputes from the provider.

use engine::UnixMillis;
use engine::marks::PaymentMarks;
use engine::saga::{ObservedPayment, PaymentTask, PaymentTaskStep, ProviderResult};
use engine::view::RefundStatus;
use serde_json::{Value, json};

use super::fixtures::*;
use super::harness::SagaCoreHarness;
use crate::client::{CallOutcome, Endpoint, ProviderObject, RetryReason};
use crate::saga::{AlarmCause, PaymentPhase};
use crate::webhook::review_hash;

fn sync_step() -> PaymentTaskStep {
    PaymentTaskStep::Sync { intent: intent_id("pi_1"), order: order_id() }
}

fn harness_with_sync_task() -> SagaCoreHarness {
    SagaCoreHarness::with_task(
        PaymentTask { pending_event: Some(1), ..task_at_step(sync_step()) },
        START_TIME,
    )
}

fn dashboard_refund(id: &str, status: &str, amount: u64) -> Value {
    json!({"id": id, "status": status, "amount": amount})
}

fn dispute_page_outcome(disputes: &[Value]) -> CallOutcome {
    CallOutcome::Success(ProviderObject::Disputes(
        serde_json::from_value(json!({"data": disputes})).expect("a page"),
    ))
}

fn forbidden_outcome() -> CallOutcome {
    CallOutcome::retry(RetryReason::Unauthorized(403))
}

/// Answers the sync step's three provider calls with a fully captured payment without refunds or disputes.
fn respond_with_unchanged_payment(harness: &mut SagaCoreHarness) {
    harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(PRICE));
    harness.respond_with_refunds(&[]);
    harness.respond_to_call(Endpoint::ListDisputes, dispute_page_outcome(&[]));
}

fn remainder_refund_step(amount: u64) -> PaymentTaskStep {
    PaymentTaskStep::Refund {
        refund: refund_id(),
        intent: intent_id("pi_1"),
        amount,
        remainder_of: Some(2_000),
        provider_refund: None,
    }
}

#[test]
fn partial_capture_reports_its_amount() {
    for step in [poll_step(), capture_step()] {
        let mut harness = SagaCoreHarness::with_step(step);
        harness.expect_call();
        harness.complete_call(captured_intent_outcome(1_200));
        assert_eq!(harness.take_results(), [ProviderResult::PartiallyCaptured(1_200)]);
    }
}

#[test]
fn sync_reports_all_pages_of_refunds_oldest_first_and_the_disputes() {
    let mut harness = harness_with_sync_task();
    harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(1_200));

    harness.respond_to_call(
        Endpoint::ListRefunds,
        refund_page_outcome(&[dashboard_refund("re_3", "pending", 3)], true),
    );
    let next_page_request = harness.respond_with_refunds(&[
        dashboard_refund("re_2", "canceled", 2),
        refund_json("re_1", "succeeded", 1),
    ]);
    assert!(next_page_request.path_and_query().ends_with("starting_after=re_3"));

    let dispute = json!({"id": "du_1", "status": "needs_response", "reason": "fraudulent", "amount": 900, "created": 5, "evidence_details": {"due_by": 7}});
    harness.respond_to_call(Endpoint::ListDisputes, dispute_page_outcome(&[dispute]));

    let reports = harness.take_reports();
    let [(1, ProviderResult::PaymentObserved(payment))] = &reports[..] else { panic!("{reports:?}") };
    let ObservedPayment { captured_amount, refunds, disputes, .. } = &**payment;
    assert_eq!(*captured_amount, 1_200);

    let refunds: Vec<_> =
        refunds.iter().map(|refund| (refund.amount, refund.status, refund.own_refund_id)).collect();
    assert_eq!(
        refunds,
        [
            (1, RefundStatus::Succeeded, Some(refund_id())),
            (2, RefundStatus::Failed, None),
            (3, RefundStatus::Pending, None)
        ]
    );
    assert_eq!(
        (&*disputes[0].status, disputes[0].evidence_due_by),
        ("needs_response", Some(UnixMillis(7_000)))
    );
}

#[test]
fn event_during_a_sync_causes_a_second_sync() {
    let mut harness = harness_with_sync_task();
    harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(PRICE));
    harness.deliver_webhook_event(sync_step(), 2);
    harness.respond_with_refunds(&[]);
    harness.respond_to_call(Endpoint::ListDisputes, dispute_page_outcome(&[]));
    assert!(matches!(harness.take_reports()[..], [(1, _)]));
    respond_with_unchanged_payment(&mut harness);
    assert!(matches!(harness.take_reports()[..], [(2, _)]));
}

#[test]
fn failed_read_restarts_the_sync() {
    let mut harness = harness_with_sync_task();
    harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(PRICE));
    harness.respond_with_refunds(&[dashboard_refund("re_1", "pending", 1)]);
    harness.respond_to_call(Endpoint::ListDisputes, timed_out_outcome());
    harness.advance_to_timer();
    respond_with_unchanged_payment(&mut harness);
    assert!(
        matches!(&harness.take_results()[..], [ProviderResult::PaymentObserved(payment)] if payment.refunds.is_empty())
    );
}

#[test]
fn refund_of_remaining_amount_is_reduced_after_a_dashboard_refund() {
    let failed = ProviderResult::RefundFailed(refund_id(), decline_code("amount_too_large"));
    for (step, refunded, expected) in [
        (remainder_refund_step(2_000), 500, ProviderResult::RefundReduced(refund_id(), 1_500)),
        (remainder_refund_step(2_000), 2_000, failed.clone()),
        (remainder_refund_step(1_500), 500, failed.clone()),
        (refund_step(None), 500, failed),
    ] {
        let mut harness = SagaCoreHarness::with_step(step);
        harness.respond_to_call(Endpoint::CreateRefund, refused_outcome("amount_too_large"));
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
        [2_000, 1_500].map(|amount| SagaCoreHarness::with_step(remainder_refund_step(amount)).expect_call());
    assert_ne!(original.idempotency_key(), reduced.idempotency_key());
    let fixed_amount_call = SagaCoreHarness::with_step(refund_step(None)).expect_call();
    assert_eq!(
        fixed_amount_call.idempotency_key(),
        Some(format!("eu:{}:refund:{}", reservation_id(), refund_id()).as_str())
    );
}

#[test]
fn api_key_without_access_to_disputes_delays_only_disputed_payments() {
    for is_disputed in [false, true] {
        let mut harness = SagaCoreHarness::with_task(
            PaymentTask { pending_event: Some(1), ..task_at_step(sync_step()) },
            AUTHORIZATION_DEADLINE,
        );
        let charge = json!({"latest_charge": {"id": "ch_1", "disputed": is_disputed}});
        harness.respond_to_call(Endpoint::GetIntent, intent_outcome_with_fields("succeeded", charge));
        harness.respond_to_call(Endpoint::ListEarlyFraudWarnings, forbidden_outcome());
        harness.respond_with_refunds(&[dashboard_refund("re_1", "succeeded", 1)]);
        harness.respond_to_call(Endpoint::ListDisputes, forbidden_outcome());
        assert_eq!(harness.take_results().len(), usize::from(!is_disputed));
        assert!(matches!(harness.alarms[..], [AlarmCause::Misconfigured(_)]));
        assert_eq!(harness.core.oldest_task(PaymentPhase::Sync), Some((SHARD, AUTHORIZATION_DEADLINE)));
    }
}

#[test]
fn sync_reads_reviews_and_fraud_warnings_if_the_key_may() {
    let intent = |review: Value| {
        intent_outcome_with_fields(
            "succeeded",
            json!({"latest_charge": "ch_1", "livemode": true, "review": review}),
        )
    };
    let warnings = json!({"data": [{"id": "issfr_1", "actionable": false}]});
    let warnings = ProviderObject::EarlyFraudWarnings(serde_json::from_value(warnings).expect("a page"));
    let review = Some(review_hash("prv_1"));

    for (review_outcome, warnings_outcome, expected) in [
        (
            intent(json!({"id": "prv_1", "open": false})),
            CallOutcome::Success(warnings),
            PaymentMarks { closed_review: review, has_fraud_warning: true, ..PaymentMarks::default() },
        ),
        (
            forbidden_outcome(),
            forbidden_outcome(),
            PaymentMarks { open_review: review, ..PaymentMarks::default() },
        ),
    ] {
        let mut harness = harness_with_sync_task();
        harness.respond_to_call(Endpoint::GetIntent, intent(json!("prv_1")));
        let call = harness.respond_to_call(Endpoint::GetIntent, review_outcome);
        assert!(call.path_and_query().ends_with("=review"), "{call:?}");
        harness.respond_to_call(Endpoint::ListEarlyFraudWarnings, warnings_outcome);
        harness.respond_with_refunds(&[]);
        harness.respond_to_call(Endpoint::ListDisputes, dispute_page_outcome(&[]));

        assert_eq!(harness.next_report().expect("a report").1.marks, expected);
        assert_eq!(harness.alarms, []);
    }
}

#[test]
fn only_a_payment_in_test_mode_ends_a_sync_that_cannot_find_it() {
    let in_sandbox =
        "; a similar object exists in test mode, but a live mode key was used to make this request.";
    for (suffix, expected) in [(in_sandbox, vec![ProviderResult::PaidInTestMode(order_id())]), ("", vec![])] {
        let CallOutcome::Refused(mut refused) = refused_outcome("resource_missing") else { unreachable!() };
        refused.status = 404;
        refused.message = Some(format!("No such payment_intent: 'pi_1'{suffix}"));

        let mut harness = harness_with_sync_task();
        harness.respond_to_call(Endpoint::GetIntent, CallOutcome::Refused(refused));
        assert_eq!(harness.take_results(), expected);
        assert_eq!(harness.alarms.is_empty(), !expected.is_empty());
    }
}
