//! The core of the Stripe simulator. It holds the clock, the ledger (the simulator's write-ahead log) and the
//! state of all accounts. One lock guards that state.

use std::sync::mpsc::Sender;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::account::Account;
use crate::audit_report::{AccountAudit, LedgerAudit};
use crate::clock::Clock;
use crate::faults::FaultInjector;
use crate::ledger::{self, Ledger, LedgerError};
use crate::options::{Options, WebhookOptions};
use crate::rate_limit::RateLimiter;
use crate::store::{
    AccountStore, IdCounters, IntentNumberAllocator, LedgerEntry, Timer, Transaction, TransactionContext,
    fire_timer,
};

pub(crate) struct ProviderState {
    /// One store per account, in the order of [`SimulatedProvider::accounts`].
    pub(crate) stores: Vec<AccountStore>,
    pub(crate) id_counters: IdCounters,
    pub(crate) faults: FaultInjector,
    pub(crate) rate_limiter: RateLimiter,
}

/// The simulated provider, shared by all tasks of a simulator.
pub(crate) struct SimulatedProvider {
    pub(crate) accounts: Vec<Account>,
    pub(crate) clock: Clock,
    pub(crate) ledger: Ledger,
    pub(crate) webhook_options: WebhookOptions,
    pub(crate) seed: u64,
    pub(crate) request_copies: Option<Sender<Request<Bytes>>>,
    /// Prefix of the URLs that the simulator generates.
    pub(crate) base_url: String,
    pub(crate) state: Mutex<ProviderState>,
    /// Wakes the webhook dispatcher when a timer or delivery may have become due.
    pub(crate) dispatcher_wakeup: Notify,
    pub(crate) stop: CancellationToken,
    /// Tasks of in-flight requests. They keep running if the client disconnects.
    pub(crate) request_tasks: TaskTracker,
}

impl SimulatedProvider {
    pub(crate) fn new(options: Options, base_url: String, initial: InitialState) -> SimulatedProvider {
        let InitialState { stores, id_counters, newest_entry_at_ms, ledger } = initial;
        SimulatedProvider {
            accounts: options.accounts,
            clock: Clock::new(options.clock, newest_entry_at_ms),
            ledger,
            webhook_options: options.webhooks,
            seed: options.seed,
            request_copies: options.request_copies,
            base_url,
            state: Mutex::new(ProviderState {
                stores,
                id_counters,
                faults: options.faults.into_injector(options.seed),
                rate_limiter: RateLimiter::new(options.rate_limits),
            }),
            dispatcher_wakeup: Notify::new(),
            stop: CancellationToken::new(),
            request_tasks: TaskTracker::new(),
        }
    }

    /// Locks the state. The guard must not be held across an `.await`.
    pub(crate) fn lock_state(&self) -> MutexGuard<'_, ProviderState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the context for a transaction that no API request started.
    pub(crate) fn internal_context(&self, now_ms: i64) -> TransactionContext {
        let base_url = self.base_url.clone();
        TransactionContext {
            now_ms,
            id_seed: self.seed,
            request_id: None,
            idempotency_key: None,
            intent_number: None,
            outcome_override: None,
            base_url,
        }
    }

    /// Runs `apply` as one transaction on an account and appends its changes to the ledger.
    pub(crate) fn transact<R>(
        &self,
        state: &mut ProviderState,
        account_index: usize,
        context: &TransactionContext,
        apply: impl FnOnce(&mut Transaction<'_>) -> R,
    ) -> R {
        let ProviderState { stores, id_counters, faults, .. } = state;
        let store = stores.get_mut(account_index).expect("every account has a store");
        let mut txn = Transaction::new(store, id_counters, faults, context);
        let result = apply(&mut txn);
        if let Some(entry) = txn.commit() {
            self.ledger.append(&entry);
            self.dispatcher_wakeup.notify_one();
        }
        result
    }

    pub(crate) fn audit(&self) -> LedgerAudit {
        let now = self.clock.now_ms();
        let mut state = self.lock_state();
        self.fire_due_timers(&mut state, now);
        LedgerAudit { accounts: state.stores.iter().map(AccountAudit::new).collect() }
    }

    /// Advances the clock, fires the due timers and returns the new time. Returns `None` unless the clock is
    /// virtual.
    pub(crate) fn advance_clock(&self, by: Duration) -> Option<i64> {
        let now = self.clock.advance(by)?;
        self.fire_due_timers(&mut self.lock_state(), now);
        self.dispatcher_wakeup.notify_one();
        Some(now)
    }

    /// Fires all timers that are due at `now_ms`, so that no caller sees an expired authorization as valid.
    pub(crate) fn fire_due_timers(&self, state: &mut ProviderState, now_ms: i64) {
        let context = self.internal_context(now_ms);
        for account_index in 0..state.stores.len() {
            while let Some((due_at, timer)) = pop_due_timer(state, account_index, now_ms) {
                self.transact(state, account_index, &context, |txn| fire_timer(txn, due_at, &timer));
            }
        }
    }
}

/// Removes and returns the earliest timer of an account, if it is due.
fn pop_due_timer(state: &mut ProviderState, account_index: usize, now_ms: i64) -> Option<(i64, Timer)> {
    let timers = &mut state.stores.get_mut(account_index)?.timers;
    if timers.first().is_none_or(|(due_at, _)| *due_at > now_ms) {
        return None;
    }
    timers.pop_first()
}

/// The state replayed from the ledger, and the ledger itself, open for appending.
pub(crate) struct InitialState {
    pub(crate) stores: Vec<AccountStore>,
    pub(crate) id_counters: IdCounters,
    /// The timestamp of the newest ledger entry.
    pub(crate) newest_entry_at_ms: i64,
    pub(crate) ledger: Ledger,
}

impl InitialState {
    pub(crate) fn empty(accounts: &[Account], ledger: Ledger) -> InitialState {
        let stores = accounts.iter().map(AccountStore::new).collect();
        InitialState { stores, id_counters: IdCounters::default(), newest_entry_at_ms: 0, ledger }
    }

    /// Opens or creates the ledger in the data directory and replays it.
    pub(crate) fn replay(options: &Options) -> Result<InitialState, LedgerError> {
        let mut initial = InitialState::empty(&options.accounts, Ledger::discarding());
        let InitialState { stores, id_counters, newest_entry_at_ms, .. } = &mut initial;
        let ledger = ledger::open(&options.data_dir, |entry: LedgerEntry| {
            let unknown_account = || LedgerError::UnknownAccount {
                path: options.data_dir.clone(),
                account: entry.account.clone(),
            };
            let store =
                stores.iter_mut().find(|store| store.id == entry.account).ok_or_else(unknown_account)?;
            *id_counters = IdCounters {
                last_serial: entry.serial,
                intent_numbers: IntentNumberAllocator::starting_after(entry.orders),
            };
            *newest_entry_at_ms = entry.at.max(*newest_entry_at_ms);
            for change in entry.changes {
                store.apply(change);
            }
            Ok(())
        })?;
        Ok(InitialState { ledger, ..initial })
    }
}
