//! Recovers the simulator's state at startup.

use crate::account::Account;
use crate::ledger::{self, Ledger, LedgerError};
use crate::options::Options;
use crate::store::{AccountStore, Counters, LedgerEntry, OrderNumbers};

/// The state replayed from the ledger, and the ledger itself, open for appending.
pub(crate) struct InitialState {
    pub(crate) stores: Vec<AccountStore>,
    pub(crate) counters: Counters,
    /// The latest time in the ledger.
    pub(crate) latest_ms: i64,
    pub(crate) ledger: Ledger,
}

impl InitialState {
    /// Returns an empty state for `accounts`.
    pub(crate) fn empty(accounts: &[Account], ledger: Ledger) -> InitialState {
        let stores = accounts.iter().map(|account| AccountStore::new(&account.id)).collect();
        InitialState { stores, counters: Counters::default(), latest_ms: 0, ledger }
    }

    /// Opens or creates the ledger in the data directory and replays it.
    ///
    /// # Errors
    /// Returns [`LedgerError`] if the ledger cannot be opened or replayed.
    pub(crate) fn replay(options: &Options) -> Result<InitialState, LedgerError> {
        let mut initial = InitialState::empty(&options.accounts, Ledger::discarding());
        let InitialState { stores, counters, latest_ms, .. } = &mut initial;
        let ledger = ledger::open(&options.data, |entry: LedgerEntry| {
            let unknown =
                || LedgerError::UnknownAccount { path: options.data.clone(), account: entry.account.clone() };
            let store = stores.iter_mut().find(|store| store.id == entry.account).ok_or_else(unknown)?;
            *counters = Counters { serial: entry.serial, orders: OrderNumbers::after(entry.orders) };
            *latest_ms = entry.at.max(*latest_ms);
            for change in entry.changes {
                store.apply(change);
            }
            Ok(())
        })?;
        Ok(InitialState { ledger, ..initial })
    }
}
