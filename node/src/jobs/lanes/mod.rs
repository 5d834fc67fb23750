//! Coordinates the lanes of a product.
//!
//! Each product with lanes has one coordinator, on the leader of lane 0's shard. The coordinator copies
//! product edits from lane 0 to the other lanes, moves units between lanes, and proves when the product is
//! sold out. It keeps no durable state, and a brief overlap of two coordinators during a failover is safe.

mod client;
mod coordinator;
mod dispatcher;

pub use self::client::LaneClient;
pub(crate) use self::dispatcher::LaneDispatcher;
