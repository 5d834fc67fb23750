//! Lists of reservations and orders.

pub use engine::lists::{Filter, Page};
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{OrderId, ReservationId};

/// Lists served from any replica of each shard. They can be about a second out of date.
pub trait Lists: Send + Sync + 'static {
    /// Returns a page of reservations, newest first, starting after `after`.
    fn reservations(
        &self,
        filter: Filter<ReservationStatus>,
        after: Option<ReservationId>,
        limit: usize,
    ) -> impl Future<Output = Result<Page<ReservationView>, ListsUnavailable>> + Send;

    /// Returns a page of orders, newest first, starting after `after`.
    fn orders(
        &self,
        filter: Filter<OrderStatus>,
        after: Option<OrderId>,
        limit: usize,
    ) -> impl Future<Output = Result<Page<OrderView>, ListsUnavailable>> + Send;
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("lists are unavailable on this node: {reason}")]
pub struct ListsUnavailable {
    /// The cause, for the log.
    pub reason: String,
}
