//! Webhook delivery: in order per shard, at least once, and signed according to the Standard Webhooks
//! specification.
//!
//! Events and each endpoint's cursor come from an [`Outbox`]. A shard's leader delivers its events. A new
//! leader resumes from the acknowledged cursor, so a failover can repeat events but never skips them.

mod delivery;
mod dispatcher;
mod endpoint;
mod metrics;
mod outbox;
mod post;
mod signing_key;

pub use dispatcher::Dispatcher;
pub use endpoint::{DeliveryPolicy, Endpoint};
pub use metrics::Metrics;
pub use outbox::{EventBatch, Outbox};
pub use signing_key::{InvalidSigningKey, SigningKey};
