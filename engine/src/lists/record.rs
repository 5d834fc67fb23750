//! The interface that lists need from reservations and orders.

use super::cursor::ListCursor;
use super::index::Index;
use super::shard_lists::ShardLists;
use crate::snapshot::StateSnapshot;
use crate::state::Slot;
use crate::state::order::Order;
use crate::state::pages::PagesSnapshot;
use crate::state::reservation::Reservation;
use crate::types::text::Reference;
use crate::types::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};

/// The fields by which a record is indexed.
pub(super) struct IndexKeys {
    pub(super) product: Slot,
    pub(super) buyer: Slot,
    /// The status discriminant.
    pub(super) status: u8,
    pub(super) cursor: ListCursor,
}

/// A record that can be listed.
pub(super) trait Record: Clone {
    /// The record's status type.
    type Status: Copy;
    /// The record's public view.
    type View;

    /// Returns all records of this kind in a snapshot.
    fn all(state: &StateSnapshot) -> &PagesSnapshot<Self>;
    /// Returns the index over records of this kind.
    fn index(lists: &ShardLists) -> &Index;
    fn status_code(status: Self::Status) -> u8;
    fn index_keys(&self) -> IndexKeys;
    fn reference(&self) -> Option<&Reference>;
    fn view(&self, lists: &ShardLists) -> Self::View;
}

impl Record for Reservation {
    type Status = ReservationStatus;
    type View = ReservationView;

    fn all(state: &StateSnapshot) -> &PagesSnapshot<Reservation> {
        &state.reservations
    }

    fn index(lists: &ShardLists) -> &Index {
        &lists.reservations
    }

    fn status_code(status: ReservationStatus) -> u8 {
        status as u8
    }

    fn reference(&self) -> Option<&Reference> {
        self.annotations.reference()
    }

    fn index_keys(&self) -> IndexKeys {
        let cursor = ListCursor::new(self.created_at, self.id.random());
        IndexKeys { product: self.product, buyer: self.buyer, status: Self::status_code(self.status), cursor }
    }

    fn view(&self, lists: &ShardLists) -> ReservationView {
        lists.state().reservation_view(self, lists.saga(self.id))
    }
}

impl Record for Order {
    type Status = OrderStatus;
    type View = OrderView;

    fn all(state: &StateSnapshot) -> &PagesSnapshot<Order> {
        &state.orders
    }

    fn index(lists: &ShardLists) -> &Index {
        &lists.orders
    }

    fn status_code(status: OrderStatus) -> u8 {
        status as u8
    }

    fn reference(&self) -> Option<&Reference> {
        self.annotations.reference()
    }

    fn index_keys(&self) -> IndexKeys {
        let cursor = ListCursor::new(self.created_at, self.id.random());
        IndexKeys { product: self.product, buyer: self.buyer, status: Self::status_code(self.status), cursor }
    }

    fn view(&self, lists: &ShardLists) -> OrderView {
        lists.state().order_view(self)
    }
}
