//! Verifies and parses the provider's webhook events.
//!
//! An event is only a hint: it may be duplicated, reordered or days late. The saga responds by fetching the
//! object, which is the source of truth.

mod event;
mod signature;
mod verifier;

pub use event::{ProviderEventKind, VerifiedEvent};
pub use verifier::{EVENT_BYTES_MAX, VerifyError, WebhookVerifier};
