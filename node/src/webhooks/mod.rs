//! Webhook requests, signed as Standard Webhooks specifies. [`crate::delivery`] decides what to send and
//! when.

mod endpoint;
mod signing_key;

pub use endpoint::WebhookEndpoint;
pub use signing_key::{InvalidSigningKey, SigningKey};
