//! Order creation.

use engine::view::ReservationStatus;
use engine::{ConflictState, OrderId, Refusal, ReservationId};

use super::durations::{DAY, add_millis};
use super::records::{Order, OrderPayment};
use super::refusals::Refusals;
use super::shop::Shop;

/// Refuses an order id that is already in use.
pub(crate) fn check_id_unused(shop: &Shop, id: OrderId, refusals: &mut Refusals) {
    if shop.orders.contains_key(&id) {
        refusals.add(Refusal::Conflict(ConflictState::Order(shop.order_status(id))));
    }
}

impl Shop {
    pub(crate) fn create_order(&mut self, reservation: ReservationId, id: OrderId, paid: OrderPayment) {
        self.finish(reservation, ReservationStatus::Paid);
        let record = self.reservations.get_mut(&reservation).expect("the record exists");
        record.order = Some(id);
        let order = Order {
            reservation,
            product: record.product.clone(),
            buyer: record.buyer.clone(),
            quantity: record.quantity,
            price: record.price,
            sku: self.products[&record.product].details.sku.clone(),
            metadata: record.metadata.clone(),
            reference: record.reference.clone(),
            payment: paid,
            cancelled: false,
            is_restocked: false,
            wants_restock: false,
            created_at: self.now,
        };
        self.orders.insert(id, order);
    }

    /// Sets a reservation's final status and retains it for another day.
    pub(crate) fn finish(&mut self, id: ReservationId, status: ReservationStatus) {
        let retained_until = add_millis(self.now, DAY);
        let record = self.reservations.get_mut(&id).expect("the record exists");
        (record.status, record.retained_until) = (status, retained_until);
    }
}
