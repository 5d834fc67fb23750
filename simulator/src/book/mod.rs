//! The in-memory state of each account.
//!
//! Every mutation is a [`Change`] that holds the new value of an object. A [`Transaction`] groups the changes
//! of one request or timer. The ledger persists them, and they are replayed in the same order at startup.

mod account;
mod change;
mod delivery;
mod due;
mod orders;
mod shelf;
mod step;

pub(crate) use account::AccountBook;
pub(crate) use change::{Change, Entry};
pub(crate) use delivery::Delivery;
pub(crate) use due::{Due, settle};
pub(crate) use orders::Orders;
pub(crate) use shelf::{Object, Shelf};
pub(crate) use step::{Counters, Step, Writ};
