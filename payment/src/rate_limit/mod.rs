//! Client-side rate limiting of provider calls, earliest deadline first.
//!
//! The call queue holds the scheduling logic and uses no clock or tasks; [`CallRateLimiter`] drives it.
//! Limits apply per account, so all shards that a node leads share one queue for each account.

mod bucket;
mod call_queue;
mod endpoint_queues;
mod limiter;
mod start_queue;
#[cfg(test)]
mod tests;

pub use call_queue::PermitError;
pub use limiter::{AdmissionControl, CallRateLimiter, RetryAfter};
