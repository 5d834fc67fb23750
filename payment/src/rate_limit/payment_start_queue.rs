//! Queue of payments that passed admission control and now wait for a permit to start.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::endpoint_queues::QueueKey;

/// How many seconds before its first call to the payment provider a payment may start. The start must be
/// committed to the Raft log before that call. Without this lead time, the rate limiter's call permits would
/// go unused during the commit.
const START_LEAD_TIME_SECS: f64 = 2.0;

/// Payments waiting to start. A payment starts only when its first provider call is about to get a rate limit
/// permit. Starting earlier would spend the payment's time limit on waiting.
#[derive(Debug)]
pub(super) struct StartQueue<W> {
    waiters: BTreeMap<QueueKey, W>,
    started_payments: ExpectedArrivals,
}

impl<W> StartQueue<W> {
    pub(super) fn new() -> StartQueue<W> {
        StartQueue { waiters: BTreeMap::new(), started_payments: ExpectedArrivals::default() }
    }

    pub(super) fn waiter_count(&self) -> usize {
        self.waiters.len()
    }

    /// Returns the number of started payments whose first call is not queued yet.
    pub(super) fn started_count(&mut self, now: Duration) -> usize {
        self.started_payments.count(now)
    }

    pub(super) fn enqueue(&mut self, key: QueueKey, waiter: W) {
        self.waiters.insert(key, waiter);
    }

    pub(super) fn remove(&mut self, key: QueueKey) {
        self.waiters.remove(&key);
    }

    /// Records that the first call of a started payment was queued.
    pub(super) fn on_first_call_queued(&mut self) {
        self.started_payments.pop();
    }

    /// Returns the next waiter that may start at `now`. `queued_create_count` is the number of queued calls
    /// that create a payment intent, and `creates_per_second` is how many of those calls are sent per second.
    pub(super) fn grant_next_start(
        &mut self,
        now: Duration,
        queued_create_count: usize,
        creates_per_second: f64,
    ) -> Option<W> {
        let backlog = f64::from(
            u32::try_from(queued_create_count + self.started_payments.count(now)).unwrap_or(u32::MAX),
        );
        if backlog >= (creates_per_second * START_LEAD_TIME_SECS).max(1.0) {
            return None;
        }
        let (_, waiter) = self.waiters.pop_first()?;
        self.started_payments.push(now);
        Some(waiter)
    }

    /// Returns when the oldest entry in `started_payments` expires, which makes room for a waiting payment.
    /// Returns `None` if no payment is waiting.
    pub(super) fn next_grant_at(&self) -> Option<Duration> {
        if self.waiters.is_empty() { None } else { self.started_payments.next_expiry() }
    }
}

/// Maximum time that a payment stays in [`ExpectedArrivals`]. A payment joins its queue once its Raft
/// proposal commits. After this time, the proposal has committed or timed out, so the wait is over.
const ARRIVAL_TTL: Duration = Duration::from_secs(5);

/// Payments on their way to a queue, stored as timestamps, oldest first. They count towards that queue's
/// length, because otherwise every payment in a burst would see an empty queue. An admitted payment is on its
/// way to the start queue. A started payment is on its way to the queue of calls that create intents.
#[derive(Debug, Default)]
pub(super) struct ExpectedArrivals(VecDeque<Duration>);

impl ExpectedArrivals {
    /// Records a payment that was admitted or started at `now`.
    pub(super) fn push(&mut self, now: Duration) {
        self.expire(now);
        self.0.push_back(now);
    }

    /// Records that a payment joined its queue or was abandoned. Entries do not identify payments, so this
    /// removes the oldest entry. At worst, the remaining payments are then counted for too long.
    pub(super) fn pop(&mut self) {
        self.0.pop_front();
    }

    /// Returns the number of payments that are still expected.
    pub(super) fn count(&mut self, now: Duration) -> usize {
        self.expire(now);
        self.0.len()
    }

    /// Returns when the oldest entry expires.
    fn next_expiry(&self) -> Option<Duration> {
        self.0.front().map(|added_at| *added_at + ARRIVAL_TTL)
    }

    fn expire(&mut self, now: Duration) {
        while self.0.front().is_some_and(|added_at| *added_at + ARRIVAL_TTL <= now) {
            self.0.pop_front();
        }
    }
}
