//! Earliest-deadline-first queue of provider calls. Grants permits and estimates queueing delay.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::vocabulary::text::AccountName;

use super::beginners::Beginners;
use super::endpoints::{Endpoints, Place, TIMED_SHARE, is_timed};
use super::promises::Promises;
use crate::client::{Endpoint, Limited};
use crate::config::Accounts;

/// Maximum number of waiters per account. Waiters with and without a deadline are counted separately, so that
/// neither kind blocks the other. A longer queue would not drain within the 15 minutes that a payment has.
const WAITING_MAX: usize = 50_000;
/// Time that a payment needs besides waiting for permits: log commits and two provider round trips.
const UNDER_WAY: Duration = Duration::from_secs(3);

/// Reason that a permit was not granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotPaced {
    /// The account's queue is full.
    #[error("the call queue of this payment account is full; try again later")]
    Full,
    /// The account is not configured.
    #[error("no payment account with this name is configured")]
    NoAccount,
    /// The rate limiter has shut down.
    #[error("the node is shutting down and no longer calls the provider")]
    Ended,
}

/// Kind of permit that a waiter requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    /// Permission to start a payment. Does not consume a token.
    Begin,
    /// Permission to call an endpoint.
    Call(Endpoint),
}

#[derive(Debug)]
struct Account<W> {
    beginners: Beginners<W>,
    endpoints: Endpoints<W>,
    promises: Promises,
}

/// Waiters of all accounts. `W` is the handle that wakes a waiter. Times are monotonic and relative to an
/// epoch that the caller chooses.
#[derive(Debug)]
pub(super) struct Line<W> {
    accounts: BTreeMap<AccountName, Account<W>>,
    arrivals: u64,
}

impl<W> Line<W> {
    pub(super) fn new(accounts: &Accounts) -> Line<W> {
        let account = |account: &crate::config::Account| {
            let endpoints = Endpoints::new(account.rates);
            let (beginners, promises) = (Beginners::new(), Promises::default());
            (account.name.clone(), Account { beginners, endpoints, promises })
        };
        Line { accounts: accounts.iter().map(account).collect(), arrivals: 0 }
    }

    /// Queues `waiter` and returns its key.
    pub(super) fn enqueue(
        &mut self,
        account: &str,
        wish: Wish,
        due: Duration,
        waiter: W,
    ) -> Result<Place, NotPaced> {
        let account = self.accounts.get_mut(account).ok_or(NotPaced::NoAccount)?;
        self.arrivals += 1;
        let place = (due, self.arrivals);
        if account.is_full(is_timed(place)) {
            return Err(NotPaced::Full);
        }
        match wish {
            Wish::Begin => {
                account.promises.came();
                account.beginners.enqueue(place, waiter);
            }
            Wish::Call(endpoint) => {
                if endpoint == Endpoint::CreateIntent {
                    account.beginners.came();
                }
                account.endpoints.enqueue(endpoint, place, waiter);
            }
        }
        Ok(place)
    }

    pub(super) fn leave(&mut self, account: &str, wish: Wish, place: Place) {
        let Some(account) = self.accounts.get_mut(account) else { return };
        match wish {
            Wish::Begin => account.beginners.leave(place),
            Wish::Call(endpoint) => account.endpoints.leave(endpoint, place),
        }
    }

    /// Returns a waiter that gets a permit at `now`. Call repeatedly until it returns `None`.
    pub(super) fn turn(&mut self, now: Duration) -> Option<W> {
        self.accounts.values_mut().find_map(|account| account.turn(now))
    }

    /// Returns the earliest time at which another permit can be granted.
    pub(super) fn next_turn(&self) -> Option<Duration> {
        let turns = |account: &Account<W>| [account.endpoints.next_turn(), account.beginners.next_turn()];
        self.accounts.values().flat_map(turns).flatten().min()
    }

    /// Lowers the rate after a 429 response.
    pub(super) fn complained(
        &mut self,
        account: &str,
        endpoint: Endpoint,
        limited: Limited,
        now: Duration,
        after: Option<Duration>,
    ) {
        let Some(account) = self.accounts.get_mut(account) else { return };
        match limited {
            Limited::Account => account.endpoints.bucket.cut(now, after),
            Limited::Endpoint => account.endpoints.queue_mut(endpoint).bucket.cut(now, after),
            // The limit applies to a single object, so only the affected call backs off.
            Limited::Resource => {}
        }
    }

    /// Returns the number of waiters at `account`.
    pub(super) fn waiting(&self, account: &str) -> usize {
        self.accounts
            .get(account)
            .map_or(0, |account| account.endpoints.waiting + account.beginners.waiting())
    }

    /// Admits a payment that can be authorized by `deadline`, or returns how late it would be.
    pub(super) fn promise(
        &mut self,
        account: &str,
        now: Duration,
        deadline: Duration,
    ) -> Result<(), Duration> {
        let Some(account) = self.accounts.get_mut(account) else { return Err(UNDER_WAY) };
        let served = now.saturating_add(account.takes(now));
        if served > deadline || account.is_full(true) {
            return Err(served.saturating_sub(deadline));
        }
        account.promises.promise(now);
        Ok(())
    }

    /// Releases the capacity of an admitted payment that will not be made.
    pub(super) fn forgo(&mut self, account: &str) {
        if let Some(account) = self.accounts.get_mut(account) {
            account.promises.came();
        }
    }
}

impl<W> Account<W> {
    fn is_full(&self, timed: bool) -> bool {
        let Endpoints { waiting, timed: of_them, .. } = self.endpoints;
        let kind = if timed { of_them + self.beginners.waiting() } else { waiting - of_them };
        kind >= WAITING_MAX
    }

    fn turn(&mut self, now: Duration) -> Option<W> {
        self.endpoints.turn(now).or_else(|| {
            let creates = self.endpoints.queue(Endpoint::CreateIntent);
            self.beginners.turn(now, creates.waiting.len(), creates.bucket.rate(now))
        })
    }

    /// Estimates an upper bound, at the current rates, on the time to authorize a payment that arrives at
    /// `now`.
    ///
    /// All waiters with a deadline go first, because earlier arrivals have earlier deadlines. Waiters without
    /// one still get their share. Every pending create also needs a confirm.
    fn takes(&mut self, now: Duration) -> Duration {
        let to_come = self.promises.count(now) + self.beginners.waiting() + self.beginners.begun(now) + 1;
        let waiting = |endpoint| self.endpoints.queue(endpoint).waiting.len();
        let create = waiting(Endpoint::CreateIntent) + to_come;
        let confirm = waiting(Endpoint::ConfirmIntent) + create;
        let all = self.endpoints.timed + to_come + create;
        let pairs = [
            (create, self.endpoints.queue(Endpoint::CreateIntent).bucket.rate(now)),
            (confirm, self.endpoints.queue(Endpoint::ConfirmIntent).bucket.rate(now)),
            (all, self.endpoints.bucket.rate(now) * TIMED_SHARE),
        ];
        let longest = pairs.into_iter().map(|(calls, rate)| seconds(calls, rate)).max();
        longest.unwrap_or_default() + UNDER_WAY
    }
}

fn seconds(calls: usize, rate: f64) -> Duration {
    let calls = f64::from(u32::try_from(calls).unwrap_or(u32::MAX));
    Duration::from_secs_f64(calls / rate)
}
