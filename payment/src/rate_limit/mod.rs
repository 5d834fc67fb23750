//! Client-side rate limiting of calls to the payment provider. The call with the earliest deadline goes
//! first.
//!
//! `call_queue` holds the scheduling logic and uses no clock or tasks; [`CallRateLimiter`] drives it. The
//! provider limits each merchant account separately, so a node keeps one queue per account.

mod call_queue;
mod endpoint_queues;
mod limiter;
mod payment_start_queue;
#[cfg(test)]
mod tests;
mod token_bucket;

pub use call_queue::PermitError;
pub use limiter::{AdmissionControl, CallRateLimiter, RetryAfter};
