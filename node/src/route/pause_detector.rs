//! Detects process pauses and backdates the requests that are read after one.
//!
//! A client may retry a delayed request and be refused. The delayed original must then not take effect, so
//! the leader rejects older requests with the same idempotency key (see
//! [`crate::replica::shard::duplicates::key_fence`]). That check fails if the original gets a timestamp later
//! than its real arrival.
//!
//! While the process or its machine is paused, requests sit in kernel buffers with unknown arrival times.
//! Requests read shortly after a pause are therefore treated as having arrived at the start of the pause.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::replica::shard::clock::ClockReading;

const TICK_INTERVAL: Duration = Duration::from_millis(TICK_INTERVAL_MS);
const TICK_INTERVAL_MS: u64 = 25;
/// Shortest gap between ticks that counts as a pause. Clients are assumed to wait at least this long before
/// they retry.
const PAUSE_MIN_MS: u64 = 100;
/// After a pause, all buffered requests are assumed to have been read once the process has run this long.
const BUFFER_DRAIN_MS: u64 = 1_000;

/// Tracker of recent process pauses. All times are [`ClockReading::since_boot_ms`] values.
#[derive(Debug)]
pub struct PauseDetector {
    last_tick_ms: AtomicU64,
    /// Start of the oldest pause whose buffered requests may still be unread, or 0 if there is none.
    pause_start_ms: AtomicU64,
    recent_pauses: Mutex<RecentPauses>,
}

/// Pauses whose buffered requests may still be unread.
#[derive(Debug, Default)]
struct RecentPauses {
    /// Total running time, excluding pauses.
    running_time_ms: u64,
    /// Start of each pause and the value of `running_time_ms` at that point.
    pauses: VecDeque<(u64, u64)>,
}

impl PauseDetector {
    /// Creates a detector for a process that is running at `reading`.
    pub fn new(reading: ClockReading) -> PauseDetector {
        PauseDetector {
            last_tick_ms: AtomicU64::new(reading.since_boot_ms),
            pause_start_ms: AtomicU64::new(0),
            recent_pauses: Mutex::default(),
        }
    }

    /// Ticks periodically until `stop` is cancelled.
    pub async fn run(&self, stop: CancellationToken) {
        let mut ticks = tokio::time::interval(TICK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => self.tick(ClockReading::now()),
                () = stop.cancelled() => return,
            }
        }
    }

    fn tick(&self, reading: ClockReading) {
        let last_tick_ms = self.last_tick_ms.load(Ordering::Relaxed);
        let elapsed_ms = reading.since_boot_ms.saturating_sub(last_tick_ms);
        let mut recent = self.recent_pauses.lock().unwrap_or_else(PoisonError::into_inner);
        let RecentPauses { running_time_ms, pauses } = &mut *recent;
        if elapsed_ms < PAUSE_MIN_MS {
            *running_time_ms += elapsed_ms;
        } else {
            pauses.push_back((last_tick_ms, *running_time_ms));
            // A pause is forgotten only after enough running time. Count some even for a late tick, so that
            // old pauses are still forgotten when every tick is late.
            *running_time_ms += TICK_INTERVAL_MS;
        }
        // Every tick adds running time, so the queue is bounded by the number of ticks in `BUFFER_DRAIN_MS`.
        while pauses
            .pop_front_if(|(_, run_ms_before)| *running_time_ms - *run_ms_before > BUFFER_DRAIN_MS)
            .is_some()
        {}
        self.pause_start_ms
            .store(pauses.front().map_or(0, |(pause_start_ms, _)| *pause_start_ms), Ordering::Relaxed);
        // Release ordering: a reader that sees this tick also sees the pause that it detected.
        self.last_tick_ms.store(reading.since_boot_ms, Ordering::Release);
    }

    /// Returns whether a request read at `read_at` may have been buffered during a pause.
    pub fn is_backdating(&self, read_at: ClockReading) -> bool {
        self.earliest_arrival(read_at) != read_at
    }

    /// Returns the earliest time at which a request read at `read_at` may have arrived. Lock-free.
    pub fn earliest_arrival(&self, read_at: ClockReading) -> ClockReading {
        let last_tick_ms = self.last_tick_ms.load(Ordering::Acquire);
        let pause_start_ms = match self.pause_start_ms.load(Ordering::Relaxed) {
            // The process has just resumed, and no tick has recorded the pause yet.
            0 if read_at.since_boot_ms.saturating_sub(last_tick_ms) >= PAUSE_MIN_MS => last_tick_ms,
            0 => return read_at,
            pause_start_ms => pause_start_ms,
        };
        ClockReading { since_boot_ms: pause_start_ms.min(read_at.since_boot_ms), ..read_at }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading_at(since_boot_ms: u64) -> ClockReading {
        ClockReading { since_boot_ms, ..ClockReading::default() }
    }

    fn earliest_arrival(detector: &PauseDetector, boot_ms: u64) -> u64 {
        detector.earliest_arrival(reading_at(boot_ms)).since_boot_ms
    }

    /// Simulates running without a pause from `from` to `to`.
    fn run_between(detector: &PauseDetector, from: u64, to: u64) {
        (from..=to).step_by(50).for_each(|boot_ms| detector.tick(reading_at(boot_ms)));
    }

    #[test]
    fn request_after_pause_is_backdated() {
        let detector = PauseDetector::new(reading_at(10_000));
        detector.tick(reading_at(10_050));
        assert!(!detector.is_backdating(reading_at(10_060)) && detector.is_backdating(reading_at(15_000)));
        assert_eq!(earliest_arrival(&detector, 10_060), 10_060);
        assert_eq!(earliest_arrival(&detector, 15_000), 10_050, "before the next tick");
        detector.tick(reading_at(15_000));
        assert_eq!(earliest_arrival(&detector, 15_002), 10_050);
        run_between(&detector, 15_050, 15_950);
        assert_eq!(earliest_arrival(&detector, 15_960), 10_050);
        detector.tick(reading_at(16_000));
        assert_eq!(earliest_arrival(&detector, 16_010), 16_010, "buffers are drained by then");
    }

    #[test]
    fn request_after_consecutive_pauses_is_backdated_to_the_first() {
        let detector = PauseDetector::new(reading_at(10_000));
        [15_000, 15_050, 17_000].into_iter().for_each(|boot_ms| detector.tick(reading_at(boot_ms)));
        assert_eq!(earliest_arrival(&detector, 17_050), 10_000, "the process barely ran between the pauses");
        run_between(&detector, 17_050, 18_100);
        detector.tick(reading_at(20_000));
        assert_eq!(earliest_arrival(&detector, 20_001), 18_100, "buffers were drained between the pauses");
    }

    #[test]
    fn old_pauses_are_forgotten_when_pauses_keep_recurring() {
        let detector = PauseDetector::new(reading_at(10_000));
        let mut boot_ms = 10_000;
        for _ in 0..100 {
            run_between(&detector, boot_ms + 50, boot_ms + 500);
            boot_ms += 700;
            detector.tick(reading_at(boot_ms));
            let arrival = earliest_arrival(&detector, boot_ms);
            assert!(
                boot_ms - arrival <= 200 + 3 * 700,
                "request read at {boot_ms} was backdated to {arrival}"
            );
        }
        assert!(detector.recent_pauses.lock().expect("not poisoned").pauses.len() <= 4);
    }

    #[test]
    fn backdating_is_bounded_when_every_tick_is_late() {
        let detector = PauseDetector::new(reading_at(10_000));
        for boot_ms in (10_120..100_000).step_by(120) {
            detector.tick(reading_at(boot_ms));
            let arrival = earliest_arrival(&detector, boot_ms);
            assert!(boot_ms - arrival <= 42 * 120, "request read at {boot_ms} was backdated to {arrival}");
        }
        assert!(detector.recent_pauses.lock().expect("not poisoned").pauses.len() <= 42);
    }
}
