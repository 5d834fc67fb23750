//! The interface through which the gateway lists reservations and orders.

use async_trait::async_trait;
pub use engine::record_lists::{ListFilter, ListPage};
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{OrderId, ReservationId, ShardId};

/// Reads from any replica of each shard, so results can be about a second out of date. The
/// `skipped_shards` are not read, and need not be available.
#[async_trait]
pub trait ReservationAndOrderLister: Send + Sync + 'static {
    /// Returns a page of reservations, newest first, starting after `after`.
    async fn list_reservations(
        &self,
        filter: ListFilter<ReservationStatus>,
        skipped_shards: Vec<ShardId>,
        after: Option<ReservationId>,
        limit: usize,
    ) -> Result<ListPage<ReservationView>, ListQueryUnavailable>;

    /// Returns a page of orders, newest first, starting after `after`.
    async fn list_orders(
        &self,
        filter: ListFilter<OrderStatus>,
        skipped_shards: Vec<ShardId>,
        after: Option<OrderId>,
        limit: usize,
    ) -> Result<ListPage<OrderView>, ListQueryUnavailable>;
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("lists are unavailable on this node: {reason}")]
pub struct ListQueryUnavailable {
    /// The cause, for the log.
    pub reason: String,
}
