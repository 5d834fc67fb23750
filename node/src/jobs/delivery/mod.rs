//! Delivers each shard's events in order and at least once to every consumer.
//!
//! A shard's leader reads the events from disk and passes them to the consumer's [`EventDestination`]. The
//! position of the last event that each consumer accepted is replicated through Raft. A new leader resumes
//! from that position, so a failover can repeat events but never skips them.

mod batch;
mod batch_limit;
mod consumer;
mod destination;
mod progress;
mod replay;
mod shard_delivery_loop;
mod status;
mod subscriptions;

pub use consumer::{Consumer, ConsumerKind, DeliveryTiming};
pub use destination::{DeliveryError, EventBatch, EventDestination, FailedRequest, Oversize};
pub use progress::{DeliveryStats, ShardDeliveryStats};
pub use replay::{ReplayError, ReplayStart};
pub use shard_delivery_loop::deliver;
pub(crate) use status::DeliveryStatusCall;
pub use status::{ConsumerStatus, Delivery};
pub use subscriptions::sync_subscriptions;

pub use crate::reads::events::ConsumerPosition;
