//! Public views of the shard's records.

use super::Shard;
use crate::state::Slot;
use crate::types::money::Money;
use crate::types::view::{OrderView, PaymentView, RefundView, ReservationStatus, ReservationView};

impl Shard {
    pub(crate) fn reservation_view(&self, slot: Slot) -> ReservationView {
        let reservation = self.reservations.at(slot);
        let status = reservation.status;
        let saga = self.sagas.find(reservation.id);
        self.reservation_view_with(
            slot,
            status,
            saga.and_then(|saga| saga.view(reservation.release_by(), status)),
        )
    }

    /// Returns a view of a reservation with an earlier `status` and `payment`. Its other fields never change.
    pub(crate) fn reservation_view_with(
        &self,
        slot: Slot,
        status: ReservationStatus,
        payment: Option<PaymentView>,
    ) -> ReservationView {
        let reservation = self.reservations.at(slot);
        let order = self.orders.get(reservation.order).map(|order| order.id);
        let product = &self.products.at(reservation.product).id;
        reservation.view(product, self.buyers.id(reservation.buyer), order, status, payment)
    }

    pub(crate) fn order_view(&self, slot: Slot) -> OrderView {
        let order = self.orders.at(slot);
        order.view(self.products.at(order.product), self.buyers.id(order.buyer))
    }

    pub(crate) fn refund_view(&self, slot: Slot) -> RefundView {
        let refund = self.refunds.at(slot);
        let order = self.orders.at(refund.order);
        RefundView {
            id: refund.id,
            order: order.id,
            price: Money { amount: refund.amount, currency: order.currency },
            restock: refund.restock,
            status: refund.status(),
            error: refund.provider.as_ref().and_then(|provider_refund| provider_refund.error.clone()),
            created_at: refund.created_at,
        }
    }
}
