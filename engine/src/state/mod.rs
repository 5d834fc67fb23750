//! The in-memory layout of a shard's state.
//!
//! Records live in copy-on-write pages and refer to each other by slot: an index into those pages. Slots can
//! differ between replicas, so observable behaviour must not depend on them. Indexes, timers and per-buyer
//! counters are derived from the records and are not part of snapshots.

pub(crate) mod access;
pub(crate) mod buyers;
pub(crate) mod idempotency;
pub(crate) mod operators;
pub(crate) mod optional_fields;
pub(crate) mod orders;
pub(crate) mod outbox;
pub(crate) mod products;
pub(crate) mod reservation;
pub(crate) mod state_hash;
pub(crate) mod timers;

/// The error for a broken stock invariant. The command that detects it leaves the stock unchanged and freezes
/// the product, which stops the product's sale.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InvariantViolation;

/// Returns whether a test has injected a bug. The assertions that such a bug breaks are then skipped, because the test
/// must show that the simulation or the model finds the bug without them.
#[cfg(feature = "injected-bugs")]
fn has_injected_bug() -> bool {
    use crate::injected_bugs::{Bug, is_active};
    Bug::ALL.into_iter().any(is_active)
}

#[cfg(not(feature = "injected-bugs"))]
fn has_injected_bug() -> bool {
    false
}
