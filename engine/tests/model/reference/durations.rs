//! Durations in milliseconds.

use engine::LogTime;

/// The retention period of idempotency records and final reservations.
pub(crate) const DAY: u64 = 24 * 3_600_000;
/// How long a started payment may continue after its hold expires.
pub(crate) const PAYMENT_GRACE: u64 = 15 * 60_000;
/// How long a payment may take after its first request to the provider.
pub(crate) const PAYMENT_WINDOW: u64 = 120_000;
/// How long a succeeded compensating refund is rechecked.
pub(crate) const REFUND_RECHECK_PERIOD: u64 = 30 * DAY;

pub(crate) fn add_millis(at: LogTime, millis: u64) -> LogTime {
    LogTime(at.0 + millis)
}
