//! Earliest-deadline-first queue of calls to the payment provider. It grants permits within the provider's
//! rate limits, and estimates the queueing delay.
//!
//! A new payment is admitted only if it can be authorized before its deadline. It then waits for a permit to
//! start, and after that for one permit per call. Each queued request for a permit is called a waiter.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::types::text::AccountName;

use super::endpoint_queues::{DEADLINE_PERMIT_SHARE, EndpointQueues, QueueKey, has_deadline};
use super::payment_start_queue::{ExpectedArrivals, StartQueue};
use crate::client::{Endpoint, RateLimitScope};
use crate::config::Accounts;

/// Maximum number of waiters per provider account. Waiters with and without a deadline are counted
/// separately, so that neither kind blocks the other. A payment must be authorized within 15 minutes, and a
/// longer queue would not drain in that time.
const WAITERS_PER_ACCOUNT_MAX: usize = 50_000;
/// Time that a payment needs besides waiting for permits: Raft commits and two provider round trips.
const PAYMENT_OVERHEAD: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PermitError {
    #[error("the call queue of this payment account is full; try again later")]
    QueueFull,
    #[error("no payment account with this name is configured")]
    UnknownAccount,
    #[error("the node is shutting down and no longer calls the provider")]
    ShutDown,
}

/// Kind of permit that a waiter requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PermitRequest {
    /// Permission to start a payment. Does not count against the rate limit.
    Start,
    /// Permission to call an endpoint.
    Call(Endpoint),
}

#[derive(Debug)]
struct AccountQueue<W> {
    start_queue: StartQueue<W>,
    endpoint_queues: EndpointQueues<W>,
    /// Payments that were admitted but have not joined `start_queue` yet.
    admitted_payments: ExpectedArrivals,
}

/// The queued permit requests of all provider accounts. `W` is the handle that wakes a waiter. Times are
/// monotonic and relative to an epoch that the caller chooses.
#[derive(Debug)]
pub(super) struct CallQueue<W> {
    accounts: BTreeMap<AccountName, AccountQueue<W>>,
    last_waiter_number: u64,
}

impl<W> CallQueue<W> {
    pub(super) fn new(accounts: &Accounts) -> CallQueue<W> {
        let new_account_queue = |account: &crate::config::Account| {
            let endpoint_queues = EndpointQueues::new(account.rate_limits);
            let start_queue = StartQueue::new();
            let admitted_payments = ExpectedArrivals::default();
            (account.name.clone(), AccountQueue { start_queue, endpoint_queues, admitted_payments })
        };
        CallQueue { accounts: accounts.iter().map(new_account_queue).collect(), last_waiter_number: 0 }
    }

    /// Queues `waiter` and returns its key.
    pub(super) fn enqueue(
        &mut self,
        account: &str,
        request: PermitRequest,
        deadline: Duration,
        waiter: W,
    ) -> Result<QueueKey, PermitError> {
        let account = self.accounts.get_mut(account).ok_or(PermitError::UnknownAccount)?;
        self.last_waiter_number += 1;
        let key = (deadline, self.last_waiter_number);
        if account.is_full(has_deadline(key)) {
            return Err(PermitError::QueueFull);
        }
        match request {
            PermitRequest::Start => {
                account.admitted_payments.pop();
                account.start_queue.enqueue(key, waiter);
            }
            PermitRequest::Call(endpoint) => {
                if endpoint == Endpoint::CreateIntent {
                    account.start_queue.on_first_call_queued();
                }
                account.endpoint_queues.enqueue(endpoint, key, waiter);
            }
        }
        Ok(key)
    }

    pub(super) fn remove(&mut self, account: &str, request: PermitRequest, key: QueueKey) {
        let Some(account) = self.accounts.get_mut(account) else { return };
        match request {
            PermitRequest::Start => account.start_queue.remove(key),
            PermitRequest::Call(endpoint) => account.endpoint_queues.remove(endpoint, key),
        }
    }

    /// Returns a waiter that gets a permit at `now`. Call repeatedly until it returns `None`.
    pub(super) fn grant(&mut self, now: Duration) -> Option<W> {
        self.accounts.values_mut().find_map(|account| account.grant(now))
    }

    /// Returns the earliest time at which another permit can be granted.
    pub(super) fn next_grant_at(&self) -> Option<Duration> {
        let grant_times = |account: &AccountQueue<W>| {
            [account.endpoint_queues.next_grant_at(), account.start_queue.next_grant_at()]
        };
        self.accounts.values().flat_map(grant_times).flatten().min()
    }

    /// Lowers the call rate of the account or the endpoint after the provider responded with HTTP 429.
    pub(super) fn on_rate_limited(
        &mut self,
        account: &str,
        endpoint: Endpoint,
        scope: RateLimitScope,
        now: Duration,
        retry_after: Option<Duration>,
    ) {
        let Some(account) = self.accounts.get_mut(account) else { return };
        match scope {
            RateLimitScope::Account => account.endpoint_queues.account_bucket.throttle(now, retry_after),
            RateLimitScope::Endpoint => {
                account.endpoint_queues.queue_mut(endpoint).bucket.throttle(now, retry_after)
            }
            // The limit applies to a single object, so only the affected call backs off.
            RateLimitScope::Resource => {}
        }
    }

    pub(super) fn waiter_count(&self, account: &str) -> usize {
        self.accounts
            .get(account)
            .map_or(0, |account| account.endpoint_queues.waiter_count + account.start_queue.waiter_count())
    }

    /// Admits a payment that can be authorized by `deadline`, or returns how late it would be.
    pub(super) fn try_admit(
        &mut self,
        account: &str,
        now: Duration,
        deadline: Duration,
    ) -> Result<(), Duration> {
        let Some(account) = self.accounts.get_mut(account) else { return Err(PAYMENT_OVERHEAD) };
        let authorized_at = now.saturating_add(account.estimate_latency(now));
        if authorized_at > deadline || account.is_full(true) {
            return Err(authorized_at.saturating_sub(deadline));
        }
        account.admitted_payments.push(now);
        Ok(())
    }

    /// Releases the capacity of an admitted payment that will not be made.
    pub(super) fn release_admission(&mut self, account: &str) {
        if let Some(account) = self.accounts.get_mut(account) {
            account.admitted_payments.pop();
        }
    }
}

impl<W> AccountQueue<W> {
    fn is_full(&self, has_deadline: bool) -> bool {
        let EndpointQueues { waiter_count: total, deadline_waiter_count, .. } = self.endpoint_queues;
        let count = if has_deadline {
            deadline_waiter_count + self.start_queue.waiter_count()
        } else {
            total - deadline_waiter_count
        };
        count >= WAITERS_PER_ACCOUNT_MAX
    }

    fn grant(&mut self, now: Duration) -> Option<W> {
        self.endpoint_queues.grant_permit(now).or_else(|| {
            let create_intent_queue = self.endpoint_queues.queue(Endpoint::CreateIntent);
            self.start_queue.grant_next_start(
                now,
                create_intent_queue.waiters.len(),
                create_intent_queue.bucket.rate(now),
            )
        })
    }

    /// Estimates an upper bound, at the current rates, on the time to authorize a payment arriving at `now`.
    ///
    /// Assumes the worst case: all queued calls with a deadline go first, and calls without a deadline use
    /// all of the rate that is reserved for them. Every call that creates a payment intent is expected to be
    /// followed by a call that confirms it.
    fn estimate_latency(&mut self, now: Duration) -> Duration {
        let expected_payment_count = self.admitted_payments.count(now)
            + self.start_queue.waiter_count()
            + self.start_queue.started_count(now)
            + 1;
        let queue_len = |endpoint| self.endpoint_queues.queue(endpoint).waiters.len();
        let create_call_count = queue_len(Endpoint::CreateIntent) + expected_payment_count;
        let confirm_call_count = queue_len(Endpoint::ConfirmIntent) + create_call_count;
        let deadline_call_count =
            self.endpoint_queues.deadline_waiter_count + expected_payment_count + create_call_count;
        let backlogs = [
            (create_call_count, self.endpoint_queues.queue(Endpoint::CreateIntent).bucket.rate(now)),
            (confirm_call_count, self.endpoint_queues.queue(Endpoint::ConfirmIntent).bucket.rate(now)),
            (deadline_call_count, self.endpoint_queues.account_bucket.rate(now) * DEADLINE_PERMIT_SHARE),
        ];
        let longest_drain = backlogs.into_iter().map(|(calls, rate)| drain_time(calls, rate)).max();
        longest_drain.unwrap_or_default() + PAYMENT_OVERHEAD
    }
}

fn drain_time(call_count: usize, rate: f64) -> Duration {
    let calls = f64::from(u32::try_from(call_count).unwrap_or(u32::MAX));
    Duration::from_secs_f64(calls / rate)
}
