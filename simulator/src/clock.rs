//! The simulator's clock: either the system clock or a virtual clock that is advanced manually.
//!
//! It drives object timestamps, authorization expiry, idempotency key expiry and webhook retries. Delays,
//! stalls and rate limits always use real time, because they interact with the client's own timeouts.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::sync::Notify;

/// The clock that a simulator uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Time {
    /// The system clock.
    #[default]
    Real,
    /// A clock that moves only when advanced. It starts at the given Unix time in milliseconds (`None` for
    /// the system time), or at the latest time in the ledger if that is later.
    Virtual(Option<i64>),
}

/// A monotonic clock.
#[derive(Debug)]
pub(crate) struct Clock {
    time: Time,
    /// The virtual time or, for the system clock, the highest time returned so far.
    reached: AtomicI64,
    advanced: Notify,
}

impl Clock {
    /// Creates a clock that never reads less than `floor`, the latest time in the ledger.
    pub(crate) fn new(time: Time, floor: i64) -> Clock {
        let begin = match time {
            Time::Real => floor,
            Time::Virtual(at) => at.unwrap_or_else(machine_ms).max(floor),
        };
        Clock { time, reached: AtomicI64::new(begin), advanced: Notify::new() }
    }

    /// Returns milliseconds since the Unix epoch. The value never decreases.
    pub(crate) fn now_ms(&self) -> i64 {
        match self.time {
            Time::Real => {
                let now = machine_ms();
                self.reached.fetch_max(now, Ordering::Relaxed).max(now)
            }
            Time::Virtual(_) => self.reached.load(Ordering::Relaxed),
        }
    }

    pub(crate) fn is_virtual(&self) -> bool {
        matches!(self.time, Time::Virtual(_))
    }

    /// Advances a virtual clock, wakes its waiters and returns the new time. Returns `None` for the system
    /// clock.
    pub(crate) fn advance(&self, by: Duration) -> Option<i64> {
        if !self.is_virtual() {
            return None;
        }
        let by = i64::try_from(by.as_millis()).unwrap_or(i64::MAX / 4).min(i64::MAX / 4);
        let before = self.reached.fetch_add(by, Ordering::Relaxed);
        self.advanced.notify_waiters();
        Some(before + by)
    }

    /// Waits until the clock reaches `at`. With a virtual clock, also returns on any advance.
    pub(crate) async fn reach(&self, at: Option<i64>) {
        let advanced = self.advanced.notified();
        match (self.time, at) {
            (Time::Real, Some(at)) => {
                let left = u64::try_from(at - self.now_ms()).unwrap_or(0);
                tokio::time::sleep(Duration::from_millis(left)).await;
            }
            (Time::Virtual(_), Some(at)) if at <= self.now_ms() => {}
            _ => advanced.await,
        }
    }
}

/// Returns the system time in milliseconds since the Unix epoch.
pub(crate) fn machine_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
