//! Webhook delivery: in order per shard, at least once, and signed according to the Standard Webhooks
//! specification.
//!
//! Events and each endpoint's cursor come from an [`Outbox`]. A shard's leader delivers its events. A new
//! leader resumes from the acknowledged cursor, so a failover can repeat events but never skips them.

mod couriers;
mod endpoint;
mod metrics;
mod outbox;
mod post;
mod round;
mod signing_key;

pub use couriers::Couriers;
pub use endpoint::{Endpoint, Patience};
pub use metrics::Metrics;
pub use outbox::{Lot, Outbox};
pub use post::Client;
pub use signing_key::{NoSigningKey, SigningKey};
