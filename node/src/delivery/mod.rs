//! Delivers each shard's events to webhooks and sinks: in order, and at least once.

mod destination;
mod status;

pub use destination::{DeliveryError, Destination, EventBatch, Position};
pub(crate) use status::DeliveryStatus;
