//! Invariant checks, run after each applied entry and over the full history at the end of a run.
//!
//! The invariants I1 to I12 are listed in `docs/reliability.md`.

mod attempt;
mod buyer_limit;
mod checker;
mod expiry;
mod fairness;
mod history;
mod idempotency;
mod inventory;
mod linearizability;
mod not_executed;
mod payments;
mod reference;
mod write_id;

pub(crate) use checker::InvariantChecker;
pub(crate) use history::History;
pub(crate) use payments::{duplicate_charges, is_settled};
