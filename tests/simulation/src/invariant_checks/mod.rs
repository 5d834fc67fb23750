//! Checks the system's invariants in a simulation. Checks run after each applied Raft entry, and over the
//! full history at the end of a simulation run.
//!
//! Each violation message contains the name and id of the broken invariant. `docs/reference/reliability.md` lists the
//! ids.

mod access;
mod buyer_limit;
mod cancellations;
mod carts;
mod checker;
mod coverage;
mod delivery;
mod expiry;
mod fairness;
#[cfg(test)]
mod fixtures;
mod history;
mod idempotency;
mod inventory;
mod lanes;
mod linearizability;
mod membership;
mod op_record;
mod orders;
mod payments;
mod reference_shard;
mod reservation_edits;
mod restock;
mod value_history;
mod write_id;

pub(crate) use checker::InvariantChecker;
pub(crate) use coverage::counters_below_minimum;
pub(crate) use history::OpHistory;
pub(crate) use payments::{duplicate_charges, is_dispute_open, is_ledger_settled};
