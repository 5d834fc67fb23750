//! Verifies and parses the provider's webhook events.
//!
//! An event is only a hint: it may be duplicated, reordered or days late. The saga responds by fetching the
//! object, which is the source of truth.

mod parse;
mod signature;
mod verified_event;
mod verifier;

pub use verified_event::{ProviderEventKind, VerifiedEvent};
pub use verifier::{BODY_MAX, VerifyError, WebhookVerifier};
