//! Tests refunds whose request the provider may still complete after a server error, and the polls of slow refunds.

use engine::types::saga::{PaymentTaskStep, ProviderResult};
use engine::{DurationMillis, UnixMillis};

use super::fixtures::*;
use super::harness::SagaCoreHarness;
use crate::client::{CallOutcome, Endpoint};
use crate::saga::AlarmCause;

const DAY: DurationMillis = DurationMillis::from_secs(86_400);

fn refund_of(amount: u64) -> PaymentTaskStep {
    let intent = intent_id("pi_1");
    PaymentTaskStep::Refund { refund: refund_id(), intent, amount, remainder_of: None, provider_refund: None }
}

fn find_step() -> PaymentTaskStep {
    PaymentTaskStep::FindRefund { refund: refund_id(), intent: intent_id("pi_1") }
}

#[test]
fn refund_that_fits_twice_is_only_looked_for_after_its_key_is_spent() {
    // A 400 means that another release used the key, with a result that is just as unknown.
    for status in [500, 400] {
        let mut harness = SagaCoreHarness::with_step(refund_of(PRICE / 2));
        harness.respond_to_call(Endpoint::CreateRefund, CallOutcome::IdempotencyKeyUnusable { status });

        // The task stays the same while the shard's rules cannot record the report.
        while harness.now < START_TIME.after(DAY).after(DAY) {
            harness.respond_with_refunds(&[]);
            assert_eq!(harness.take_results(), [ProviderResult::RefundUnknown(refund_id())]);
            harness.advance_to_timer();
        }
        assert!(harness.alarms.contains(&AlarmCause::RefundUnknown(refund_id())));
    }
}

#[test]
fn refund_that_the_provider_cannot_make_twice_gets_a_new_key() {
    let amount = PRICE / 2 + 1;
    let mut harness = SagaCoreHarness::with_step(refund_of(amount));
    let first =
        harness.respond_to_call(Endpoint::CreateRefund, CallOutcome::IdempotencyKeyUnusable { status: 500 });
    harness.respond_with_refunds(&[]);
    harness.advance_to_timer();

    let second = harness.respond_to_call(Endpoint::CreateRefund, refund_outcome("re_1", "pending", amount));
    assert_ne!(first.idempotency_key(), second.idempotency_key());
    assert!(harness.alarms.is_empty());
}

#[test]
fn new_leader_sends_a_partial_refund_only_while_its_first_key_is_valid() {
    let harness_after =
        |age| SagaCoreHarness::with_task(task_at_step(refund_step(None)), START_TIME.after(age));
    assert_eq!(harness_after(DurationMillis(DAY.0 / 2)).expect_call().endpoint, Endpoint::CreateRefund);

    // The provider cannot say whether an earlier leader got a server error.
    let mut harness = harness_after(DAY);
    harness.respond_with_refunds(&[]);
    assert_eq!(harness.take_results(), [ProviderResult::RefundUnknown(refund_id())]);

    let mut harness = harness_after(DAY);
    harness.respond_to_call(Endpoint::ListRefunds, refused_outcome("resource_missing"));
    assert_eq!(harness.take_results(), [ProviderResult::RefundUnknown(refund_id())]);
}

#[test]
fn full_refund_of_a_payment_that_stays_missing_is_left_to_an_operator() {
    let mut harness = SagaCoreHarness::with_task(task_at_step(refund_of(PRICE)), START_TIME.after(DAY));
    harness.respond_with_refunds(&[]);
    harness.respond_to_call(Endpoint::CreateRefund, refused_outcome("resource_missing"));
    assert_eq!(harness.take_results(), [ProviderResult::RefundUnknown(refund_id())]);
}

#[test]
fn tasks_of_a_test_order_end_without_an_alarm_once_the_key_cannot_see_it() {
    let failed = ProviderResult::RefundFailed(refund_id(), "paid_in_test_mode".parse().expect("a code"));
    let sync = PaymentTaskStep::Sync { intent: intent_id("pi_1"), order: order_id() };

    for (step, endpoint, result) in [
        (refund_of(PRICE), Endpoint::CreateRefund, failed.clone()),
        (refund_step(Some("re_1")), Endpoint::GetRefund, failed.clone()),
        (find_step(), Endpoint::ListRefunds, failed),
        (sync, Endpoint::GetIntent, ProviderResult::PaidInTestMode(order_id())),
    ] {
        let mut task = task_at_step(step);
        task.extension.is_test_order = true;
        task.pending_event = (endpoint != Endpoint::CreateRefund).then_some(1);

        let mut harness = SagaCoreHarness::with_task(task, START_TIME);
        harness.respond_to_call(endpoint, refused_outcome("resource_missing"));
        assert_eq!(harness.take_results(), [result]);
        assert_eq!(harness.alarms, []);
    }
}

#[test]
fn partial_refund_keeps_its_key_after_a_refusal_for_the_wrong_account() {
    let mut harness = SagaCoreHarness::with_step(refund_step(None));
    let first = harness.respond_to_call(Endpoint::CreateRefund, refused_outcome("resource_missing"));
    harness.advance_to_timer();
    harness.respond_with_refunds(&[]);

    // A new leader would start with the first key again, and not see a request under another.
    assert_eq!(harness.expect_call(), first);
}

#[test]
fn event_makes_the_search_find_a_late_refund() {
    let mut harness = SagaCoreHarness::with_step(find_step());
    harness.respond_with_refunds(&[]);
    assert!(harness.is_idle());

    harness.deliver_webhook_event(find_step(), 1);
    harness.respond_with_refunds(&[refund_json("re_1", "succeeded", 1_000)]);
    let created = ProviderResult::RefundCreated(refund_id(), provider_refund_id("re_1"));
    assert_eq!(harness.take_results(), [created, ProviderResult::RefundSucceeded(refund_id())]);
}

#[test]
fn slow_refund_uses_less_than_half_of_the_reads_that_stripe_allows() {
    for step in [refund_step(Some("re_1")), compensating_refund_step(Some("re_1")), find_step()] {
        let mut read_count = 0;
        // A new leader takes over every day.
        for day in 0..30 {
            let today = UnixMillis(START_TIME.0 + day * DAY.0);
            let mut harness = SagaCoreHarness::with_task(task_at_step(step.clone()), today);
            while harness.now < today.after(DAY) {
                let outcome = match harness.expect_call().endpoint {
                    Endpoint::GetRefund => full_refund_outcome("re_1", "pending"),
                    _ => refund_page_outcome(&[], false),
                };
                harness.complete_call(outcome);
                read_count += 1;
                harness.advance_to_timer();
            }
        }
        assert!((60..250).contains(&read_count), "{read_count} reads for {step:?}");
    }
}
