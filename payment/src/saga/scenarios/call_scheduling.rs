//! Tests when the payment saga calls Stripe: backoff, polling, webhook events and cancellation. A *report* is
//! a call's result, which the saga sends to the shard that owns the payment.

use std::time::Duration;

use engine::types::saga::{PaymentTask, ProviderResult};
use engine::{DurationMillis, UnixMillis};
use serde_json::json;

use super::fixtures::*;
use super::harness::SagaCoreHarness;
use crate::client::{CallOutcome, Endpoint, Retry, RetryReason};
use crate::saga::core::SagaAction;
use crate::saga::{ReportError, ReportStatus};

#[test]
fn cancel_retries_indefinitely_with_capped_backoff() {
    let mut harness = SagaCoreHarness::with_step(cancel_step());
    let mut longest_wait = DurationMillis(0);
    for failure_count in 0..200_u32 {
        harness.respond_to_call(Endpoint::CancelIntent, timed_out_outcome());
        let max_wait_ms = 500_u64.saturating_mul(1 << failure_count.min(20)).min(60_000);
        let waited = harness.advance_to_timer();
        assert!(
            (max_wait_ms / 2..=max_wait_ms).contains(&waited.0),
            "{waited:?} after {failure_count} failures"
        );
        longest_wait = longest_wait.max(waited);
        if harness.now >= UnixMillis(START_TIME.0 + 3_600_000) {
            break;
        }
    }
    assert!(longest_wait.0 > 50_000);
    harness.respond_to_call(Endpoint::CancelIntent, intent_outcome("canceled"));
    assert_eq!(harness.take_results(), [ProviderResult::Cancelled]);
}

#[test]
fn retry_after_is_honoured() {
    let mut harness = SagaCoreHarness::with_step(confirm_step());
    let delay_min = Some(Duration::from_secs(30));
    harness.respond_to_call(
        Endpoint::ConfirmIntent,
        CallOutcome::Retry(Retry { delay_min, reason: RetryReason::ServerError(503), refused: None }),
    );
    assert_eq!(harness.advance_to_timer(), DurationMillis(30_000));
}

#[test]
fn failed_report_is_retried_without_calling_provider_again() {
    let mut harness = SagaCoreHarness::with_step(capture_step());
    harness.respond_to_call(Endpoint::CaptureIntent, intent_outcome("succeeded"));
    for _ in 0..5 {
        assert_eq!(harness.fail_report(), ProviderResult::Captured);
        harness.advance_to_timer();
    }
    assert_eq!(harness.take_results(), [ProviderResult::Captured]);
}

#[test]
fn polling_reports_unchanged_status_once_and_backs_off() {
    let next_action_fields = json!({"next_action": {"type": "use_stripe_sdk"}});
    let mut harness = SagaCoreHarness::with_step(poll_step());
    harness.respond_to_call(
        Endpoint::GetIntent,
        intent_outcome_with_fields("requires_action", next_action_fields.clone()),
    );
    assert_eq!(harness.take_results().len(), 1);
    let mut waits = Vec::new();
    for _ in 0..8 {
        waits.push(harness.advance_to_timer().0);
        harness.respond_to_call(
            Endpoint::GetIntent,
            intent_outcome_with_fields("requires_action", next_action_fields.clone()),
        );
        assert!(harness.take_results().is_empty());
    }
    assert!(waits[0] <= 2_000 && waits[7] >= 10_000 && waits.iter().all(|wait| *wait <= 20_000), "{waits:?}");
}

#[test]
fn webhook_triggers_immediate_fetch_and_report() {
    let mut harness = SagaCoreHarness::with_step(poll_step());
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("processing"));
    assert_eq!(harness.take_reports(), [(0, ProviderResult::Processing)]);
    harness.deliver_webhook_event(poll_step(), 1);
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("processing"));
    assert_eq!(harness.take_reports(), [(1, ProviderResult::Unchanged)]);
    harness.deliver_webhook_event(poll_step(), 1);
    assert!(harness.is_idle(), "the event is already handled; the task update predates the report");
    harness.advance_to_timer();
    let _sent_before_event = harness.expect_call();
    harness.deliver_webhook_event(poll_step(), 2);
    harness.complete_call(intent_outcome("processing"));
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_capture"));
    assert_eq!(harness.take_reports(), [(2, ProviderResult::Authorized { capture_before: None })]);
}

#[test]
fn webhook_during_fetch_triggers_another_fetch() {
    let mut harness = SagaCoreHarness::with_step(refund_step(Some("re_1")));
    let _sent_before_event = harness.expect_call();
    harness.deliver_webhook_event(refund_step(Some("re_1")), 1);
    harness.complete_call(full_refund_outcome("re_1", "succeeded"));
    let (op_id, report) = harness.next_report().expect("a report");
    assert_eq!((report.last_seen_event, report.result), (0, ProviderResult::RefundSucceeded(refund_id())));
    harness.deliver_webhook_event(refund_step(Some("re_1")), 2);
    harness.core.on_report_result(harness.now, op_id, Ok(ReportStatus::Accepted));
    harness.respond_to_call(Endpoint::GetRefund, full_refund_outcome("re_1", "failed"));
    let failed = ProviderResult::RefundFailed(refund_id(), decline_code("expired_or_canceled_card"));
    assert_eq!(harness.take_reports(), [(2, failed)]);
}

#[test]
fn webhook_during_report_retry_still_triggers_fetch() {
    let mut harness = SagaCoreHarness::with_step(poll_step());
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("processing"));
    assert_eq!(harness.fail_report(), ProviderResult::Processing);
    harness.deliver_webhook_event(poll_step(), 1);
    assert_eq!(harness.take_reports(), [(0, ProviderResult::Processing)]);
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("processing"));
    assert_eq!(harness.take_reports(), [(1, ProviderResult::Unchanged)]);
}

#[test]
fn webhook_between_pages_restarts_refund_listing() {
    let first_page = || refund_page_outcome(&[refund_json("re_1", "failed", PRICE)], true);
    let mut harness = SagaCoreHarness::with_step(compensating_refund_step(None));
    harness.respond_to_call(Endpoint::ListRefunds, first_page());
    let _second_page = harness.expect_call();
    harness.deliver_webhook_event(compensating_refund_step(None), 1);
    harness.complete_call(refund_page_outcome(&[refund_json("re_2", "pending", PRICE)], false));
    harness.respond_to_call(Endpoint::GetIntent, captured_intent_outcome(PRICE));
    assert_eq!(harness.take_reports(), [(0, compensating_refund_created_result("re_2"))]);
    let restarted_call = harness.respond_to_call(Endpoint::ListRefunds, first_page());
    assert!(
        !format!("{restarted_call:?}").contains("re_1"),
        "listing restarts from the first page: {restarted_call:?}"
    );
}

#[test]
fn webhook_is_handled_again_after_report_is_rejected_as_stale() {
    let mut harness = SagaCoreHarness::with_step(poll_step());
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("processing"));
    assert_eq!(harness.take_reports().len(), 1);
    harness.deliver_webhook_event(poll_step(), 1);
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_capture"));
    let (op_id, _) = harness.next_report().expect("a report");
    harness.core.on_report_result(harness.now, op_id, Ok(ReportStatus::Stale));
    harness.advance_to_timer();
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("processing"));
    assert_eq!(harness.take_reports(), [(1, ProviderResult::Processing)]);
}

#[test]
fn refund_webhook_triggers_report_even_if_refund_is_unchanged() {
    let pending = || full_refund_outcome("re_1", "pending");
    let mut harness = SagaCoreHarness::with_step(refund_step(Some("re_1")));
    harness.respond_to_call(Endpoint::GetRefund, pending());
    assert!(harness.take_results().is_empty());
    harness.deliver_webhook_event(refund_step(Some("re_1")), 1);
    harness.respond_to_call(Endpoint::GetRefund, pending());
    assert_eq!(harness.take_results(), [ProviderResult::RefundUnchanged(refund_id())]);
}

#[test]
fn webhook_interrupts_backoff() {
    let mut harness = SagaCoreHarness::with_step(cancel_step());
    harness.respond_to_call(Endpoint::CancelIntent, timed_out_outcome());
    harness.deliver_webhook_event(cancel_step(), 1);
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("canceled"));
    assert_eq!(harness.take_results(), [ProviderResult::Cancelled]);
}

#[test]
fn already_running_task_is_not_restarted() {
    let mut harness = SagaCoreHarness::with_step(confirm_step());
    let _call = harness.expect_call();
    harness.set_tasks(vec![task_at_step(confirm_step())]);
    harness.core.on_leader_elected(harness.now, SHARD, vec![task_at_step(confirm_step())]);
    assert!(harness.is_idle());
    harness.complete_call(intent_outcome("requires_capture"));
    assert_eq!(harness.take_results().len(), 1);
}

#[test]
fn new_task_cancels_previous_call() {
    let mut harness = SagaCoreHarness::with_step(confirm_step());
    let _confirm_call = harness.expect_call();
    harness.set_tasks(vec![task_at_step(cancel_step())]);
    let first_action = harness.next_action();
    assert!(matches!(first_action, Some(SagaAction::Cancel(_))), "{first_action:?}");
    let second_action = harness.next_action();
    let Some(SagaAction::Call(op_id, call, _)) = second_action else {
        panic!("expected a call, got {second_action:?}")
    };
    assert_eq!(call.endpoint, Endpoint::CancelIntent);
    harness.complete_call(intent_outcome("requires_capture"));
    assert!(harness.is_idle(), "the outcome of the superseded confirm is ignored");
    harness.core.on_call_outcome(harness.now, op_id, intent_outcome("canceled"));
    assert_eq!(harness.take_results(), [ProviderResult::Cancelled]);
}

#[test]
fn leader_loss_drops_all_tasks() {
    for is_reporting in [false, true] {
        let mut harness = SagaCoreHarness::with_step(capture_step());
        let _call = harness.expect_call();
        if is_reporting {
            harness.complete_call(intent_outcome("succeeded"));
            let (op_id, _) = harness.next_report().expect("a report");
            harness.core.on_leader_lost(SHARD);
            harness.core.on_report_result(harness.now, op_id, Err(ReportError::NotProposed));
        } else {
            harness.core.on_leader_lost(SHARD);
            assert!(matches!(harness.next_action(), Some(SagaAction::Cancel(_))));
            harness.complete_call(intent_outcome("succeeded"));
        }
        assert!(harness.is_idle());
        assert_eq!((harness.core.task_count(), harness.core.next_wake_time(SHARD)), (0, None));
        harness.set_tasks(vec![task_at_step(capture_step())]);
        assert!(harness.is_idle(), "another node leads");
        harness.core.on_leader_elected(harness.now, SHARD, vec![task_at_step(capture_step())]);
        assert_eq!(harness.expect_call().endpoint, Endpoint::CaptureIntent);
    }
}

#[test]
fn finished_task_is_removed() {
    let mut harness = SagaCoreHarness::with_step(cancel_step());
    harness.respond_to_call(Endpoint::CancelIntent, intent_outcome("canceled"));
    let (op_id, _) = harness.next_report().expect("a report");
    harness.set_tasks(Vec::new());
    harness.core.on_report_result(harness.now, op_id, Ok(ReportStatus::Accepted));
    assert!(harness.is_idle());
    assert_eq!((harness.core.task_count(), harness.core.next_wake_time(SHARD)), (0, None));
}

#[test]
fn declined_payment_attempt_is_cancelled_while_next_runs() {
    let mut harness = SagaCoreHarness::with_step(cancel_step());
    assert_eq!(harness.expect_call().endpoint, Endpoint::CancelIntent);
    let second_attempt = PaymentTask { attempt: 2, ..task_at_step(create_step()) };
    harness.set_tasks(vec![task_at_step(cancel_step()), second_attempt]);
    assert_eq!((harness.expect_call().endpoint, harness.core.task_count()), (Endpoint::CreateIntent, 2));
    harness.set_tasks(vec![task_at_step(cancel_step())]);
    assert!(
        matches!(harness.next_action(), Some(SagaAction::Cancel(_))),
        "only the second attempt is cancelled"
    );
    assert_eq!(harness.core.task_count(), 1);
}
