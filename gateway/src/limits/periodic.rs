//! Lock-free timer for periodic work shared by many threads.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// Timer that fires for exactly one polling thread per period.
pub(super) struct PeriodicTimer {
    started_at: Instant,
    /// Next deadline, in microseconds since `started_at`.
    next: AtomicU64,
}

impl PeriodicTimer {
    /// Creates a timer that is due immediately.
    pub(super) fn new() -> PeriodicTimer {
        PeriodicTimer { started_at: Instant::now(), next: AtomicU64::new(0) }
    }

    /// Returns the time since creation, which is the clock that [`PeriodicTimer::try_fire`] expects.
    pub(super) fn now(&self) -> Duration {
        self.started_at.elapsed()
    }

    /// Fires the timer if it is due, rearms it for `period` later and returns how overdue it was. Only one of
    /// several concurrent callers gets `Some`.
    pub(super) fn try_fire(&self, now: Duration, period: Duration) -> Option<Duration> {
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let due = self.next.load(Relaxed);
        let overdue = micros(now).checked_sub(due)?;
        self.next.compare_exchange(due, micros(now + period), Relaxed, Relaxed).ok()?;
        Some(Duration::from_micros(overdue))
    }
}
