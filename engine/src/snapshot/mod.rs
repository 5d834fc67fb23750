//! Snapshots: point-in-time copies of a shard's state, and their encoding.
//!
//! Taking a snapshot only clones pointers to copy-on-write pages, so another thread can encode it while the
//! shard keeps running. Loading rebuilds derived data, such as indexes, and verifies the hash of the state.

mod audit;
mod decode;
mod encode;
mod error;
mod export;
mod format;
mod load;
mod records_to_rows;
mod rewind;
mod rows_to_records;
mod state_snapshot;

pub use audit::{
    CAPPED_LIST_MAX, CappedList, MismatchKind, OpenAlarm, OpenAlarms, PaymentAudit, PaymentMismatch,
    PaymentStats, PaymentTotals, ProductAudit,
};
pub use error::Error;
pub use load::SnapshotLoader;
pub use state_snapshot::StateSnapshot;
