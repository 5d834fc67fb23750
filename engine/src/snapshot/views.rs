//! Public views of the records in a snapshot.

use std::collections::BTreeMap;

use super::state_snapshot::StateSnapshot;
use crate::state::order::Order;
use crate::state::reservation::Reservation;
use crate::state::saga::Saga;
use crate::types::id::ReservationId;
use crate::types::view::{OrderView, ReservationStatus, ReservationView};

impl StateSnapshot {
    pub(crate) fn reservation_view(&self, reservation: &Reservation, saga: Option<&Saga>) -> ReservationView {
        let status = reservation.status;
        let payment = saga.and_then(|saga| saga.view(reservation.release_by(), status));
        let order = (status == ReservationStatus::Paid).then(|| self.orders.at(reservation.order).id);
        let product = &self.products.at(reservation.product).id;
        reservation.view(product, self.buyers.at(reservation.buyer), order, status, payment)
    }

    pub(crate) fn order_view(&self, order: &Order) -> OrderView {
        order.view(self.products.at(order.product), self.buyers.at(order.buyer))
    }

    /// Indexes the sagas by reservation id, because a snapshot has no indexes.
    pub(super) fn sagas_by_reservation(&self) -> BTreeMap<ReservationId, &Saga> {
        self.sagas.iter().map(|saga| (saga.reservation, saga)).collect()
    }

    /// Iterates over the reservations that have a saga.
    pub(super) fn reservations_with_saga(&self) -> impl Iterator<Item = (&Reservation, &Saga)> {
        let sagas = self.sagas_by_reservation();
        // Skip the scan on a shard without provider payments.
        let reservations = (!sagas.is_empty()).then(|| self.reservations.iter());
        reservations
            .into_iter()
            .flatten()
            .filter_map(move |reservation| Some((reservation, *sagas.get(&reservation.id)?)))
    }
}
