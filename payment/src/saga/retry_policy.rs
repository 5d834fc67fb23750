//! Retry and polling intervals.

use engine::types::saga::{Task, TaskStep};
use engine::{LogDuration, LogTime};

use super::backoff::exponential;
use crate::config::Config;

/// Task age after which an idempotency key is not reused without fetching the object first. The provider
/// keeps keys for 24 hours; the one-hour margin covers clock skew and delayed requests.
pub(super) const KEY_LIFETIME: LogDuration = LogDuration::from_secs(23 * 3_600);

/// Retry and polling intervals. Jitter shortens each by up to half.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    /// Backoff after the first failure. Doubles with each further failure.
    pub initial_backoff: LogDuration,
    /// Maximum backoff while a buyer is waiting.
    pub authorize_cap: LogDuration,
    /// Maximum backoff for captures, cancellations and refunds.
    pub settle_cap: LogDuration,
    /// Initial interval between polls of an object in progress. Doubles with each poll.
    pub initial_poll_interval: LogDuration,
    /// Maximum interval between polls of an intent. Webhook events trigger earlier polls.
    pub intent_poll_cap: LogDuration,
    /// Maximum interval between polls of a refund, which may be pending for days.
    pub refund_poll_cap: LogDuration,
    /// Interval between polls of a succeeded refund.
    pub recheck_interval: LogDuration,
}

impl Default for RetryPolicy {
    fn default() -> RetryPolicy {
        RetryPolicy {
            initial_backoff: LogDuration(500),
            authorize_cap: LogDuration::from_secs(5),
            settle_cap: LogDuration::from_secs(60),
            initial_poll_interval: LogDuration::from_secs(2),
            intent_poll_cap: LogDuration::from_secs(20),
            refund_poll_cap: LogDuration::from_secs(600),
            recheck_interval: LogDuration::from_secs(24 * 3_600),
        }
    }
}

impl RetryPolicy {
    /// Returns the default policy with the configured recheck interval.
    pub fn from_config(config: &Config) -> RetryPolicy {
        let recheck_interval = u64::try_from(config.refund_recheck_interval.as_millis()).unwrap_or(u64::MAX);
        RetryPolicy { recheck_interval: LogDuration(recheck_interval), ..RetryPolicy::default() }
    }

    /// Returns the backoff after `failures` consecutive failures, counted from 1.
    pub(super) fn backoff(&self, task: &Task, failures: u32) -> LogDuration {
        let cap = match task.step {
            // No buyer is waiting: a webhook event arrived for a finished payment.
            TaskStep::Poll { .. } if task.due == LogTime::NEVER => self.settle_cap,
            TaskStep::Start | TaskStep::Create { .. } | TaskStep::Confirm { .. } | TaskStep::Poll { .. } => {
                self.authorize_cap
            }
            // Rechecks run for 30 days. If the account was closed meanwhile, retrying every minute is
            // pointless.
            TaskStep::Recheck { .. } => self.refund_poll_cap,
            _ => self.settle_cap,
        };
        exponential(self.initial_backoff, failures.saturating_sub(1), cap)
    }

    /// Returns the interval between poll number `polls` and the next, counted from 0.
    pub(super) fn poll_interval(&self, task: &Task, polls: u32) -> LogDuration {
        let cap = match task.step {
            TaskStep::Recheck { .. } => return self.recheck_interval,
            TaskStep::Refund { .. } | TaskStep::Compensate { .. } => self.refund_poll_cap,
            _ => self.intent_poll_cap,
        };
        exponential(self.initial_poll_interval, polls, cap)
    }
}
