//! Sheds new attempts when a shard's queue delay stays above a target.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use engine::ShardId;

use super::backoff::Backoff;
use super::due::Due;

/// Minimum concurrency limit, which admits enough attempts to detect recovery.
const LEAST: usize = 64;
const OPEN: usize = usize::MAX;

/// Adaptive concurrency limit per shard.
///
/// There is no limit while the queue delay is within the target. Above it, the limit is the number of
/// attempts that the shard serves in the target time. By Little's law the delay is proportional to the
/// in-flight count, which is known immediately, whereas an attempt's delay is only known afterwards. The
/// limit is lifted once the delay is within the target and less than half of the limit is in use.
pub(crate) struct Valves {
    target: Duration,
    shards: Box<[Valve]>,
}

struct Valve {
    under_way: AtomicUsize,
    most: AtomicUsize,
    /// Attempts completed since the last adjustment.
    served: AtomicUsize,
    look: Due,
    backoff: Backoff,
}

/// Permit for one in-flight attempt, released on drop.
pub(crate) struct Passage<'v>(&'v Valve);

impl Drop for Passage<'_> {
    fn drop(&mut self) {
        self.0.served.fetch_add(1, Relaxed);
        self.0.backoff.serve();
        self.0.under_way.fetch_sub(1, Relaxed);
    }
}

impl Valves {
    /// Creates a shedder. `target` must be well above the commit latency, which attempts incur at any load.
    pub(super) fn new(shards: u16, target: Duration) -> Valves {
        Valves { target, shards: (0..shards.max(1)).map(|_| Valve::new()).collect() }
    }

    /// Admits an attempt to `shard`, or returns the retry delay in seconds. `queue_delay` returns the shard's
    /// recent queue delay.
    pub(super) fn enter(&self, shard: ShardId, waits: impl FnOnce() -> Duration) -> Result<Passage<'_>, u64> {
        let valve = self.of(shard);
        valve.enter_at(valve.look.now(), self.target, waits).ok_or_else(|| valve.backoff.turn_away())
    }

    /// Checks for capacity like [`LoadShedder::try_acquire`], without acquiring a permit.
    pub(super) fn look(&self, shard: ShardId, waits: impl FnOnce() -> Duration) -> Result<(), u64> {
        let valve = self.of(shard);
        let is_full = valve.is_full_at(valve.look.now(), self.target, waits);
        if is_full { Err(valve.backoff.turn_away()) } else { Ok(()) }
    }

    /// Records that `shard` rejected an admitted attempt as overloaded, and returns the retry delay in
    /// seconds.
    pub(super) fn turn_away(&self, shard: ShardId) -> u64 {
        self.of(shard).backoff.turn_away()
    }

    fn of(&self, shard: ShardId) -> &Valve {
        &self.shards[usize::from(shard.0) % self.shards.len()]
    }
}

impl Valve {
    fn new() -> Valve {
        Valve {
            under_way: AtomicUsize::new(0),
            most: AtomicUsize::new(OPEN),
            served: AtomicUsize::new(0),
            look: Due::new(),
            backoff: Backoff::new(),
        }
    }

    fn enter_at(
        &self,
        now: Duration,
        target: Duration,
        waits: impl FnOnce() -> Duration,
    ) -> Option<Passage<'_>> {
        if self.is_full_at(now, target, waits) {
            return None;
        }
        if self.under_way.fetch_add(1, Relaxed) < self.most.load(Relaxed) {
            return Some(Passage(self));
        }
        // Other threads took the remaining permits since the check.
        self.under_way.fetch_sub(1, Relaxed);
        None
    }

    fn is_full_at(&self, now: Duration, target: Duration, waits: impl FnOnce() -> Duration) -> bool {
        // Adjust every two target periods, so that a period spans several proposals and the last adjustment
        // has time to take effect.
        if self.look.is_over(now, target * 2).is_some() {
            self.adjust(waits() > target);
        }
        self.under_way.load(Relaxed) >= self.most.load(Relaxed)
    }

    fn adjust(&self, is_late: bool) {
        let served_in_time = self.served.swap(0, Relaxed) / 2;
        let most = self.most.load(Relaxed);
        let is_crowded = most != OPEN && self.under_way.load(Relaxed) >= most / 2;
        let adjusted = if is_late || is_crowded { served_in_time.max(LEAST) } else { OPEN };
        self.most.store(adjusted, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const TARGET: Duration = Duration::from_millis(500);
    const SHARD: ShardId = ShardId(0);
    /// Global in-flight limit of the simulated node.
    const IN_FLIGHT: usize = 20_000;

    #[derive(Debug, Default)]
    struct Told {
        served: usize,
        shed: usize,
        longest_wait: Duration,
    }

    /// Simulates `secs` seconds from `start_secs` of a shard that serves 20 attempts per millisecond.
    fn run(valves: &Valves, begin: u64, secs: u64, come: usize) -> Told {
        let (mut told, mut queue, mut waits) = (Told::default(), VecDeque::new(), Duration::ZERO);
        for millis in 0..secs * 1_000 {
            let now = Duration::from_millis(begin * 1_000 + millis);
            for _ in 0..come {
                let enter = || valves.of(SHARD).enter_at(now, TARGET, || waits);
                match (queue.len() < IN_FLIGHT).then(enter).flatten() {
                    Some(passage) => queue.push_back((now, passage)),
                    None => told.shed += 1,
                }
            }
            for (since, _passage) in queue.drain(..queue.len().min(20)) {
                waits = now - since;
                told.served += 1;
                // Skip the backlog that built up before the shedder could react.
                if millis > 3_000 {
                    told.longest_wait = told.longest_wait.max(waits);
                }
            }
        }
        told
    }

    #[test]
    fn of_ten_times_too_many_those_let_in_are_served_in_time() {
        let valves = Valves::new(3, TARGET);
        let told = run(&valves, 0, 20, 200);
        assert_eq!(told.served, 20 * 20_000, "throughput must not drop: {told:?}");
        assert!(told.longest_wait <= TARGET + TARGET / 10, "{told:?}");
        assert!(valves.enter(ShardId(1), || Duration::ZERO).is_ok(), "shards are independent");
        run(&valves, 30, 3, 10);
        assert_eq!(run(&valves, 33, 3, 10).shed, 0, "shedding stops after the overload");
    }

    #[test]
    fn who_waits_within_the_target_is_let_in_however_many_there_are() {
        let valves = Valves::new(1, TARGET);
        let passages: Vec<_> = (0..100_000).map(|_| valves.enter(SHARD, || TARGET)).collect();
        assert!(passages.iter().all(Result::is_ok));
    }

    #[test]
    fn some_are_let_in_however_long_it_takes() {
        let valves = Valves::new(1, TARGET);
        let hour = || Duration::from_secs(3_600);
        let passages: Vec<_> = (0..1_000).map(|_| valves.enter(SHARD, hour)).collect();
        assert_eq!(passages.iter().flatten().count(), LEAST);
        drop(passages);
        assert!(valves.enter(SHARD, hour).is_ok(), "permits are released on drop");
    }
}
