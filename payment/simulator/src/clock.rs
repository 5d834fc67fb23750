//! The simulator's clock: either the system clock or a virtual clock that is advanced manually.
//!
//! The clock drives object timestamps, authorization expiry, idempotency key expiry and webhook retries.
//! Injected delays, stalls and rate limits always use real time, because they interact with the client's own
//! timeouts.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::sync::Notify;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClockMode {
    /// The system clock.
    #[default]
    Real,
    /// A clock that moves only when advanced. It starts at the given Unix time in milliseconds, or at the
    /// system time if `None`. After a restart, it never starts before the last change in the simulator's
    /// stored state.
    Virtual(Option<i64>),
}

/// A clock that reports Unix time and never goes backward.
#[derive(Debug)]
pub(crate) struct Clock {
    mode: ClockMode,
    /// The virtual time or, for the system clock, the highest time returned so far.
    current_ms: AtomicI64,
    advance_notifier: Notify,
}

impl Clock {
    /// Creates a clock that never reads less than `floor_ms`, the time of the last stored change.
    pub(crate) fn new(mode: ClockMode, floor_ms: i64) -> Clock {
        let start_ms = match mode {
            ClockMode::Real => floor_ms,
            ClockMode::Virtual(initial_ms) => initial_ms.unwrap_or_else(system_time_ms).max(floor_ms),
        };
        Clock { mode, current_ms: AtomicI64::new(start_ms), advance_notifier: Notify::new() }
    }

    /// Returns milliseconds since the Unix epoch. The value never decreases.
    pub(crate) fn now_ms(&self) -> i64 {
        match self.mode {
            ClockMode::Real => {
                let now = system_time_ms();
                self.current_ms.fetch_max(now, Ordering::Relaxed).max(now)
            }
            ClockMode::Virtual(_) => self.current_ms.load(Ordering::Relaxed),
        }
    }

    pub(crate) fn is_virtual(&self) -> bool {
        matches!(self.mode, ClockMode::Virtual(_))
    }

    /// Advances a virtual clock, wakes its waiters and returns the new time. Returns `None` for the system
    /// clock.
    pub(crate) fn advance(&self, by: Duration) -> Option<i64> {
        if !self.is_virtual() {
            return None;
        }
        let by_ms = capped_millis(by);
        let previous_ms = self.current_ms.fetch_add(by_ms, Ordering::Relaxed);
        self.advance_notifier.notify_waiters();
        Some(previous_ms + by_ms)
    }

    /// Waits until the clock reaches `deadline_ms` (`None` for no deadline) or a virtual clock is advanced.
    pub(crate) async fn sleep_until(&self, deadline_ms: Option<i64>) {
        let advanced = self.advance_notifier.notified();
        match (self.mode, deadline_ms) {
            (ClockMode::Real, Some(deadline_ms)) => {
                let remaining_ms = u64::try_from(deadline_ms - self.now_ms()).unwrap_or(0);
                tokio::time::sleep(Duration::from_millis(remaining_ms)).await;
            }
            (ClockMode::Virtual(_), Some(deadline_ms)) if deadline_ms <= self.now_ms() => {}
            _ => advanced.await,
        }
    }
}

/// Returns the system time in milliseconds since the Unix epoch.
pub(crate) fn system_time_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}

/// Converts a duration to milliseconds, capped so that adding it to a time cannot overflow.
pub(crate) fn capped_millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX / 4).min(i64::MAX / 4)
}
