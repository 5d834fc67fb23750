//! Sheds new reservation requests when a shard's queue delay stays above a target.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use engine::ShardId;

use super::backoff::{AdaptiveBackoff, PeriodicTimer};

/// Minimum concurrency limit, which admits enough requests to detect recovery.
const CONCURRENCY_LIMIT_MIN: usize = 64;
const NO_CONCURRENCY_LIMIT: usize = usize::MAX;

/// Adaptive concurrency limit per shard.
///
/// There is no limit while the queue delay is within the target. When the delay exceeds the target, the limit
/// becomes the number of requests that the shard serves in the target time. By Little's law, that restores
/// the target delay. The limit is lifted once the delay is within the target and less than half of the limit
/// is in use.
///
/// The shedder limits the number of in-flight requests because that number is known immediately, whereas a
/// request's delay is known only afterwards.
pub(crate) struct LoadShedder {
    delay_target: Duration,
    shard_limits: Box<[ShardConcurrencyLimit]>,
}

struct ShardConcurrencyLimit {
    in_flight_count: AtomicUsize,
    in_flight_max: AtomicUsize,
    /// Requests completed since the last adjustment.
    served_count: AtomicUsize,
    adjustment_timer: PeriodicTimer,
    retry_backoff: AdaptiveBackoff,
}

/// Permit for in-flight requests, released on drop.
pub(crate) struct ShardPermit<'v> {
    limit: &'v ShardConcurrencyLimit,
    count: usize,
}

impl ShardPermit<'_> {
    pub(crate) fn count(&self) -> usize {
        self.count
    }
}

impl Drop for ShardPermit<'_> {
    fn drop(&mut self) {
        self.limit.served_count.fetch_add(self.count, Relaxed);
        self.limit.retry_backoff.record_many_served(self.count);
        self.limit.in_flight_count.fetch_sub(self.count, Relaxed);
    }
}

impl LoadShedder {
    /// Creates a shedder. `delay_target` must be well above the Raft commit latency, which requests incur at
    /// any load.
    pub(super) fn new(shard_count: u16, delay_target: Duration) -> LoadShedder {
        LoadShedder {
            delay_target,
            shard_limits: (0..shard_count.max(1)).map(|_| ShardConcurrencyLimit::new()).collect(),
        }
    }

    /// Admits as many of `count` requests to `shard` as fit, if any. `queue_delay` returns the shard's recent queue
    /// delay.
    pub(super) fn try_acquire(
        &self,
        shard: ShardId,
        count: usize,
        queue_delay: impl FnOnce() -> Duration,
    ) -> Option<ShardPermit<'_>> {
        let shard_limit = self.shard_limit(shard);
        shard_limit.try_acquire_at(shard_limit.adjustment_timer.now(), count, self.delay_target, queue_delay)
    }

    /// Checks for capacity like [`LoadShedder::try_acquire`], without acquiring a permit. Fails with the retry delay
    /// in seconds.
    pub(super) fn check_capacity(
        &self,
        shard: ShardId,
        queue_delay: impl FnOnce() -> Duration,
    ) -> Result<(), u64> {
        let shard_limit = self.shard_limit(shard);
        // Without a limit, save the clock read. `try_acquire` sets one if needed.
        let is_full = shard_limit.in_flight_max.load(Relaxed) != NO_CONCURRENCY_LIMIT
            && shard_limit.is_full_at(shard_limit.adjustment_timer.now(), self.delay_target, queue_delay);
        if is_full { Err(shard_limit.retry_backoff.record_rejection()) } else { Ok(()) }
    }

    /// Records that a request to `shard` was rejected as overloaded, and returns the retry delay in seconds.
    pub(super) fn record_rejection(&self, shard: ShardId) -> u64 {
        self.shard_limit(shard).retry_backoff.record_rejection()
    }

    fn shard_limit(&self, shard: ShardId) -> &ShardConcurrencyLimit {
        &self.shard_limits[usize::from(shard.0) % self.shard_limits.len()]
    }
}

impl ShardConcurrencyLimit {
    fn new() -> ShardConcurrencyLimit {
        ShardConcurrencyLimit {
            in_flight_count: AtomicUsize::new(0),
            in_flight_max: AtomicUsize::new(NO_CONCURRENCY_LIMIT),
            served_count: AtomicUsize::new(0),
            adjustment_timer: PeriodicTimer::new(),
            retry_backoff: AdaptiveBackoff::new(),
        }
    }

    fn try_acquire_at(
        &self,
        now: Duration,
        count: usize,
        delay_target: Duration,
        queue_delay: impl FnOnce() -> Duration,
    ) -> Option<ShardPermit<'_>> {
        if self.is_full_at(now, delay_target, queue_delay) {
            return None;
        }
        let in_flight = self.in_flight_count.fetch_add(count, Relaxed);
        let admitted = count.min(self.in_flight_max.load(Relaxed).saturating_sub(in_flight));
        if admitted < count {
            self.in_flight_count.fetch_sub(count - admitted, Relaxed);
        }
        (admitted > 0).then(|| ShardPermit { limit: self, count: admitted })
    }

    fn is_full_at(
        &self,
        now: Duration,
        delay_target: Duration,
        queue_delay: impl FnOnce() -> Duration,
    ) -> bool {
        // Adjust at intervals of twice the target delay, so that an interval spans several Raft proposals and
        // the last adjustment has time to take effect.
        if self.adjustment_timer.try_fire(now, delay_target * 2).is_some() {
            self.adjust_limit(queue_delay(), delay_target);
        }
        self.in_flight_count.load(Relaxed) >= self.in_flight_max.load(Relaxed)
    }

    fn adjust_limit(&self, queue_delay: Duration, delay_target: Duration) {
        let served_in_target_time = self.served_count.swap(0, Relaxed) / 2;
        let limit = self.in_flight_max.load(Relaxed);
        let is_busy = limit != NO_CONCURRENCY_LIMIT && self.in_flight_count.load(Relaxed) >= limit / 2;
        let new_limit = if is_busy && queue_delay < delay_target / 4 {
            // The requests in flight do not wait in the shard's queue. They may be parked until another
            // shard responds, and must not keep the attempts for other products out.
            served_in_target_time.max(self.in_flight_count.load(Relaxed) + CONCURRENCY_LIMIT_MIN)
        } else if queue_delay > delay_target || is_busy {
            served_in_target_time.max(CONCURRENCY_LIMIT_MIN)
        } else {
            NO_CONCURRENCY_LIMIT
        };
        self.in_flight_max.store(new_limit, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const DELAY_TARGET: Duration = Duration::from_millis(500);
    const SHARD: ShardId = ShardId(0);
    /// Global in-flight limit of the simulated node.
    const IN_FLIGHT_MAX: usize = 20_000;

    #[derive(Debug, Default)]
    struct SimulationStats {
        served_count: usize,
        shed_count: usize,
        longest_wait: Duration,
    }

    /// Simulates a shard that serves 20 requests per millisecond, for `duration_secs` seconds from
    /// `start_secs`.
    fn simulate(
        shedder: &LoadShedder,
        start_secs: u64,
        duration_secs: u64,
        arrivals_per_ms: usize,
    ) -> SimulationStats {
        let (mut stats, mut queue, mut queue_delay) =
            (SimulationStats::default(), VecDeque::new(), Duration::ZERO);
        for millis in 0..duration_secs * 1_000 {
            let now = Duration::from_millis(start_secs * 1_000 + millis);
            for _ in 0..arrivals_per_ms {
                let try_acquire =
                    || shedder.shard_limit(SHARD).try_acquire_at(now, 1, DELAY_TARGET, || queue_delay);
                match (queue.len() < IN_FLIGHT_MAX).then(try_acquire).flatten() {
                    Some(permit) => queue.push_back((now, permit)),
                    None => stats.shed_count += 1,
                }
            }
            for (enqueued_at, _permit) in queue.drain(..queue.len().min(20)) {
                queue_delay = now - enqueued_at;
                stats.served_count += 1;
                // Ignore waits in the first three seconds, when a backlog builds up before the shedder can
                // react.
                if millis > 3_000 {
                    stats.longest_wait = stats.longest_wait.max(queue_delay);
                }
            }
        }
        stats
    }

    #[test]
    fn delay_meets_target_under_tenfold_overload() {
        let shedder = LoadShedder::new(3, DELAY_TARGET);
        let stats = simulate(&shedder, 0, 20, 200);
        assert_eq!(stats.served_count, 20 * 20_000, "throughput must not drop: {stats:?}");
        assert!(stats.longest_wait <= DELAY_TARGET + DELAY_TARGET / 10, "{stats:?}");
        assert!(shedder.try_acquire(ShardId(1), 1, || Duration::ZERO).is_some(), "shards are independent");
        simulate(&shedder, 30, 3, 10);
        assert_eq!(simulate(&shedder, 33, 3, 10).shed_count, 0, "shedding stops after the overload");
    }

    #[test]
    fn parked_requests_do_not_keep_the_limit_exhausted() {
        let limit = ShardConcurrencyLimit::new();
        let acquire = |secs, delay: Duration| {
            limit.try_acquire_at(Duration::from_secs(secs), 1, DELAY_TARGET, || delay)
        };
        let parked: Vec<_> = (0..100).filter_map(|_| acquire(10, DELAY_TARGET * 2)).collect();
        assert_eq!(parked.len(), CONCURRENCY_LIMIT_MIN);
        assert!(acquire(20, Duration::ZERO).is_some());
    }

    #[test]
    fn no_limit_while_delay_is_within_target() {
        let shedder = LoadShedder::new(1, DELAY_TARGET);
        let permits: Vec<_> = (0..100_000).map(|_| shedder.try_acquire(SHARD, 1, || DELAY_TARGET)).collect();
        assert!(permits.iter().all(Option::is_some));
    }

    #[test]
    fn minimum_concurrency_is_admitted_at_any_delay() {
        let shedder = LoadShedder::new(1, DELAY_TARGET);
        let one_hour_delay = || Duration::from_secs(3_600);
        let permits: Vec<_> = (0..1_000).map(|_| shedder.try_acquire(SHARD, 1, one_hour_delay)).collect();
        assert_eq!(permits.iter().flatten().count(), CONCURRENCY_LIMIT_MIN);
        drop(permits);
        assert!(shedder.try_acquire(SHARD, 1, one_hour_delay).is_some(), "permits are released on drop");
    }
}
