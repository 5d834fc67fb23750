//! Delivers each shard's events to webhooks and sinks: in order, and at least once.
//!
//! A shard's leader reads the events from its journal (event files) and passes them to a [`EventDestination`]. A
//! consumer is one configured webhook or sink (PostgreSQL or Kafka). Each consumer's cursor, the last event
//! that it accepted, is replicated state. A new leader resumes from that cursor, so a failover can repeat
//! events but never skips them.

mod batch;
mod consumer;
mod destination;
mod progress;
mod replay;
mod shard_loop;
mod status;
mod subscriptions;

pub use consumer::{Consumer, ConsumerKind, DeliveryPolicy};
pub use destination::{ConsumerPosition, DeliveryError, EventBatch, EventDestination};
pub use progress::{DeliveryStats, ShardDeliveryStats};
pub use replay::{ReplayError, ReplayStart};
pub use shard_loop::deliver;
pub use status::ConsumerStatus;
pub(crate) use status::DeliveryStatus;
pub use subscriptions::sync_subscriptions;
