//! Client-side rate limiting of provider calls, earliest deadline first.
//!
//! The call queue holds the scheduling logic and uses no clock or tasks; [`CallRateLimiter`] drives it.
//! Limits apply per account, so all shards that a node leads share one queue for each account.

mod admission;
mod beginners;
mod bucket;
mod endpoints;
mod line;
mod pacer;
mod promises;
#[cfg(test)]
mod tests;

pub use admission::{Admission, RetryAfter};
pub use pacer::{NotPaced, Pacer};
