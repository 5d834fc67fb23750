//! Builds outgoing webhook requests and signs them according to the Standard Webhooks specification.
//! [`crate::jobs::delivery`] decides what to send and when.

mod endpoint;
mod signing_key;

pub use endpoint::WebhookEndpoint;
pub use signing_key::{InvalidSigningKey, SigningKey};
