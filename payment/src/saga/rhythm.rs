//! Retry and polling intervals.

use engine::vocabulary::saga::{Step, Task};
use engine::{LogTime, Span};

use super::backoff::doubled;
use crate::config::Config;

/// Task age after which an idempotency key is not reused without fetching the object first. The provider
/// keeps keys for 24 hours; the one-hour margin covers clock skew and delayed requests.
pub(super) const KEYS_LAST: Span = Span::from_secs(23 * 3_600);

/// Retry and polling intervals. Jitter shortens each by up to half.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rhythm {
    /// Backoff after the first failure. Doubles with each further failure.
    pub first_retry: Span,
    /// Maximum backoff while a buyer is waiting.
    pub authorize_cap: Span,
    /// Maximum backoff for captures, cancellations and refunds.
    pub settle_cap: Span,
    /// Initial interval between polls of an object in progress. Doubles with each poll.
    pub first_look: Span,
    /// Maximum interval between polls of an intent. Webhook events trigger earlier polls.
    pub watch_cap: Span,
    /// Maximum interval between polls of a refund, which may be pending for days.
    pub refund_cap: Span,
    /// Interval between polls of a succeeded refund.
    pub recheck: Span,
}

impl Default for Rhythm {
    fn default() -> Rhythm {
        Rhythm {
            first_retry: Span(500),
            authorize_cap: Span::from_secs(5),
            settle_cap: Span::from_secs(60),
            first_look: Span::from_secs(2),
            watch_cap: Span::from_secs(20),
            refund_cap: Span::from_secs(600),
            recheck: Span::from_secs(24 * 3_600),
        }
    }
}

impl Rhythm {
    /// Returns the default policy with the configured recheck interval.
    pub fn of(config: &Config) -> Rhythm {
        let recheck = u64::try_from(config.refund_recheck.as_millis()).unwrap_or(u64::MAX);
        Rhythm { recheck: Span(recheck), ..Rhythm::default() }
    }

    /// Returns the backoff after `failures` consecutive failures, counted from 1.
    pub(super) fn retry(&self, task: &Task, failures: u32) -> Span {
        let cap = match task.step {
            // No buyer is waiting: a webhook event arrived for a finished payment.
            Step::Watch { .. } if task.due == LogTime::NEVER => self.settle_cap,
            Step::Begin | Step::Create { .. } | Step::Confirm { .. } | Step::Watch { .. } => {
                self.authorize_cap
            }
            // Rechecks run for 30 days. If the account was closed meanwhile, retrying every minute is
            // pointless.
            Step::Recheck { .. } => self.refund_cap,
            _ => self.settle_cap,
        };
        doubled(self.first_retry, failures.saturating_sub(1), cap)
    }

    /// Returns the interval between poll number `polls` and the next, counted from 0.
    pub(super) fn look(&self, task: &Task, looks: u32) -> Span {
        let cap = match task.step {
            Step::Recheck { .. } => return self.recheck,
            Step::Refund { .. } | Step::Compensate { .. } => self.refund_cap,
            _ => self.watch_cap,
        };
        doubled(self.first_look, looks, cap)
    }
}
