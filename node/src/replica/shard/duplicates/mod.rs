//! Handles the copies of a request.

pub(super) mod inflight_keys;
pub mod key_fence;
pub(super) mod late_payment_fence;
