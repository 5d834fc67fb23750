//! Rate limit for log messages that remote hosts can trigger.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Allows one message per interval and counts the suppressed ones.
#[derive(Debug)]
pub struct LogLimiter {
    interval: Duration,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    logged_at: Option<Instant>,
    suppressed_count: u64,
}

impl LogLimiter {
    pub fn new(interval: Duration) -> Self {
        Self { interval, state: Mutex::default() }
    }

    /// Returns `None` if the caller must not log now. Otherwise returns the number of messages that were
    /// suppressed since the last logged one.
    pub fn try_acquire(&self) -> Option<u64> {
        let mut state = self.lock();
        let now = Instant::now();
        let is_due = state.logged_at.is_none_or(|logged_at| now.duration_since(logged_at) >= self.interval);
        if !is_due {
            state.suppressed_count += 1;
            return None;
        }
        state.logged_at = Some(now);
        Some(std::mem::take(&mut state.suppressed_count))
    }

    /// Allows the next message regardless of the interval.
    pub fn reset(&self) {
        *self.lock() = State::default();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allows_one_message_per_interval() {
        let limiter = LogLimiter::new(Duration::from_secs(3600));
        assert_eq!(limiter.try_acquire(), Some(0));
        assert_eq!((limiter.try_acquire(), limiter.try_acquire()), (None, None));
        limiter.reset();
        assert_eq!(limiter.try_acquire(), Some(0));
    }
}
