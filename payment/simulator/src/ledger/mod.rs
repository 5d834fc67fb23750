//! The ledger: a write-ahead log of all changes. Each change is synced before its response is sent, and
//! replayed at startup.
//!
//! The ledger is one file of frames, with one frame per sync. A corrupt frame that precedes a valid one was
//! therefore acknowledged, so startup fails. A corrupt last frame is treated as a torn write and truncated.

mod error;
mod file;
mod frame;
mod writer;

pub use error::LedgerError;
pub(crate) use file::open;
pub(crate) use writer::Ledger;
