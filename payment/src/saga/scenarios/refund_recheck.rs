//! Tests refund rechecks. A refund that succeeded can still fail at the bank, and the webhook event about
//! that failure may be lost. The payment saga therefore keeps polling (rechecks) the refund.

use engine::types::saga::{PaymentTask, ProviderResult};
use engine::{DurationMillis, UnixMillis};

use super::fixtures::*;
use super::harness::SagaCoreHarness;
use crate::client::Endpoint;
use crate::saga::AlarmCause;

const DAY: DurationMillis = DurationMillis::from_secs(24 * 3_600);
const RECHECK_PERIOD: DurationMillis = DurationMillis::from_secs(30 * 24 * 3_600);

fn recheck_harness(is_operator_refund: bool) -> SagaCoreHarness {
    let step = refund_recheck_step(is_operator_refund.then(refund_id));
    SagaCoreHarness::with_task(
        PaymentTask { deadline: START_TIME.after(RECHECK_PERIOD), ..task_at_step(step) },
        START_TIME,
    )
}

#[test]
fn succeeded_refund_is_polled_daily_until_recheck_period_ends() {
    let mut harness = recheck_harness(true);
    let mut poll_count = 0;
    let period_end = START_TIME.after(RECHECK_PERIOD);
    while harness.core.next_wake_time(SHARD).is_some_and(|at| at < period_end) {
        assert!(harness.advance_to_timer() <= DAY);
        let call = harness.respond_to_call(Endpoint::GetRefund, full_refund_outcome("re_1", "succeeded"));
        assert!(call.path_and_query().ends_with("/refunds/re_1"), "{}", call.path_and_query());
        poll_count += 1;
    }
    assert!((30..=61).contains(&poll_count), "{poll_count} polls in 30 days");
    assert!(harness.is_idle() && harness.alarms.is_empty());
    harness.advance_to_timer();
    assert!(harness.is_idle(), "polling stops after the recheck period");
}

#[test]
fn late_refund_failure_is_detected_without_webhook() {
    for (is_operator_refund, expected) in [
        (true, ProviderResult::RefundFailed(refund_id(), decline_code("expired_or_canceled_card"))),
        (false, ProviderResult::CompensationFailed(decline_code("expired_or_canceled_card"))),
    ] {
        let mut harness = recheck_harness(is_operator_refund);
        harness.advance_to_timer();
        harness.respond_to_call(Endpoint::GetRefund, full_refund_outcome("re_1", "succeeded"));
        assert!(harness.is_idle());
        harness.advance_to_timer();
        harness.respond_to_call(Endpoint::GetRefund, full_refund_outcome("re_1", "failed"));
        assert_eq!(harness.take_results(), [expected]);
        assert_eq!(harness.alarms, [AlarmCause::RefundFailed("expired_or_canceled_card".to_owned())]);
    }
}

#[test]
fn failed_poll_is_retried_within_seconds() {
    let mut harness = recheck_harness(true);
    harness.advance_to_timer();
    harness.respond_to_call(Endpoint::GetRefund, timed_out_outcome());
    assert!(harness.advance_to_timer() < DurationMillis::from_secs(1));
    harness.respond_to_call(Endpoint::GetRefund, refused_outcome("resource_missing"));
    assert!(
        harness.advance_to_timer() < DurationMillis::from_secs(2),
        "the API key may be wrong, so the refusal says nothing about the refund"
    );
}

/// A new leader takes over 1,000 succeeded refunds at once. It must spread their polls over a day, so that a
/// leader change or a mass refund causes no burst.
#[test]
fn rechecks_are_spread_over_a_day_and_excluded_from_task_count() {
    let mut harness = recheck_harness(true);
    let nth_refund_id = |number: u64| engine::RefundId::new(SHARD, 0, number);
    let recheck_task = |number| PaymentTask {
        deadline: START_TIME.after(RECHECK_PERIOD),
        ..task_at_step(refund_recheck_step(Some(nth_refund_id(number))))
    };
    harness.core.on_leader_elected(START_TIME, SHARD, (0..1_000).map(recheck_task).collect());
    assert!(harness.is_idle());
    assert_eq!((harness.core.task_count(), harness.core.refund_recheck_count()), (0, 1_000));
    let poll_counts_by_hour = (1..=24).map(|hour| {
        harness.core.on_timer(UnixMillis(START_TIME.0 + hour * 3_600_000), SHARD);
        std::iter::from_fn(|| harness.next_action()).count()
    });
    let poll_counts_by_hour: Vec<_> = poll_counts_by_hour.collect();
    assert_eq!(poll_counts_by_hour.iter().sum::<usize>(), 1_000);
    assert!(poll_counts_by_hour.iter().all(|count| (15..=80).contains(count)), "{poll_counts_by_hour:?}");
    harness.core.on_leader_lost(SHARD);
    assert_eq!(harness.core.refund_recheck_count(), 0);
}
