//! The in-memory layout of a shard's state.
//!
//! Records live in copy-on-write pages and refer to each other by slot, a number that is local to one
//! replica. Derived data (indexes, timers, buyer counters) is stored separately and is not part of snapshots.
//! All structures grow incrementally, and no observable behaviour depends on a slot.

pub(crate) mod agenda;
pub(crate) mod annotations;
pub(crate) mod buyer;
pub(crate) mod chain;
pub(crate) mod chunks;
pub(crate) mod digest;
pub(crate) mod directory;
pub(crate) mod keyed;
pub(crate) mod lane;
pub(crate) mod memory;
pub(crate) mod notices;
pub(crate) mod order;
pub(crate) mod outbox;
pub(crate) mod page;
pub(crate) mod pages;
pub(crate) mod product;
pub(crate) mod queue;
pub(crate) mod refund;
pub(crate) mod reservation;
pub(crate) mod saga;
pub(crate) mod sagas;
pub(crate) mod seen;
pub(crate) mod shares;
pub(crate) mod stock;
pub(crate) mod table;
pub(crate) mod tallies;
pub(crate) mod timers;

/// A record's index in its [`pages::Pages`].
pub(crate) type Slot = u32;

/// The sentinel for an absent slot.
pub(crate) const NONE: Slot = Slot::MAX;

/// An invariant does not hold. The caller leaves the stock unchanged and freezes the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Broken;
