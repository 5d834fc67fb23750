//! Invariant checks, one per module.
//!
//! Each check is a pure function from observations to violations, so unit tests can show that it detects
//! them. Some modules also collect their observations. Messages cite the invariant ids of `docs/reliability.md`.

pub mod charged_once;
mod checks;
pub mod clean_audit;
pub mod conservation;
pub mod durability;
pub mod grant_order;
pub mod hold_expiry;
pub mod idempotency;
pub mod order_charges;
pub mod payment_completion;
pub mod payment_deadlines;
pub mod recovery;
pub mod replica_hashes;
pub mod unit_counts;

pub use checks::{
    check_all_invariants, check_cluster_state, check_idempotent_replays, check_payments,
    check_settled_payments, unknown_outcomes, wait_until_caught_up,
};
