//! The in-memory state of each account.
//!
//! Every mutation is a [`Change`] that holds the new value of an object. A [`Transaction`] groups the changes
//! of one request or timer. The ledger persists them, and they are replayed in the same order at startup.

mod account;
mod change;
mod delivery;
mod order_numbers;
mod table;
mod timer;
mod transaction;

pub(crate) use account::AccountStore;
pub(crate) use change::{Change, LedgerEntry};
pub(crate) use delivery::PendingDelivery;
pub(crate) use order_numbers::OrderNumbers;
pub(crate) use table::{ObjectTable, StoredObject};
pub(crate) use timer::{Timer, fire_timer};
pub(crate) use transaction::{Counters, Transaction, TransactionContext};
