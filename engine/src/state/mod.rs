//! The in-memory layout of a shard's state.
//!
//! Records live in copy-on-write pages and refer to each other by slot, a number that is local to one
//! replica. Derived data (indexes, timers, buyer counters) is stored separately and is not part of snapshots.
//! All structures grow incrementally, and no observable behaviour depends on a slot.

pub(crate) mod annotations;
pub(crate) mod buyer;
pub(crate) mod chunked_vec;
pub(crate) mod digest;
pub(crate) mod directory;
pub(crate) mod hash_index;
pub(crate) mod hashing;
pub(crate) mod idempotency;
pub(crate) mod lane;
pub(crate) mod order;
pub(crate) mod outbox;
pub(crate) mod page;
pub(crate) mod pages;
pub(crate) mod pending_tasks;
pub(crate) mod product;
pub(crate) mod provider_events;
pub(crate) mod queue;
pub(crate) mod refund;
pub(crate) mod reservation;
pub(crate) mod saga;
pub(crate) mod slot_lists;
pub(crate) mod stats;
pub(crate) mod stock;
pub(crate) mod timers;
pub(crate) mod usage;

/// A record's index in its [`pages::Pages`].
pub(crate) type Slot = u32;

pub(crate) const NO_SLOT: Slot = Slot::MAX;

/// An invariant does not hold. The caller leaves the stock unchanged and freezes the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InvariantViolation;
