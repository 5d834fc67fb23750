//! Tests compensating refunds, which return a payment that has no order. In these scenarios, only part of the
//! amount was captured (outside flashsale), or the payment is refunded in several parts.

use engine::types::saga::ProviderResult;
use serde_json::Value;

use super::fixtures::*;
use super::harness::SagaCoreHarness;
use crate::client::Endpoint;
use crate::saga::AlarmCause;

/// An amount below `PRICE`, the full amount of the test payment.
const PARTIAL_AMOUNT: u64 = 600;

/// Returns a harness whose compensating refund has succeeded for `PARTIAL_AMOUNT`. The provider has listed
/// `refunds` for the payment intent, and has reported `captured_amount` as the captured amount.
fn harness_after_partial_refund(refunds: &[Value], captured_amount: u64) -> SagaCoreHarness {
    let mut harness = SagaCoreHarness::with_step(compensating_refund_step(Some("re_1")));
    harness.respond_to_call(Endpoint::GetRefund, refund_outcome("re_1", "succeeded", PARTIAL_AMOUNT));
    harness.respond_with_refunds(refunds);
    harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(captured_amount));
    harness
}

#[test]
fn partial_capture_refunds_only_captured_amount() {
    let mut harness = SagaCoreHarness::with_step(compensating_refund_step(None));
    harness.respond_with_refunds(&[]);
    harness.respond_to_call(Endpoint::CreateRefund, refund_outcome("re_1", "succeeded", PARTIAL_AMOUNT));
    assert_eq!(
        harness.take_results(),
        [compensating_refund_created_result("re_1")],
        "the refund may not cover the captured amount"
    );
    let mut harness =
        harness_after_partial_refund(&[refund_json("re_1", "succeeded", PARTIAL_AMOUNT)], PARTIAL_AMOUNT);
    assert_eq!(harness.take_results(), [ProviderResult::Compensated]);
    assert!(harness.alarms.is_empty());
}

#[test]
fn refund_made_in_stripe_dashboard_is_not_repeated() {
    let mut harness = SagaCoreHarness::with_step(compensating_refund_step(None));
    harness.respond_with_refunds(&[]);
    harness.respond_to_call(Endpoint::CreateRefund, refused_outcome("charge_already_refunded"));
    harness.advance_to_timer();
    harness.respond_with_refunds(&[refund_json("re_1", "succeeded", PARTIAL_AMOUNT)]);
    harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(PARTIAL_AMOUNT));
    assert_eq!(
        harness.take_results(),
        [compensating_refund_created_result("re_1"), ProviderResult::Compensated]
    );
}

#[test]
fn already_refunded_error_is_verified_against_refund_list() {
    let mut harness = SagaCoreHarness::with_step(compensating_refund_step(None));
    harness.respond_with_refunds(&[]);
    harness.respond_to_call(Endpoint::CreateRefund, refused_outcome("charge_already_refunded"));
    harness.advance_to_timer();
    let refunds = [
        refund_json("re_2", "failed", PRICE - PARTIAL_AMOUNT),
        refund_json("re_1", "succeeded", PARTIAL_AMOUNT),
    ];
    harness.respond_with_refunds(&refunds);
    harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(PRICE));
    assert!(harness.is_idle());
    harness.advance_to_timer();
    let call = harness
        .respond_to_call(Endpoint::CreateRefund, refund_outcome("re_3", "pending", PRICE - PARTIAL_AMOUNT));
    assert!(
        call.idempotency_key().is_some_and(|key| key.contains("compensate-2")),
        "{:?}",
        call.idempotency_key()
    );
    assert_eq!(harness.take_results(), [compensating_refund_created_result("re_3")]);
}

#[test]
fn compensation_waits_for_all_partial_refunds() {
    let refunds_with_second_status = |status| {
        [
            refund_json("re_2", status, PRICE - PARTIAL_AMOUNT),
            refund_json("re_1", "succeeded", PARTIAL_AMOUNT),
        ]
    };
    let mut harness = harness_after_partial_refund(&refunds_with_second_status("pending"), PRICE);
    assert!(harness.is_idle());
    harness.advance_to_timer();
    harness.respond_to_call(Endpoint::GetRefund, refund_outcome("re_1", "succeeded", PARTIAL_AMOUNT));
    harness.respond_with_refunds(&refunds_with_second_status("succeeded"));
    harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(PRICE));
    assert_eq!(harness.take_results(), [ProviderResult::Compensated]);

    let mut harness = harness_after_partial_refund(&refunds_with_second_status("failed"), PRICE);
    assert_eq!(
        harness.take_results(),
        [ProviderResult::CompensationFailed(decline_code("refund_incomplete"))]
    );
    assert_eq!(harness.alarms, [AlarmCause::RefundFailed("refund_incomplete".to_owned())]);
}
