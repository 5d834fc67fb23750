//! The ledger is the payment simulator's write-ahead log. Each change to the simulator's state is synced to
//! disk before the HTTP response is sent, and is replayed at startup.
//!
//! The ledger is one file of frames (batches of changes). Each frame is synced before the next is written, so
//! a crash can leave only the last frame incomplete. Startup removes an incomplete last frame, and fails if
//! any earlier frame is corrupt.

mod error;
mod frame;
mod ledger_file;
mod writer;

pub use error::LedgerError;
pub(crate) use ledger_file::open;
pub(crate) use writer::Ledger;
