//! Queues of the API calls that wait for a rate limit permit, one queue per endpoint of a payment provider
//! account. `W` is the handle that wakes a waiting call.

use std::collections::BTreeMap;
use std::time::Duration;

use super::token_bucket::TokenBucket;
use crate::client::Endpoint;
use crate::config::AccountRateLimits;

/// Sort key of a waiter: deadline, then arrival order.
pub(super) type QueueKey = (Duration, u64);

/// Lowest key of the waiters without a deadline, which are queued with `Duration::MAX`.
const FIRST_KEY_WITHOUT_DEADLINE: QueueKey = (Duration::MAX, 0);
/// Maximum number of consecutive permits for calls with a deadline, while a call without a deadline is ready.
/// Payments have a deadline and cancellations do not. Without this limit, a steady flow of payments would
/// starve cancellations, and buyers' funds would stay on hold.
const DEADLINE_STREAK_MAX: u32 = 7;
/// Share of an account's permits that is guaranteed to calls with a deadline.
pub(super) const DEADLINE_PERMIT_SHARE: f64 = 7.0 / 8.0;

/// Rate limit and waiters of one endpoint.
#[derive(Debug)]
pub(super) struct EndpointQueue<W> {
    pub(super) bucket: TokenBucket,
    pub(super) waiters: BTreeMap<QueueKey, W>,
}

impl<W> EndpointQueue<W> {
    /// Returns the first waiter's key that is at least `min_key`, if the endpoint's bucket has a token at
    /// `now`.
    fn first_ready_key(&self, now: Duration, min_key: QueueKey) -> Option<QueueKey> {
        if self.bucket.ready_at() > now {
            return None;
        }
        self.waiters.range(min_key..).next().map(|(key, _)| *key)
    }
}

/// All endpoint queues of an account, plus the account-wide rate limit.
#[derive(Debug)]
pub(super) struct EndpointQueues<W> {
    pub(super) account_bucket: TokenBucket,
    queues: [EndpointQueue<W>; Endpoint::COUNT],
    pub(super) waiter_count: usize,
    /// Number of waiters that have a deadline.
    pub(super) deadline_waiter_count: usize,
    /// Number of consecutive permits granted to waiters with a deadline.
    deadline_streak: u32,
}

impl<W> EndpointQueues<W> {
    pub(super) fn new(rates: AccountRateLimits) -> EndpointQueues<W> {
        let new_queue =
            |_| EndpointQueue { bucket: TokenBucket::new(rates.per_endpoint), waiters: BTreeMap::new() };
        EndpointQueues {
            account_bucket: TokenBucket::new(rates.per_account),
            queues: Endpoint::ALL.map(new_queue),
            waiter_count: 0,
            deadline_waiter_count: 0,
            deadline_streak: 0,
        }
    }

    pub(super) fn queue(&self, endpoint: Endpoint) -> &EndpointQueue<W> {
        &self.queues[endpoint.index()]
    }

    pub(super) fn queue_mut(&mut self, endpoint: Endpoint) -> &mut EndpointQueue<W> {
        &mut self.queues[endpoint.index()]
    }

    pub(super) fn enqueue(&mut self, endpoint: Endpoint, key: QueueKey, waiter: W) {
        self.queue_mut(endpoint).waiters.insert(key, waiter);
        self.waiter_count += 1;
        self.deadline_waiter_count += usize::from(has_deadline(key));
    }

    pub(super) fn remove(&mut self, endpoint: Endpoint, key: QueueKey) {
        if self.queue_mut(endpoint).waiters.remove(&key).is_some() {
            self.decrement_counts(key);
        }
    }

    /// Grants a permit to the waiter with the earliest deadline among the endpoints that have a token at
    /// `now`. After `DEADLINE_STREAK_MAX` such permits, prefers a waiter without a deadline.
    pub(super) fn grant_permit(&mut self, now: Duration) -> Option<W> {
        if self.account_bucket.ready_at() > now {
            return None;
        }
        let is_streak_at_limit = self.deadline_streak >= DEADLINE_STREAK_MAX;
        let without_deadline =
            if is_streak_at_limit { self.first_ready_waiter(now, FIRST_KEY_WITHOUT_DEADLINE) } else { None };
        let (key, index) = without_deadline.or_else(|| self.first_ready_waiter(now, (Duration::ZERO, 0)))?;
        let queue = self.queues.get_mut(index)?;
        let waiter = queue.waiters.remove(&key)?;
        queue.bucket.take(now);
        self.account_bucket.take(now);
        self.decrement_counts(key);
        self.deadline_streak = if has_deadline(key) { self.deadline_streak.saturating_add(1) } else { 0 };
        Some(waiter)
    }

    fn first_ready_waiter(&self, now: Duration, min_key: QueueKey) -> Option<(QueueKey, usize)> {
        let queues = self.queues.iter().enumerate();
        queues.filter_map(|(index, queue)| Some((queue.first_ready_key(now, min_key)?, index))).min()
    }

    fn decrement_counts(&mut self, key: QueueKey) {
        self.waiter_count -= 1;
        self.deadline_waiter_count -= usize::from(has_deadline(key));
    }

    /// Returns the earliest time at which another permit can be granted.
    pub(super) fn next_grant_at(&self) -> Option<Duration> {
        let non_empty = self.queues.iter().filter(|queue| !queue.waiters.is_empty());
        let earliest = non_empty.map(|queue| queue.bucket.ready_at()).min()?;
        Some(earliest.max(self.account_bucket.ready_at()))
    }
}

pub(super) fn has_deadline(key: QueueKey) -> bool {
    key < FIRST_KEY_WITHOUT_DEADLINE
}
