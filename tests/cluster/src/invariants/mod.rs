//! Invariant checks, one per module.
//!
//! Each check is a pure function from observations to violations, so unit tests can show that it detects
//! them. Some modules also collect their observations.

pub mod charged_once;
pub mod checks;
pub mod clean_audit;
pub mod conservation;
pub mod durability;
pub mod grant_order;
pub mod hold_expiry;
pub mod idempotency;
pub mod order_charges;
pub mod payment_checks;
pub mod payment_completion;
pub mod payment_deadlines;
pub mod recovery;
pub mod replica_hashes;
pub mod unit_counts;

pub use checks::{Violations, check_all, check_replays, check_state, wait_until_caught_up};
pub use payment_checks::{assert_no_violations, check_payments, check_settled};
