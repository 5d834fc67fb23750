//! One shard's page of a list, computed by a node that holds the shard.

use bincode::{Decode, Encode};
use engine::lists::{Filter, ListCursor, Page};
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{ReservationId, ShardId, SubmitError};

use super::{READ_TIMEOUT, Read};
use crate::Node;

/// The parameters of one page of a list. `S` is the status type.
#[derive(Clone, Encode, Decode)]
pub struct PageQuery<S> {
    pub filter: Filter<S>,
    pub after: Option<ListCursor>,
    pub limit: usize,
}

/// The lists of the shards that this node holds. A page reflects the event `sequence_min`, which the replica has
/// applied. It is `None` if the lists are unavailable.
pub trait LocalLists {
    fn shard_reservations(
        &self,
        shard: ShardId,
        sequence_min: u64,
        query: PageQuery<ReservationStatus>,
    ) -> impl Future<Output = Option<Page<ReservationView>>>;

    /// The page includes archived orders.
    fn shard_orders(
        &self,
        shard: ShardId,
        sequence_min: u64,
        query: PageQuery<OrderStatus>,
    ) -> impl Future<Output = Option<Page<OrderView>>>;
}

impl Node {
    /// Fetches a page of a shard's reservations from another node.
    pub async fn remote_reservations(
        &self,
        shard: ShardId,
        query: PageQuery<ReservationStatus>,
    ) -> Result<Page<ReservationView>, SubmitError> {
        self.read_remote(shard, Read::Reservations(query), READ_TIMEOUT).await
    }

    /// Fetches a page of a shard's orders from another node.
    pub async fn remote_orders(
        &self,
        shard: ShardId,
        query: PageQuery<OrderStatus>,
    ) -> Result<Page<OrderView>, SubmitError> {
        self.read_remote(shard, Read::Orders(query), READ_TIMEOUT).await
    }

    /// Returns the list position of a reservation. That of an unknown one, which may also name a shard that does
    /// not exist, is estimated from its id.
    pub async fn reservation_cursor(&self, id: ReservationId) -> Result<ListCursor, SubmitError> {
        let shard = ShardId(id.shard().0 % self.config.shards);
        if !self.holds(shard) {
            return self.read_remote(shard, Read::ReservationCursor(id), READ_TIMEOUT).await;
        }
        self.inspect(shard, move |state| state.reservation_cursor(id)).await.ok_or(SubmitError::Unavailable)
    }
}
