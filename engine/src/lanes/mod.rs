//! Cross-shard lane logic: assigning buyers to lanes, the sold-out check, and rebalancing.
//!
//! This module is pure. Each shard owns its lane's state and transfer steps ([`crate::types::lane`]).
//! [`Rebalancer`] tells its caller what to read or propose next and consumes the results. The caller may
//! crash at any point, and a new rebalancer can start from scratch.

mod collect;
mod home;
mod seeker;

pub use collect::{Verdict, available, conserved, judge};
pub use home::home;
pub use seeker::{Next, Seeker};
