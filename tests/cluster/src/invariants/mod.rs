//! Invariant checks, one per module.
//!
//! Each check is a pure function from observations to violations, so unit tests can show that it detects
//! them. Some modules also collect their observations.

pub mod accounted;
pub mod agreed;
pub mod answered_once;
pub mod audited;
pub mod back;
pub mod charged_once;
pub mod conserved;
pub mod decided;
pub mod durable;
pub mod in_order;
pub mod in_time;
pub mod paid_for;
pub mod punctual;
pub mod settled;
pub mod verdict;

pub use settled::{check_payments, check_settled, judge};
pub use verdict::{Verdict, caught_up, check_all, check_answers, check_books};
