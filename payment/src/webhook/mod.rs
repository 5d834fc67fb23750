//! Verifies and parses the provider's webhook events.
//!
//! An event is only a hint: it may be duplicated, reordered or days late. The saga responds by fetching the
//! object, which is the source of truth.

mod event;
mod hex;
mod notice;
mod signature;
mod verifier;

pub use notice::{Kind, Notice};
pub use verifier::{BODY_MAX, Rejected, Verifier};
