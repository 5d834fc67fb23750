//! Tests the payment saga's steps after authorization: capture, cancellation, refund and compensation. A
//! compensation refunds a charge that has no order.

use engine::UnixMillis;
use engine::types::saga::ProviderResult;
use serde_json::json;

use super::fixtures::*;
use super::harness::SagaCoreHarness;
use crate::client::Endpoint;
use crate::saga::AlarmCause;

const DAY_MS: u64 = 24 * 3_600_000;

fn capture_failed(reason: &str) -> ProviderResult {
    ProviderResult::CaptureFailed(decline_code(reason))
}

#[test]
fn capture_statuses_map_to_results() {
    for (status, extra_fields, expected) in [
        ("succeeded", json!({}), ProviderResult::Captured),
        ("canceled", json!({}), capture_failed("canceled")),
        ("canceled", json!({"cancellation_reason": "expired"}), capture_failed("expired")),
        ("requires_payment_method", json!({}), capture_failed("hold_lost")),
    ] {
        let mut harness = SagaCoreHarness::with_step(capture_step());
        harness.respond_to_call(Endpoint::CaptureIntent, intent_outcome_with_fields(status, extra_fields));
        assert_eq!(harness.take_results(), [expected], "{status}");
    }
}

#[test]
fn refused_capture_fetches_intent() {
    for (error_code, status, expected) in [
        ("charge_already_captured", "succeeded", ProviderResult::Captured),
        ("payment_intent_unexpected_state", "succeeded", ProviderResult::Captured),
        ("payment_intent_unexpected_state", "canceled", capture_failed("payment_intent_unexpected_state")),
        ("charge_expired_for_capture", "requires_capture", capture_failed("charge_expired_for_capture")),
    ] {
        let mut harness = SagaCoreHarness::with_step(capture_step());
        harness.respond_to_call(Endpoint::CaptureIntent, refused_outcome(error_code));
        harness.respond_to_call(Endpoint::GetIntent, intent_outcome(status));
        assert_eq!(harness.take_results(), [expected], "{error_code}, {status}");
    }
}

#[test]
fn capture_is_retried_after_invalid_request() {
    let mut harness = SagaCoreHarness::with_step(capture_step());
    let first_call = harness.respond_to_call(Endpoint::CaptureIntent, refused_outcome("parameter_unknown"));
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_capture"));
    assert!(harness.is_idle());
    assert_eq!(harness.alarms, [AlarmCause::Refused("parameter_unknown".to_owned())]);
    harness.advance_to_timer();
    let second_call = harness.respond_to_call(Endpoint::CaptureIntent, intent_outcome("succeeded"));
    assert_eq!(
        second_call.idempotency_key().map(str::to_owned),
        first_call.idempotency_key().map(|key| format!("{key}:1"))
    );
    assert_eq!(harness.take_results(), [ProviderResult::Captured]);
}

#[test]
fn cancel_outcomes_map_to_results() {
    let mut harness = SagaCoreHarness::with_step(cancel_step());
    let call = harness.respond_to_call(Endpoint::CancelIntent, intent_outcome("canceled"));
    assert_eq!(call.idempotency_key(), Some(format!("eu:{}:cancel:1", reservation_id()).as_str()));
    assert_eq!(harness.take_results(), [ProviderResult::Cancelled]);
    for (status, expected) in
        [("canceled", ProviderResult::Cancelled), ("succeeded", ProviderResult::Captured)]
    {
        let mut harness = SagaCoreHarness::with_step(cancel_step());
        harness.respond_to_call(Endpoint::CancelIntent, refused_outcome("payment_intent_unexpected_state"));
        harness.respond_to_call(Endpoint::GetIntent, intent_outcome(status));
        assert_eq!(harness.take_results(), [expected], "{status}");
        assert!(harness.alarms.is_empty());
    }
}

#[test]
fn cancel_ignores_changed_amount() {
    let mut harness = SagaCoreHarness::with_step(cancel_step());
    harness.respond_to_call(
        Endpoint::CancelIntent,
        intent_outcome_with_fields("canceled", json!({"amount": 1})),
    );
    assert_eq!(harness.take_results(), [ProviderResult::Cancelled]);
    let mut harness = SagaCoreHarness::with_step(capture_step());
    harness.respond_to_call(
        Endpoint::CaptureIntent,
        intent_outcome_with_fields("canceled", json!({"amount": 1})),
    );
    assert!(harness.is_idle(), "a mismatched intent must not be reported");
}

#[test]
fn cancel_of_processing_intent_is_retried() {
    let mut harness = SagaCoreHarness::with_step(cancel_step());
    let first_call =
        harness.respond_to_call(Endpoint::CancelIntent, refused_outcome("payment_intent_unexpected_state"));
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("processing"));
    harness.advance_to_timer();
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_capture"));
    let second_call = harness.respond_to_call(Endpoint::CancelIntent, intent_outcome("canceled"));
    assert_ne!(
        second_call.idempotency_key(),
        first_call.idempotency_key(),
        "the refusal is stored under the first key"
    );
    assert_eq!(harness.take_results(), [ProviderResult::Cancelled]);
}

#[test]
fn missing_intent_raises_alarm_and_yields_no_result() {
    for step in [capture_step(), cancel_step()] {
        let mut harness = SagaCoreHarness::with_task(task_at_step(step), UnixMillis(START_TIME.0 + DAY_MS));
        harness.respond_to_call(Endpoint::GetIntent, refused_outcome("resource_missing"));
        assert!(harness.is_idle());
        assert_eq!(harness.alarms, [AlarmCause::Refused("resource_missing".to_owned())]);
        for repeat_count in 1..=3 {
            harness.advance_to_timer();
            harness.respond_to_call(Endpoint::GetIntent, refused_outcome("resource_missing"));
            assert!(harness.is_idle());
            assert_eq!(harness.repeated_alarm_count, repeat_count, "the alarm is marked as a repeat");
        }
    }
}

#[test]
fn day_old_task_reads_provider_state_before_each_write() {
    let mut harness =
        SagaCoreHarness::with_task(task_at_step(capture_step()), UnixMillis(START_TIME.0 + DAY_MS));
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_capture"));
    harness.respond_to_call(Endpoint::CaptureIntent, timed_out_outcome());
    harness.advance_to_timer();
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("succeeded"));
    assert_eq!(harness.take_results(), [ProviderResult::Captured]);

    let mut harness =
        SagaCoreHarness::with_task(task_at_step(refund_step(None)), UnixMillis(START_TIME.0 + DAY_MS));
    harness.respond_with_refunds(&[refund_json("re_1", "pending", 1_000)]);
    assert_eq!(
        harness.take_results(),
        [ProviderResult::RefundCreated(refund_id(), provider_refund_id("re_1"))]
    );
}

#[test]
fn compensation_is_created_once_and_polled_until_final() {
    let mut harness = SagaCoreHarness::with_step(compensating_refund_step(None));
    harness.respond_with_refunds(&[]);
    let call = harness.respond_to_call(Endpoint::CreateRefund, full_refund_outcome("re_1", "pending"));
    assert_eq!(call.idempotency_key(), Some(format!("eu:{}:compensate:1", reservation_id()).as_str()));
    assert!(!call.body().contains("amount"), "the remaining amount is refunded: {}", call.body());
    assert_eq!(harness.take_results(), [compensating_refund_created_result("re_1")]);
    for (status, expected) in [
        ("succeeded", ProviderResult::Compensated),
        ("failed", ProviderResult::CompensationFailed(decline_code("expired_or_canceled_card"))),
        ("canceled", ProviderResult::CompensationFailed(decline_code("refund_failed"))),
    ] {
        let mut harness = SagaCoreHarness::with_step(compensating_refund_step(Some("re_1")));
        harness.respond_to_call(Endpoint::GetRefund, full_refund_outcome("re_1", "pending"));
        assert!(harness.is_idle());
        harness.advance_to_timer();
        harness.respond_to_call(Endpoint::GetRefund, full_refund_outcome("re_1", status));
        assert_eq!(harness.take_results(), [expected], "{status}");
    }
}

#[test]
fn failed_compensation_is_retried_with_new_key() {
    let mut harness = SagaCoreHarness::with_step(compensating_refund_step(None));
    harness.respond_with_refunds(&[refund_json("re_1", "failed", PRICE)]);
    assert!(harness.is_idle());
    harness.advance_to_timer();
    let call = harness.respond_to_call(Endpoint::CreateRefund, full_refund_outcome("re_2", "succeeded"));
    assert_eq!(call.idempotency_key(), Some(format!("eu:{}:compensate-1:1", reservation_id()).as_str()));
    assert_eq!(
        harness.take_results(),
        [compensating_refund_created_result("re_2"), ProviderResult::Compensated]
    );
}

#[test]
fn refunded_charge_is_not_refunded_again() {
    for (refunds, expected) in [
        (
            vec![refund_json("re_1", "succeeded", PRICE)],
            vec![compensating_refund_created_result("re_1"), ProviderResult::Compensated],
        ),
        (
            vec![refund_json("re_2", "succeeded", 900), refund_json("re_1", "pending", PRICE - 900)],
            vec![compensating_refund_created_result("re_1")],
        ),
    ] {
        let mut harness = SagaCoreHarness::with_step(compensating_refund_step(None));
        harness.respond_with_refunds(&refunds);
        harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(PRICE));
        assert_eq!(harness.take_results(), expected);
    }
    let mut harness = SagaCoreHarness::with_step(compensating_refund_step(None));
    harness.respond_with_refunds(&[]);
    harness.respond_to_call(Endpoint::CreateRefund, refused_outcome("charge_already_refunded"));
    harness.advance_to_timer();
    harness.respond_with_refunds(&[refund_json("re_9", "succeeded", PRICE)]);
    harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(PRICE));
    assert_eq!(
        harness.take_results(),
        [compensating_refund_created_result("re_9"), ProviderResult::Compensated]
    );
}

#[test]
fn all_refund_pages_are_read() {
    let mut harness = SagaCoreHarness::with_step(compensating_refund_step(None));
    harness.respond_to_call(
        Endpoint::ListRefunds,
        refund_page_outcome(&[refund_json("re_2", "failed", PRICE)], true),
    );
    let second_call = harness.respond_with_refunds(&[refund_json("re_1", "succeeded", PRICE)]);
    assert!(
        second_call.path_and_query().ends_with("&starting_after=re_2"),
        "{}",
        second_call.path_and_query()
    );
    harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(PRICE));
    assert_eq!(
        harness.take_results(),
        [compensating_refund_created_result("re_1"), ProviderResult::Compensated]
    );
}

#[test]
fn refund_outcomes_map_to_results() {
    let created = ProviderResult::RefundCreated(refund_id(), provider_refund_id("re_1"));
    for (outcome, expected) in [
        (full_refund_outcome("re_1", "pending"), vec![created.clone()]),
        (full_refund_outcome("re_1", "requires_action"), vec![created.clone()]),
        (
            full_refund_outcome("re_1", "succeeded"),
            vec![created.clone(), ProviderResult::RefundSucceeded(refund_id())],
        ),
        (
            full_refund_outcome("re_1", "failed"),
            vec![
                created,
                ProviderResult::RefundFailed(refund_id(), decline_code("expired_or_canceled_card")),
            ],
        ),
    ] {
        let mut harness = SagaCoreHarness::with_step(refund_step(None));
        let call = harness.respond_to_call(Endpoint::CreateRefund, outcome);
        assert_eq!(
            call.idempotency_key(),
            Some(format!("eu:{}:refund:{}", reservation_id(), refund_id()).as_str())
        );
        assert_eq!(harness.take_results(), expected);
    }
}

#[test]
fn refused_refund_fails_only_if_provider_lists_no_refund() {
    let mut harness = SagaCoreHarness::with_step(refund_step(None));
    harness.respond_to_call(Endpoint::CreateRefund, refused_outcome("charge_already_refunded"));
    harness.respond_with_refunds(&[]);
    assert_eq!(
        harness.take_results(),
        [ProviderResult::RefundFailed(refund_id(), decline_code("charge_already_refunded"))]
    );

    let mut harness = SagaCoreHarness::with_step(refund_step(None));
    harness.respond_to_call(Endpoint::CreateRefund, refused_outcome("charge_already_refunded"));
    harness.respond_with_refunds(&[refund_json("re_1", "succeeded", 1_000)]);
    let created = ProviderResult::RefundCreated(refund_id(), provider_refund_id("re_1"));
    assert_eq!(harness.take_results(), [created, ProviderResult::RefundSucceeded(refund_id())]);
}

#[test]
fn refund_of_missing_intent_raises_alarm_and_yields_no_result() {
    let mut harness = SagaCoreHarness::with_step(refund_step(None));
    harness.respond_to_call(Endpoint::CreateRefund, refused_outcome("resource_missing"));
    assert!(harness.is_idle());
    assert_eq!(harness.alarms, [AlarmCause::Refused("resource_missing".to_owned())]);
}
