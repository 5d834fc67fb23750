//! Adaptive `Retry-After` for rejected requests.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::{Duration, Instant};

/// Maximum mean delay. With jitter, a single delay is at most 1.5 times this.
const DELAY_SECS_MAX: usize = 20;
const ADJUST_INTERVAL: Duration = Duration::from_secs(1);

/// Chooses a retry delay at which most retries succeed.
///
/// Rejecting a request is cheap but not free. If enough clients retried every second, rejections would use
/// all capacity and no client would be served. The delay therefore grows by one second while rejections are
/// too frequent relative to served requests. The delay halves once there is spare capacity, so that capacity
/// does not sit idle. This resembles TCP congestion control.
pub(crate) struct AdaptiveBackoff {
    /// Target number of served requests per rejection.
    served_per_rejection: usize,
    delay_secs: AtomicUsize,
    served_count: AtomicUsize,
    rejected_count: AtomicUsize,
    adjust_timer: PeriodicTimer,
}

impl AdaptiveBackoff {
    /// Creates a backoff for a limit where rejecting a request uses none of the limited resource. Examples
    /// are the limits on open streams, connections, request rates and a shard's processing time.
    pub(crate) fn new() -> AdaptiveBackoff {
        AdaptiveBackoff::with_served_per_rejection(4)
    }

    /// Creates a backoff for a node that is short of CPU. It aims for fewer rejections than
    /// [`AdaptiveBackoff::new`], because each rejection also costs CPU time for connection handling. See
    /// docs/reference/performance.md for the effect under overload.
    pub(crate) fn for_cpu_overload() -> AdaptiveBackoff {
        AdaptiveBackoff::with_served_per_rejection(16)
    }

    fn with_served_per_rejection(served_per_rejection: usize) -> AdaptiveBackoff {
        AdaptiveBackoff {
            served_per_rejection,
            delay_secs: AtomicUsize::new(1),
            served_count: AtomicUsize::new(0),
            rejected_count: AtomicUsize::new(0),
            adjust_timer: PeriodicTimer::new(),
        }
    }

    pub(crate) fn record_served(&self) {
        self.record_many_served(1);
    }

    pub(super) fn record_many_served(&self, count: usize) {
        self.served_count.fetch_add(count, Relaxed);
    }

    /// Records a rejection and returns the `Retry-After` delay in seconds.
    pub(crate) fn record_rejection(&self) -> u64 {
        self.record_rejection_at(self.adjust_timer.now())
    }

    fn record_rejection_at(&self, now: Duration) -> u64 {
        let rejection_index = self.rejected_count.fetch_add(1, Relaxed);
        if let Some(overdue) = self.adjust_timer.try_fire(now, ADJUST_INTERVAL) {
            self.adjust_delay(overdue > ADJUST_INTERVAL);
        }
        let mean_secs = self.delay_secs.load(Relaxed);
        // Add jitter, so that clients that were rejected together do not retry together.
        (mean_secs - mean_secs / 2 + rejection_index % (mean_secs / 2 * 2 + 1)) as u64
    }

    fn adjust_delay(&self, was_idle: bool) {
        let served = self.served_count.swap(0, Relaxed);
        let rejected = self.rejected_count.swap(0, Relaxed);
        let secs = self.delay_secs.load(Relaxed);
        let next_secs = match rejected {
            _ if was_idle => 1,
            many if many > served / self.served_per_rejection => (secs + 1).min(DELAY_SECS_MAX),
            few if few < served / (2 * self.served_per_rejection) => (secs / 2).max(1),
            _ => secs,
        };
        self.delay_secs.store(next_secs, Relaxed);
    }
}

/// Lock-free timer that fires for exactly one polling thread per period.
pub(super) struct PeriodicTimer {
    started_at: Instant,
    /// Next deadline, in microseconds since `started_at`.
    due_micros: AtomicU64,
}

impl PeriodicTimer {
    /// Creates a timer that is due immediately.
    pub(super) fn new() -> PeriodicTimer {
        PeriodicTimer { started_at: Instant::now(), due_micros: AtomicU64::new(0) }
    }

    /// Returns the time since creation, which is the clock that [`PeriodicTimer::try_fire`] expects.
    pub(super) fn now(&self) -> Duration {
        self.started_at.elapsed()
    }

    /// Fires the timer if it is due, rearms it for `period` later and returns how overdue it was. Only one of
    /// several concurrent callers gets `Some`.
    pub(super) fn try_fire(&self, now: Duration, period: Duration) -> Option<Duration> {
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let due = self.due_micros.load(Relaxed);
        let overdue = micros(now).checked_sub(due)?;
        self.due_micros.compare_exchange(due, micros(now + period), Relaxed, Relaxed).ok()?;
        Some(Duration::from_micros(overdue))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The simulated server's throughput.
    const SERVED_PER_MS: usize = 25;
    /// The simulated server's concurrency limit.
    const IN_FLIGHT_MAX: usize = 3_000;
    /// The number of requests that the simulated server can reject for the cost of serving one request.
    const SERVE_TO_REJECT_COST_RATIO: usize = 3;

    #[derive(Debug)]
    struct SimulationStats {
        served_count: usize,
        rejected_count: usize,
    }

    /// Simulates `secs` seconds. `buyer_count` buyers arrive during the first second and honor `Retry-After`.
    /// With `is_closed_loop`, a served buyer immediately sends another request.
    fn simulate(
        backoff: &AdaptiveBackoff,
        buyer_count: usize,
        is_closed_loop: bool,
        secs: usize,
    ) -> SimulationStats {
        let mut arrivals = vec![0; (secs + 3 * DELAY_SECS_MAX) * 1_000];
        (0..buyer_count).for_each(|buyer| arrivals[buyer * 1_000 / buyer_count] += 1);
        let (mut stats, mut in_flight, mut rejection_backlog) =
            (SimulationStats { served_count: 0, rejected_count: 0 }, 0, 0_usize);
        for millis in 0..secs * 1_000 {
            let admitted = arrivals[millis].min(IN_FLIGHT_MAX - in_flight);
            in_flight += admitted;
            for _ in admitted..arrivals[millis] {
                let now = Duration::from_secs(3_600) + Duration::from_millis(millis as u64);
                let delay_secs = usize::try_from(backoff.record_rejection_at(now)).expect("seconds");
                arrivals[millis + delay_secs * 1_000] += 1;
                stats.rejected_count += 1;
                rejection_backlog += 1;
            }
            let served =
                in_flight.min(SERVED_PER_MS.saturating_sub(rejection_backlog / SERVE_TO_REJECT_COST_RATIO));
            rejection_backlog = rejection_backlog.saturating_sub(SERVED_PER_MS * SERVE_TO_REJECT_COST_RATIO);
            (0..served).for_each(|_| backoff.record_served());
            in_flight -= served;
            stats.served_count += served;
            arrivals[millis + 1] += if is_closed_loop { served } else { 0 };
        }
        stats
    }

    #[test]
    fn retry_storm_is_fully_served() {
        for backoff in [AdaptiveBackoff::new(), AdaptiveBackoff::for_cpu_overload()] {
            let stats = simulate(&backoff, 150_000, false, 25);
            assert_eq!(stats.served_count, 150_000, "{stats:?}");
            assert!(stats.rejected_count < 4 * stats.served_count, "{stats:?}");
        }
    }

    #[test]
    fn rejections_stay_low_under_saturation() {
        let stats = simulate(&AdaptiveBackoff::new(), 10_000, true, 60);
        assert!(stats.served_count > SERVED_PER_MS * 60_000 * 9 / 10, "{stats:?}");
        assert!(stats.rejected_count < stats.served_count / 3, "{stats:?}");
        let stats = simulate(&AdaptiveBackoff::for_cpu_overload(), 10_000, true, 60);
        assert!(stats.served_count > SERVED_PER_MS * 60_000 * 97 / 100, "{stats:?}");
        assert!(stats.rejected_count < stats.served_count / 12, "{stats:?}");
    }

    #[test]
    fn delay_halves_each_second_with_spare_capacity() {
        let backoff = AdaptiveBackoff::for_cpu_overload();
        let delay_after = |secs, served| {
            (0..served).for_each(|_| backoff.record_served());
            backoff.record_rejection_at(Duration::from_secs(secs));
            backoff.delay_secs.load(Relaxed)
        };
        assert_eq!((0..60).map(|secs| delay_after(secs, 0)).max(), Some(DELAY_SECS_MAX));
        assert_eq!([60, 61, 62, 63, 64].map(|secs| delay_after(secs, 100)), [10, 5, 2, 1, 1]);
    }

    #[test]
    fn delay_resets_after_idle_period() {
        let backoff = AdaptiveBackoff::new();
        let longest = (0..60).map(|secs| backoff.record_rejection_at(Duration::from_secs(secs))).max();
        assert!(longest >= Some(10), "the delay must grow while no request is served: {longest:?}");
        assert_eq!(backoff.record_rejection_at(Duration::from_secs(600)), 1);
    }
}
