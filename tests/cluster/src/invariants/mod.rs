//! Checks of the invariants that a cluster must keep. Each invariant has its own module.
//!
//! Each check is a pure function from a test's observations to a list of violations, so unit tests can show
//! that the check detects violations. Some modules also collect the observations from the cluster. A
//! violation's message cites an invariant id, which `docs/reference/reliability.md` defines.

pub mod audit_mismatches;
pub mod charged_once;
mod checks;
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
    check_settled_payments, unknown_outcome_violations, wait_until_caught_up,
};
