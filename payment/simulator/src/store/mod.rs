//! The in-memory state of each account of the simulated payment provider.
//!
//! Every mutation is a [`Change`] that holds the new value of an object, such as a payment intent. A
//! [`Transaction`] groups the changes of one request or timer. The changes are written to the ledger (a
//! write-ahead log) and replayed at startup.

mod account;
mod change;
mod intent_numbers;
mod table;
mod timer;
mod transaction;

pub(crate) use account::{AccountStore, Timer};
pub(crate) use change::{Change, LateRequest, LedgerEntry, PendingDelivery};
pub(crate) use intent_numbers::IntentNumberAllocator;
pub(crate) use table::{ObjectTable, StoredObject};
pub(crate) use timer::fire_timer;
pub(crate) use transaction::{IdCounters, Transaction, TransactionContext};
