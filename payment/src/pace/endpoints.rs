//! Per-endpoint call queues of one account.

use std::collections::BTreeMap;
use std::time::Duration;

use super::bucket::Bucket;
use crate::client::Endpoint;
use crate::config::Rates;

/// Sort key of a waiter: deadline, then arrival order.
pub(super) type Place = (Duration, u64);

/// Lowest key of the waiters without a deadline, which are queued with `Duration::MAX`.
const UNTIMED: Place = (Duration::MAX, 0);
/// Number of consecutive permits for calls with a deadline, after which a call without one is served.
/// Otherwise a steady flow of payments would starve cancellations, and buyers' funds would stay on hold.
const TIMED_IN_A_ROW: u32 = 7;
/// Share of an account's permits that is guaranteed to calls with a deadline.
pub(super) const TIMED_SHARE: f64 = 7.0 / 8.0;

/// Rate limit and waiters of one endpoint.
#[derive(Debug)]
pub(super) struct Queue<W> {
    pub(super) bucket: Bucket,
    pub(super) waiting: BTreeMap<Place, W>,
}

impl<W> Queue<W> {
    /// Returns the first key at or after `from`, if the endpoint has a token at `now`.
    fn head(&self, now: Duration, from: Place) -> Option<Place> {
        if self.bucket.ready_at() > now {
            return None;
        }
        self.waiting.range(from..).next().map(|(place, _)| *place)
    }
}

/// All endpoint queues of an account, plus the account-wide rate limit.
#[derive(Debug)]
pub(super) struct Endpoints<W> {
    pub(super) bucket: Bucket,
    queues: [Queue<W>; Endpoint::COUNT],
    /// Total number of waiters.
    pub(super) waiting: usize,
    /// Number of waiters that have a deadline.
    pub(super) timed: usize,
    /// Number of consecutive permits granted to waiters with a deadline.
    timed_in_a_row: u32,
}

impl<W> Endpoints<W> {
    pub(super) fn new(rates: Rates) -> Endpoints<W> {
        let queue = |_| Queue { bucket: Bucket::new(rates.endpoint), waiting: BTreeMap::new() };
        Endpoints {
            bucket: Bucket::new(rates.account),
            queues: Endpoint::ALL.map(queue),
            waiting: 0,
            timed: 0,
            timed_in_a_row: 0,
        }
    }

    pub(super) fn queue(&self, endpoint: Endpoint) -> &Queue<W> {
        &self.queues[endpoint.index()]
    }

    pub(super) fn queue_mut(&mut self, endpoint: Endpoint) -> &mut Queue<W> {
        &mut self.queues[endpoint.index()]
    }

    pub(super) fn enqueue(&mut self, endpoint: Endpoint, place: Place, waiter: W) {
        self.queue_mut(endpoint).waiting.insert(place, waiter);
        self.waiting += 1;
        self.timed += usize::from(is_timed(place));
    }

    pub(super) fn leave(&mut self, endpoint: Endpoint, place: Place) {
        if self.queue_mut(endpoint).waiting.remove(&place).is_some() {
            self.left(place);
        }
    }

    /// Grants a permit to the waiter with the earliest deadline among the endpoints that have a token at
    /// `now`. After `DEADLINE_STREAK_MAX` such permits, prefers a waiter without a deadline.
    pub(super) fn turn(&mut self, now: Duration) -> Option<W> {
        if self.bucket.ready_at() > now {
            return None;
        }
        let is_late_turn = self.timed_in_a_row >= TIMED_IN_A_ROW;
        let late = if is_late_turn { self.first(now, UNTIMED) } else { None };
        let (place, at) = late.or_else(|| self.first(now, (Duration::ZERO, 0)))?;
        let queue = self.queues.get_mut(at)?;
        let waiter = queue.waiting.remove(&place)?;
        queue.bucket.take(now);
        self.bucket.take(now);
        self.left(place);
        self.timed_in_a_row = if is_timed(place) { self.timed_in_a_row.saturating_add(1) } else { 0 };
        Some(waiter)
    }

    fn first(&self, now: Duration, from: Place) -> Option<(Place, usize)> {
        let queues = self.queues.iter().enumerate();
        queues.filter_map(|(at, queue)| Some((queue.head(now, from)?, at))).min()
    }

    fn left(&mut self, place: Place) {
        self.waiting -= 1;
        self.timed -= usize::from(is_timed(place));
    }

    /// Returns the earliest time at which another permit can be granted.
    pub(super) fn next_turn(&self) -> Option<Duration> {
        let waited_for = self.queues.iter().filter(|queue| !queue.waiting.is_empty());
        let first = waited_for.map(|queue| queue.bucket.ready_at()).min()?;
        Some(first.max(self.bucket.ready_at()))
    }
}

pub(super) fn is_timed(place: Place) -> bool {
    place < UNTIMED
}
