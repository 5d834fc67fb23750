//! The ledger: a write-ahead log of all changes. Each change is synced before its response is sent, and
//! replayed at startup.
//!
//! The ledger is one file of frames, and each frame is synced before the next is written. A corrupt last
//! frame is treated as a torn write and truncated. A corrupt frame before a valid one had been synced, so
//! startup fails.

mod error;
mod file;
mod frame;
mod writer;

pub use error::LedgerError;
pub(crate) use file::open;
pub(crate) use writer::Ledger;
