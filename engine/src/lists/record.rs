//! The interface that lists need from reservations and orders.

use super::index::Index;
use super::place::Place;
use super::shard_lists::ShardLists;
use crate::snapshot::Capture;
use crate::state::Slot;
use crate::state::order::Order;
use crate::state::pages::Frozen;
use crate::state::reservation::Reservation;
use crate::vocabulary::text::Reference;
use crate::vocabulary::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};

/// The fields by which a record is indexed.
pub(super) struct Line {
    pub(super) product: Slot,
    pub(super) buyer: Slot,
    /// The status discriminant.
    pub(super) status: u8,
    pub(super) place: Place,
}

/// A record that can be listed.
pub(super) trait Record: Clone {
    /// The record's status type.
    type Status: Copy;
    /// The record's public view.
    type View;

    /// Returns all records of this kind in a snapshot.
    fn all(state: &Capture) -> &Frozen<Self>;
    /// Returns the index over records of this kind.
    fn index(lists: &ShardLists) -> &Index;
    fn code(status: Self::Status) -> u8;
    fn line(&self) -> Line;
    fn reference(&self) -> Option<&Reference>;
    fn view(&self, lists: &ShardLists) -> Self::View;
}

impl Record for Reservation {
    type Status = ReservationStatus;
    type View = ReservationView;

    fn all(state: &Capture) -> &Frozen<Reservation> {
        &state.reservations
    }

    fn index(lists: &ShardLists) -> &Index {
        &lists.reservations
    }

    fn code(status: ReservationStatus) -> u8 {
        status as u8
    }

    fn reference(&self) -> Option<&Reference> {
        self.annotations.reference()
    }

    fn line(&self) -> Line {
        let place = Place::new(self.created_at, self.id.random());
        Line { product: self.product, buyer: self.buyer, status: Self::code(self.status), place }
    }

    fn view(&self, lists: &ShardLists) -> ReservationView {
        lists.state().reservation_view(self, lists.saga(self.id))
    }
}

impl Record for Order {
    type Status = OrderStatus;
    type View = OrderView;

    fn all(state: &Capture) -> &Frozen<Order> {
        &state.orders
    }

    fn index(lists: &ShardLists) -> &Index {
        &lists.orders
    }

    fn code(status: OrderStatus) -> u8 {
        status as u8
    }

    fn reference(&self) -> Option<&Reference> {
        self.annotations.reference()
    }

    fn line(&self) -> Line {
        let place = Place::new(self.created_at, self.id.random());
        Line { product: self.product, buyer: self.buyer, status: Self::code(self.status), place }
    }

    fn view(&self, lists: &ShardLists) -> OrderView {
        lists.state().order_view(self)
    }
}
