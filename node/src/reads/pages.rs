//! Reads pages of a shard's reservations or orders from another node that has a replica of the shard.

use std::io;

use engine::record_lists::{ListCursor, ListPage};
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{OrderId, Query, ReservationId, ShardId, ShardResponse, SubmitError};

use super::remote::{REMOTE_READ_TIMEOUT, RemoteRead};
use crate::reads::orders::Orders;
use crate::storage::order_archive::{ArchiveUnavailable, ArchiveView, OrderKey, PageQuery};

/// Lists the reservations and orders of the shards that this node holds. A page reflects at least the shard's
/// events up to the sequence number `sequence_min`. The local replica must already have applied those events.
/// The methods return `None` if the lists are unavailable.
pub trait LocalReservationsAndOrders {
    fn shard_reservations(
        &self,
        shard: ShardId,
        sequence_min: u64,
        query: PageQuery<ReservationStatus>,
    ) -> impl Future<Output = Option<ListPage<ReservationView>>>;

    /// Returns a page of the shard's orders, including archived orders.
    fn shard_orders(
        &self,
        shard: ShardId,
        sequence_min: u64,
        query: PageQuery<OrderStatus>,
    ) -> impl Future<Output = Option<ListPage<OrderView>>>;
}

impl Orders {
    /// Fetches a page of a shard's reservations from another node.
    pub async fn fetch_remote_reservations(
        &self,
        shard: ShardId,
        query: PageQuery<ReservationStatus>,
    ) -> Result<ListPage<ReservationView>, SubmitError> {
        self.remote_reads
            .read_remote(shard, |reply| RemoteRead::Reservations(query, reply), REMOTE_READ_TIMEOUT)
            .await
    }

    /// Fetches a page of a shard's orders from another node.
    pub async fn fetch_remote_orders(
        &self,
        shard: ShardId,
        query: PageQuery<OrderStatus>,
    ) -> Result<ListPage<OrderView>, SubmitError> {
        self.remote_reads
            .read_remote(shard, |reply| RemoteRead::Orders(query, reply), REMOTE_READ_TIMEOUT)
            .await
    }

    /// Returns the pagination cursor of a reservation. If the reservation is unknown, the cursor is estimated
    /// from the timestamp in `id`, even if `id` refers to a shard that does not exist.
    pub async fn reservation_cursor(&self, id: ReservationId) -> Result<ListCursor, SubmitError> {
        let shard = ShardId(id.shard().0 % self.config.shard_count);
        if !self.replicas.serves_shard(shard) {
            let read = |reply| RemoteRead::ReservationPageCursor(id, reply);
            return self.remote_reads.read_remote(shard, read, REMOTE_READ_TIMEOUT).await;
        }
        self.replicas
            .inspect_shard(shard, move |state| state.reservation_cursor(id))
            .await
            .ok_or(SubmitError::Unavailable)
    }

    /// Returns the pagination cursor of an order in memory or in the archive. If the order is unknown, the
    /// cursor is estimated from the timestamp in `id`. This works even if `id` names a nonexistent shard.
    pub async fn order_cursor(&self, id: OrderId) -> Result<ListCursor, ArchiveUnavailable> {
        let shard = ShardId(id.shard().0 % self.config.shard_count);
        if !self.replicas.serves_shard(shard) {
            let read = |reply| RemoteRead::OrderPageCursor(id, reply);
            let cursor = self.remote_reads.read_remote(shard, read, REMOTE_READ_TIMEOUT).await;
            return cursor.map_err(|error| ArchiveUnavailable(error.to_string()));
        }
        let inspection = self.replicas.inspect_shard(shard, move |shard| {
            let is_in_memory = matches!(shard.query(&Query::Order(id, None)), Ok(ShardResponse::Order(_)));
            (shard.order_cursor(id), (!is_in_memory).then(|| ArchiveView::from_shard(shard)))
        });
        let (cursor, view) = inspection.await.ok_or_else(|| io::Error::other("the node is stopping"))?;
        let Some(view) = view else { return Ok(cursor) };
        let found = self.archive.find(&view, &OrderKey::Order(id), 1).await?;
        Ok(found.first().map_or(cursor, |found| ListCursor::of_order(&found.order.view())))
    }
}
