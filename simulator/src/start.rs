//! Recovers the simulator's state at startup.

use crate::account::Account;
use crate::book::{AccountBook, Counters, Entry, Orders};
use crate::ledger::{self, Ledger, LedgerError};
use crate::options::Options;

/// The state replayed from the ledger, and the ledger itself, open for appending.
pub(crate) struct Start {
    pub(crate) books: Vec<AccountBook>,
    pub(crate) counters: Counters,
    /// The latest time in the ledger.
    pub(crate) at: i64,
    pub(crate) ledger: Ledger,
}

impl Start {
    /// Returns an empty state for `accounts`.
    pub(crate) fn without_history(accounts: &[Account], ledger: Ledger) -> Start {
        let books = accounts.iter().map(|account| AccountBook::new(&account.id)).collect();
        Start { books, counters: Counters::default(), at: 0, ledger }
    }

    /// Opens or creates the ledger in the data directory and replays it.
    ///
    /// # Errors
    /// Returns [`LedgerError`] if the ledger cannot be opened or replayed.
    pub(crate) fn replay(options: &Options) -> Result<Start, LedgerError> {
        let mut start = Start::without_history(&options.accounts, Ledger::nowhere());
        let Start { books, counters, at, .. } = &mut start;
        let ledger = ledger::open(&options.data, |entry: Entry| {
            let unknown =
                || LedgerError::UnknownAccount { path: options.data.clone(), account: entry.account.clone() };
            let book = books.iter_mut().find(|book| book.id == entry.account).ok_or_else(unknown)?;
            *counters = Counters { serial: entry.serial, orders: Orders::after(entry.orders) };
            *at = entry.at.max(*at);
            for change in entry.changes {
                book.apply(change);
            }
            Ok(())
        })?;
        Ok(Start { ledger, ..start })
    }
}
