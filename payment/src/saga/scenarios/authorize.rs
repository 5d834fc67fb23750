//! Tests how the payment saga authorizes a payment. The saga waits for a permit from the rate limiter, then
//! creates, confirms and polls a Stripe payment intent.

use engine::UnixMillis;
use engine::types::saga::{PaymentTaskStep, ProviderResult};
use serde_json::json;

use super::fixtures::*;
use super::harness::SagaCoreHarness;
use crate::client::{CallOutcome, Decline, Endpoint, ProviderObject, RefusedRequest, RetryReason};
use crate::saga::AlarmCause;
use crate::saga::core::SagaAction;

#[test]
fn provider_is_not_called_until_payment_start_is_recorded() {
    let mut harness = SagaCoreHarness::with_step(PaymentTaskStep::Start);
    harness.resolve_start_permit(false);
    harness.advance_to_timer();
    harness.resolve_start_permit(true);
    let started = ProviderResult::StartedWithWindow(engine::limits::DEFAULT_PAYMENT_WINDOW);
    assert_eq!(harness.fail_report(), started);
    harness.advance_to_timer();
    assert_eq!(harness.take_results(), [started]);
    harness.set_tasks(vec![task_at_step(create_step())]);
    let call = harness.expect_call();
    assert_eq!(call.idempotency_key(), Some(format!("eu:{}:create:1", reservation_id()).as_str()));
    assert_eq!(call.path_and_query(), "/v1/payment_intents");
    assert_eq!(
        call.body(),
        format!(
            "amount=99900&currency=usd&capture_method=manual&payment_method=pm_card_visa\
             &payment_method_types%5B0%5D=card&metadata%5Breservation%5D={}\
             &metadata%5Bproduct%5D=iphone-17&metadata%5Btry%5D=1&metadata%5Bbody%5D=2",
            reservation_id()
        )
    );
}

#[test]
fn abandoned_payment_stops_waiting_for_start_permit() {
    let mut harness = SagaCoreHarness::with_step(PaymentTaskStep::Start);
    let Some(SagaAction::AwaitStart(op_id, account, deadline)) = harness.next_action() else {
        panic!("expected a start permit request")
    };
    assert_eq!((&*account, deadline), ("eu", AUTHORIZATION_DEADLINE));
    harness.set_tasks(Vec::new());
    assert!(matches!(harness.next_action(), Some(SagaAction::Cancel(cancelled)) if cancelled == op_id));
    harness.core.on_start_permit(harness.now, op_id, true);
    assert!(harness.is_idle());
}

#[test]
fn create_intent_responses_map_to_provider_results() {
    for (outcome, expected) in [
        (intent_outcome("requires_confirmation"), ProviderResult::Created(intent_id("pi_1"))),
        (intent_outcome("pondering"), ProviderResult::Created(intent_id("pi_1"))),
        (declined_outcome("expired_card"), ProviderResult::Rejected(decline_code("expired_card"))),
        (
            refused_outcome("amount_too_small"),
            ProviderResult::RequestFailed(decline_code("amount_too_small")),
        ),
        (
            intent_outcome_with_fields("requires_confirmation", json!({"amount": 1})),
            ProviderResult::Rejected(decline_code("intent_mismatch")),
        ),
    ] {
        let mut harness = SagaCoreHarness::with_step(create_step());
        harness.respond_to_call(Endpoint::CreateIntent, outcome.clone());
        assert_eq!(harness.take_results(), [expected], "{outcome:?}");
    }
}

#[test]
fn confirm_and_poll_statuses_map_to_results() {
    let action = json!({"type": "use_stripe_sdk"});
    let with_charge = json!({"latest_charge": {"id": "ch_1", "payment_method_details": {"card": {"capture_before": 1_764_000_000}}}});
    let cases = [
        (
            "requires_capture",
            with_charge,
            ProviderResult::Authorized { capture_before: Some(UnixMillis(1_764_000_000_000)) },
        ),
        (
            "requires_capture",
            json!({"latest_charge": "ch_1"}),
            ProviderResult::Authorized { capture_before: None },
        ),
        (
            "requires_action",
            json!({"next_action": action}),
            ProviderResult::ActionRequired(next_action(r#"{"type":"use_stripe_sdk"}"#)),
        ),
        ("processing", json!({}), ProviderResult::Processing),
        ("succeeded", json!({}), ProviderResult::Captured),
        ("canceled", json!({}), ProviderResult::Cancelled),
        (
            "requires_payment_method",
            json!({"last_payment_error": {"code": "card_declined", "decline_code": "lost_card"}}),
            ProviderResult::Declined(decline_code("lost_card")),
        ),
        (
            "requires_payment_method",
            json!({"last_payment_error": {"code": "payment_intent_authentication_failure"}}),
            ProviderResult::Declined(decline_code("payment_intent_authentication_failure")),
        ),
        ("requires_payment_method", json!({}), ProviderResult::Declined(decline_code("payment_failed"))),
    ];

    for (status, extra, expected) in cases {
        for (step, endpoint) in
            [(confirm_step(), Endpoint::ConfirmIntent), (poll_step(), Endpoint::GetIntent)]
        {
            let mut harness = SagaCoreHarness::with_step(step);
            harness.respond_to_call(endpoint, intent_outcome_with_fields(status, extra.clone()));
            assert_eq!(harness.take_results(), std::slice::from_ref(&expected), "{status} at {endpoint:?}");
        }
    }
}

#[test]
fn unknown_status_raises_alarm_and_is_polled() {
    for (step, endpoint) in [(confirm_step(), Endpoint::ConfirmIntent), (poll_step(), Endpoint::GetIntent)] {
        let mut harness = SagaCoreHarness::with_step(step);
        harness.respond_to_call(endpoint, intent_outcome("pondering"));
        assert!(harness.is_idle());
        assert_eq!(harness.alarms, [AlarmCause::UnknownStatus("pondering".to_owned())]);
        harness.advance_to_timer();
        harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_capture"));
        assert_eq!(harness.take_results(), [ProviderResult::Authorized { capture_before: None }]);
    }
}

#[test]
fn decline_is_reported_unless_intent_was_cancelled() {
    let decline = |status: &str| {
        let CallOutcome::Success(ProviderObject::Intent(intent)) = intent_outcome(status) else {
            panic!("an intent")
        };
        CallOutcome::Declined(Decline { code: "card_declined".to_owned(), intent: Some(intent) })
    };
    for (outcome, expected) in [
        (
            declined_outcome("insufficient_funds"),
            ProviderResult::Declined(decline_code("insufficient_funds")),
        ),
        (decline("requires_payment_method"), ProviderResult::Declined(decline_code("card_declined"))),
        (decline("canceled"), ProviderResult::Cancelled),
    ] {
        let mut harness = SagaCoreHarness::with_step(confirm_step());
        harness.respond_to_call(Endpoint::ConfirmIntent, outcome);
        assert_eq!(harness.take_results(), [expected]);
    }
}

#[test]
fn intent_is_fetched_after_confirm_is_refused() {
    for (status, expected) in [
        ("requires_confirmation", ProviderResult::Rejected(decline_code("payment_intent_unexpected_state"))),
        ("requires_capture", ProviderResult::Authorized { capture_before: None }),
        ("canceled", ProviderResult::Cancelled),
        ("processing", ProviderResult::Processing),
    ] {
        let mut harness = SagaCoreHarness::with_step(confirm_step());
        harness.respond_to_call(Endpoint::ConfirmIntent, refused_outcome("payment_intent_unexpected_state"));
        harness.respond_to_call(Endpoint::GetIntent, intent_outcome(status));
        assert_eq!(harness.take_results(), [expected], "{status}");
    }
}

#[test]
fn unknown_outcome_is_retried_with_same_idempotency_key() {
    for reason in [
        RetryReason::TimedOut,
        RetryReason::Reset,
        RetryReason::ServerError(500),
        RetryReason::KeyInUse,
        RetryReason::InvalidResponse,
    ] {
        for step in [create_step(), confirm_step(), capture_step(), cancel_step(), refund_step(None)] {
            let mut harness = SagaCoreHarness::with_step(step);
            let first_call = harness.expect_call();
            harness.complete_call(CallOutcome::retry(reason.clone()));
            let waited = harness.advance_to_timer();
            assert!((250..=500).contains(&waited.0), "{waited:?}");
            assert_eq!(harness.expect_call(), first_call);
        }
    }
}

#[test]
fn unusable_idempotency_key_is_replaced_after_fetching_intent() {
    let mut harness = SagaCoreHarness::with_step(confirm_step());
    let first_call =
        harness.respond_to_call(Endpoint::ConfirmIntent, CallOutcome::IdempotencyKeyUnusable { status: 500 });
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_confirmation"));
    harness.advance_to_timer();
    let second_call = harness.respond_to_call(Endpoint::ConfirmIntent, intent_outcome("requires_capture"));
    assert_eq!(
        second_call.idempotency_key().map(str::to_owned),
        first_call.idempotency_key().map(|key| format!("{key}:1"))
    );
    assert_eq!(second_call.body(), first_call.body());
    assert_eq!(harness.take_results(), [ProviderResult::Authorized { capture_before: None }]);

    let mut harness = SagaCoreHarness::with_step(confirm_step());
    harness.respond_to_call(Endpoint::ConfirmIntent, CallOutcome::IdempotencyKeyUnusable { status: 500 });
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_capture"));
    assert_eq!(harness.take_results(), [ProviderResult::Authorized { capture_before: None }]);
}

#[test]
fn only_reads_are_sent_after_deadline() {
    for step in [PaymentTaskStep::Start, create_step()] {
        assert!(SagaCoreHarness::with_task(task_at_step(step), AUTHORIZATION_DEADLINE).is_idle());
    }
    let mut harness = SagaCoreHarness::with_task(task_at_step(confirm_step()), AUTHORIZATION_DEADLINE);
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_confirmation"));
    assert_eq!(harness.take_results(), [ProviderResult::TimedOut]);
    harness.advance_to_timer();
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_capture"));
    assert_eq!(harness.take_results(), [ProviderResult::Authorized { capture_before: None }]);
}

#[test]
fn intent_is_read_once_more_at_the_deadline() {
    for (status, expected) in [
        ("requires_capture", ProviderResult::Authorized { capture_before: None }),
        ("requires_action", ProviderResult::TimedOut),
        ("processing", ProviderResult::TimedOut),
    ] {
        let mut harness = SagaCoreHarness::with_step(poll_step());
        while harness.now < AUTHORIZATION_DEADLINE {
            harness.respond_to_call(Endpoint::GetIntent, intent_outcome("processing"));
            assert!(!harness.take_results().contains(&ProviderResult::TimedOut));
            harness.advance_to_timer();
        }
        assert_eq!(harness.now, AUTHORIZATION_DEADLINE);
        harness.respond_to_call(Endpoint::GetIntent, intent_outcome(status));
        assert_eq!(harness.take_results(), [expected]);
    }
}

#[test]
fn read_that_started_before_the_deadline_is_repeated() {
    let mut harness =
        SagaCoreHarness::with_task(task_at_step(poll_step()), UnixMillis(AUTHORIZATION_DEADLINE.0 - 1));
    harness.expect_call();
    harness.now = UnixMillis(AUTHORIZATION_DEADLINE.0 + 500);
    harness.complete_call(intent_outcome("processing"));
    assert_eq!(harness.take_results(), [ProviderResult::Processing]);
    assert_eq!(harness.advance_to_timer().0, 0);
    harness.respond_to_call(Endpoint::GetIntent, timed_out_outcome());
    assert!(harness.advance_to_timer().0 > 0, "a failed final check backs off");
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_capture"));
    assert_eq!(harness.take_results(), [ProviderResult::Authorized { capture_before: None }]);
}

#[test]
fn refusal_is_a_request_failure_unless_the_buyer_can_cause_it() {
    let missing_resource_outcome = |param: &str| {
        let CallOutcome::Refused(refusal) = refused_outcome("resource_missing") else { unreachable!() };
        let message = Some("No such\nthing".to_owned());
        let request_id = Some("req_1".to_owned());
        CallOutcome::Refused(RefusedRequest { param: Some(param.to_owned()), message, request_id, ..refusal })
    };
    for (step, endpoint) in
        [(create_step(), Endpoint::CreateIntent), (confirm_step(), Endpoint::ConfirmIntent)]
    {
        for (param, expected, alarm_text) in [
            (
                "payment_method",
                ProviderResult::Rejected(decline_code("resource_missing")),
                "`publishable_key`",
            ),
            (
                "customer",
                ProviderResult::RequestFailed(decline_code("resource_missing")),
                r#"param "customer", message "No such\nthing", Request-Id "req_1""#,
            ),
        ] {
            let mut harness = SagaCoreHarness::with_step(step.clone());
            harness.respond_to_call(endpoint, missing_resource_outcome(param));
            if endpoint == Endpoint::ConfirmIntent {
                harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_confirmation"));
            }
            assert_eq!(harness.take_results(), [expected]);
            let [alarm] = &harness.alarms[..] else { panic!("{:?}", harness.alarms) };
            assert!(alarm.to_string().contains(alarm_text), "{alarm}");
            assert_eq!(alarm.suggests_wrong_keys(), param == "payment_method");
        }
    }
}

#[test]
fn real_card_with_test_keys_raises_an_alarm_and_other_declines_do_not() {
    for (code, alarms) in
        [("test_mode_live_card", vec![AlarmCause::RealCardInTestMode]), ("lost_card", vec![])]
    {
        let mut harness = SagaCoreHarness::with_step(confirm_step());
        harness.respond_to_call(Endpoint::ConfirmIntent, declined_outcome(code));

        assert_eq!(harness.take_results(), [ProviderResult::Declined(decline_code(code))]);
        assert_eq!(harness.alarms, alarms);
    }
}

#[test]
fn payment_is_rejected_when_idempotency_key_may_have_expired() {
    let mut harness =
        SagaCoreHarness::with_task(task_at_step(create_step()), UnixMillis(START_TIME.0 + 23 * 3_600_000));
    assert_eq!(harness.take_results(), [ProviderResult::Rejected(decline_code("try_too_old"))]);
}

#[test]
fn invalid_api_key_raises_alarm_and_retries() {
    let mut harness = SagaCoreHarness::with_step(create_step());
    harness.respond_to_call(Endpoint::CreateIntent, CallOutcome::retry(RetryReason::Unauthorized(401)));
    assert!(harness.is_idle());
    assert_eq!(harness.alarms, [AlarmCause::Misconfigured("unauthorized")]);
    harness.advance_to_timer();
    harness.respond_to_call(Endpoint::CreateIntent, intent_outcome("requires_confirmation"));
    assert_eq!(harness.take_results(), [ProviderResult::Created(intent_id("pi_1"))]);
}

#[test]
fn missing_permission_fails_the_attempt_at_once_without_counting() {
    let forbidden = |request_id: &str| {
        let error = crate::client::ErrorTypeAndCode { kind: "invalid_request_error".to_owned(), code: None };
        let message = Some("lacks rak_charge_read".to_owned());
        let request_id = Some(request_id.to_owned());
        let refused = crate::client::RefusedRequest { status: 403, error, param: None, message, request_id };
        let reason = RetryReason::Unauthorized(403);
        let refused = Some(Box::new(refused));
        CallOutcome::Retry(crate::client::Retry { delay_min: None, reason, refused })
    };
    for (step, calls) in [
        (create_step(), &[Endpoint::CreateIntent][..]),
        (confirm_step(), &[Endpoint::ConfirmIntent, Endpoint::GetIntent]),
    ] {
        let mut harness = SagaCoreHarness::with_step(step);
        for &endpoint in calls.iter() {
            _ = harness.respond_to_call(endpoint, forbidden("req_1"));
        }
        assert_eq!(
            harness.take_results(),
            [ProviderResult::RequestFailed(decline_code("invalid_request_error"))]
        );
        let [alarm] = &harness.alarms[..] else { panic!("{:?}", harness.alarms) };
        assert!(alarm.to_string().contains(r#"rak_charge_read", Request-Id "req_1""#), "{alarm}");
    }
    // The buyer may already have paid, so later steps keep trying.
    let mut harness = SagaCoreHarness::with_step(poll_step());
    harness.respond_to_call(Endpoint::GetIntent, forbidden("req_2"));
    assert!(harness.is_idle() && harness.alarms[0].to_string().contains("req_2"));
}

#[test]
fn mismatched_intent_is_not_reported() {
    for mismatch in [json!({"id": "pi_2"}), json!({"amount": 1}), json!({"currency": "eur"})] {
        let mut harness = SagaCoreHarness::with_step(poll_step());
        harness
            .respond_to_call(Endpoint::GetIntent, intent_outcome_with_fields("requires_capture", mismatch));
        assert!(harness.is_idle() && matches!(harness.alarms[..], [AlarmCause::ObjectMismatch(_)]));
    }
}
