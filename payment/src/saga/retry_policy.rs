//! Retry and polling intervals for calls to the payment provider. They use exponential backoff with jitter,
//! so that tasks that failed together do not retry together.

use std::time::Duration;

use engine::types::saga::{PaymentTask, PaymentTaskStep};
use engine::{DurationMillis, UnixMillis};

use crate::config::Config;

/// Retry and polling intervals. Jitter shortens each interval by up to half.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    /// Backoff after the first failure. Doubles with each further failure.
    pub initial_backoff: DurationMillis,
    /// Maximum backoff while a buyer is waiting.
    pub authorize_backoff_max: DurationMillis,
    /// Maximum backoff for captures, cancellations and refunds.
    pub settlement_backoff_max: DurationMillis,
    /// Initial interval between polls of a pending payment intent or refund. Doubles with each poll.
    pub initial_poll_interval: DurationMillis,
    /// Maximum interval between polls of an intent. Webhook events trigger earlier polls.
    pub intent_poll_interval_max: DurationMillis,
    /// Maximum interval between polls of a refund, which may be pending for weeks. Stripe allows 500 reads per
    /// transaction in 30 days, and its events trigger earlier polls.
    pub refund_poll_interval_max: DurationMillis,
    /// Maximum backoff for polls of a succeeded refund.
    pub recheck_backoff_max: DurationMillis,
    /// Interval between polls of a succeeded refund, which the buyer's bank can still reject.
    pub refund_recheck_interval: DurationMillis,
    /// Time that a buyer has to authorize a payment. It has no jitter.
    pub payment_window: DurationMillis,
    /// The same for a payment that can send the buyer to another site or app.
    pub redirect_window: DurationMillis,
}

impl Default for RetryPolicy {
    fn default() -> RetryPolicy {
        RetryPolicy {
            initial_backoff: DurationMillis(500),
            authorize_backoff_max: DurationMillis::from_secs(5),
            settlement_backoff_max: DurationMillis::from_secs(60),
            initial_poll_interval: DurationMillis::from_secs(2),
            intent_poll_interval_max: DurationMillis::from_secs(20),
            refund_poll_interval_max: DurationMillis::from_secs(12 * 3_600),
            recheck_backoff_max: DurationMillis::from_secs(600),
            refund_recheck_interval: DurationMillis::from_secs(24 * 3_600),
            payment_window: engine::limits::DEFAULT_PAYMENT_WINDOW,
            redirect_window: DurationMillis::from_secs(600),
        }
    }
}

impl RetryPolicy {
    /// Returns the default policy with the configured `refund_recheck_interval` and payment windows.
    pub fn from_config(config: &Config) -> RetryPolicy {
        let convert =
            |duration: Duration| DurationMillis(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX));
        RetryPolicy {
            refund_recheck_interval: convert(config.refund_recheck_interval),
            payment_window: convert(config.payment_window),
            redirect_window: convert(config.redirect_window),
            ..RetryPolicy::default()
        }
    }

    /// Returns the buyer's time to authorize. Methods such as Klarna and PayPal, which can include signing up, are
    /// possible only with a confirmation token and a return URL.
    pub(super) fn window_for(&self, task: &PaymentTask) -> DurationMillis {
        let has_return_url = task.intent_options.as_ref().is_some_and(|options| options.has_return_url);
        let can_redirect = has_return_url && task.has_confirmation_token();
        if can_redirect { self.redirect_window.max(self.payment_window) } else { self.payment_window }
    }

    /// Returns the backoff after `failure_count` consecutive failures, counted from 1.
    pub(super) fn backoff(&self, task: &PaymentTask, failure_count: u32) -> DurationMillis {
        let cap = match task.step {
            // No buyer is waiting for a poll that has no deadline. Such a poll only checks a payment that had
            // already finished when a webhook event arrived.
            PaymentTaskStep::Poll { .. } if task.deadline == UnixMillis::NEVER => self.settlement_backoff_max,
            PaymentTaskStep::Start
            | PaymentTaskStep::Create { .. }
            | PaymentTaskStep::Confirm { .. }
            | PaymentTaskStep::Poll { .. } => self.authorize_backoff_max,
            // A succeeded refund is polled for 30 days, in case the bank rejects it. If the merchant closes
            // its provider account during that time, every call fails, so retry less often.
            PaymentTaskStep::Recheck { .. } => self.recheck_backoff_max,
            _ => self.settlement_backoff_max,
        };
        exponential_delay(self.initial_backoff, failure_count.saturating_sub(1), cap)
    }

    /// Returns the interval before the next poll, after `poll_count` earlier polls.
    pub(super) fn poll_interval(
        &self,
        task: &PaymentTask,
        poll_count: u32,
        now: UnixMillis,
    ) -> DurationMillis {
        let doubled = |cap| exponential_delay(self.initial_poll_interval, poll_count, cap);
        match task.step {
            PaymentTaskStep::Recheck { .. } => self.refund_recheck_interval,
            // A new leader or an event resets `poll_count`, so the refund's age also counts.
            PaymentTaskStep::Refund { .. }
            | PaymentTaskStep::FindRefund { .. }
            | PaymentTaskStep::Compensate { .. } => {
                let by_age = DurationMillis(now.since(task.step_started_at).0 / 2);
                doubled(self.refund_poll_interval_max).max(by_age.min(self.refund_poll_interval_max))
            }
            _ => doubled(self.intent_poll_interval_max),
        }
    }
}

/// Deterministic random number generator: SplitMix64 (Steele, Lea and Flood, 2014).
#[derive(Clone, Debug)]
pub(super) struct JitterRng(u64);

impl JitterRng {
    pub(super) fn new(seed: u64) -> JitterRng {
        JitterRng(seed)
    }

    /// Returns a random duration between half of `delay` and `delay`.
    pub(super) fn equal_jitter(&mut self, delay: DurationMillis) -> DurationMillis {
        let half = delay.0 / 2;
        DurationMillis(delay.0 - self.next_u64() % (half + 1))
    }

    /// Returns a random duration between zero and `delay`.
    pub(super) fn full_jitter(&mut self, delay: DurationMillis) -> DurationMillis {
        DurationMillis(self.next_u64() % delay.0.saturating_add(1))
    }

    pub(super) fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.0;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }
}

/// Returns `initial * 2^exponent`, limited to `cap`.
fn exponential_delay(initial: DurationMillis, exponent: u32, cap: DurationMillis) -> DurationMillis {
    let factor = 1_u64.checked_shl(exponent).unwrap_or(u64::MAX);
    DurationMillis(initial.0.saturating_mul(factor).min(cap.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_cap() {
        let waits = [0, 1, 2, 3, 4, 63, 64, 1_000]
            .map(|exponent| exponential_delay(DurationMillis(500), exponent, DurationMillis(5_000)).0);
        assert_eq!(waits, [500, 1_000, 2_000, 4_000, 5_000, 5_000, 5_000, 5_000]);
    }

    #[test]
    fn equal_jitter_is_bounded_and_deterministic() {
        let sample = |seed| {
            let mut jitter = JitterRng::new(seed);
            (0..1_000).map(|_| jitter.equal_jitter(DurationMillis(1_000)).0).collect::<Vec<_>>()
        };
        let waits = sample(7);
        assert!(waits.iter().all(|wait| (500..=1_000).contains(wait)));
        assert!(waits.iter().any(|wait| *wait < 550) && waits.iter().any(|wait| *wait > 950));
        assert_eq!(waits, sample(7));
        assert_ne!(waits, sample(8));
    }
}
