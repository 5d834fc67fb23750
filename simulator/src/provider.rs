//! The core of the simulator: the state of all accounts behind one lock, plus the clock and the ledger.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::account::Account;
use crate::audit::{AccountAudit, Audit};
use crate::book::{AccountBook, Counters, Due, Step, Writ, settle};
use crate::clock::Clock;
use crate::faults::Faults;
use crate::ledger::Ledger;
use crate::limits::Limits;
use crate::options::{Options, Webhooks};
use crate::start::Start;

/// The mutable state of the provider.
pub(crate) struct World {
    /// One store per account, in the order of [`Provider::accounts`].
    pub(crate) books: Vec<AccountBook>,
    pub(crate) counters: Counters,
    pub(crate) faults: Faults,
    pub(crate) limits: Limits,
}

/// The simulated provider, shared by all tasks of a simulator.
pub(crate) struct Provider {
    pub(crate) accounts: Vec<Account>,
    pub(crate) clock: Clock,
    pub(crate) ledger: Ledger,
    pub(crate) webhooks: Webhooks,
    pub(crate) seed: u64,
    /// Prefix of the URLs that the simulator generates.
    pub(crate) base: String,
    pub(crate) world: Mutex<World>,
    /// Wakes the webhook dispatcher when a timer or delivery may have become due.
    pub(crate) bell: Notify,
    pub(crate) stop: CancellationToken,
    /// Tasks of in-flight requests. They keep running if the client disconnects.
    pub(crate) calls: TaskTracker,
}

impl Provider {
    pub(crate) fn new(options: Options, base: String, start: Start) -> Provider {
        let Start { books, counters, at, ledger } = start;
        Provider {
            accounts: options.accounts,
            clock: Clock::new(options.clock, at),
            ledger,
            webhooks: options.webhooks,
            seed: options.seed,
            base,
            world: Mutex::new(World {
                books,
                counters,
                faults: Faults::new(options.faults, options.seed),
                limits: Limits::new(options.rates),
            }),
            bell: Notify::new(),
            stop: CancellationToken::new(),
            calls: TaskTracker::new(),
        }
    }

    /// Locks the state. The guard must not be held across an `.await`.
    pub(crate) fn lock(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the context for a transaction that no API request started.
    pub(crate) fn own_writ(&self, now: i64) -> Writ {
        let base = self.base.clone();
        Writ { now, seed: self.seed, request: None, key: None, order: None, twist: None, base }
    }

    /// Runs `apply` as one transaction on an account and appends its changes to the ledger.
    pub(crate) fn step<R>(
        &self,
        world: &mut World,
        account: usize,
        writ: &Writ,
        act: impl FnOnce(&mut Step<'_>) -> R,
    ) -> R {
        let World { books, counters, faults, .. } = world;
        let book = books.get_mut(account).expect("every account has a store");
        let mut step = Step::new(book, counters, faults, writ);
        let result = act(&mut step);
        if let Some(entry) = step.end() {
            self.ledger.append(&entry);
            self.bell.notify_one();
        }
        result
    }

    /// Returns an audit of all accounts.
    pub(crate) fn audit(&self) -> Audit {
        let now = self.clock.now_ms();
        let mut world = self.lock();
        self.catch_up(&mut world, now);
        Audit { accounts: world.books.iter().map(AccountAudit::of).collect() }
    }

    /// Advances a virtual clock and fires due timers before returning the new time.
    pub(crate) fn advance(&self, by: Duration) -> Option<i64> {
        let now = self.clock.advance(by)?;
        self.catch_up(&mut self.lock(), now);
        self.bell.notify_one();
        Some(now)
    }

    /// Fires all timers that are due at `now`, so that no caller sees an expired authorization as still
    /// valid.
    pub(crate) fn catch_up(&self, world: &mut World, now: i64) {
        let writ = self.own_writ(now);
        for account in 0..world.books.len() {
            while let Some((at, due)) = next_due(world, account, now) {
                self.step(world, account, &writ, |step| settle(step, at, &due));
            }
        }
    }
}

/// Removes and returns the earliest timer of an account, if it is due.
fn next_due(world: &mut World, account: usize, now: i64) -> Option<(i64, Due)> {
    let agenda = &mut world.books.get_mut(account)?.agenda;
    if agenda.first().is_none_or(|(at, _)| *at > now) {
        return None;
    }
    agenda.pop_first()
}
