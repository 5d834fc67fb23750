//! Refusals that need no log entry.

pub mod candidates;
pub mod leadership_check;
pub mod round;
pub(super) mod unconfirmed_replies;
