//! Verifies and parses the payment provider's webhook events.
//!
//! An event is only a hint: it may be duplicated, reordered or days late. The payment workflow therefore
//! fetches the current state of the object that the event names from the provider. Radar's events are also
//! recorded themselves, because a restricted key may not read their objects.

mod event;
mod signature;
mod verifier;

pub(crate) use event::review_hash;
pub use event::{ProviderEventKind, VerifiedEvent};
pub use verifier::{EVENT_BYTES_MAX, VerifyError, WebhookVerifier};
