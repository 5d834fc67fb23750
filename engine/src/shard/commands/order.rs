//! Order creation.

use crate::shard::Shard;
use crate::shard::step::Step;
use crate::state::Slot;
use crate::state::order::{Charge, Order};
use crate::vocabulary::id::OrderId;
use crate::vocabulary::product::PaymentMode;
use crate::vocabulary::refusal::{Refusal, Status};
use crate::vocabulary::text::PaymentReference;
use crate::vocabulary::view::{OrderStatus, ReservationStatus};

/// Refuses an order id that is already in use.
pub(in crate::shard) fn check_id(shard: &Shard, id: OrderId) -> Result<(), Refusal> {
    match shard.orders.find(id) {
        Some(slot) => Err(Refusal::Conflict(Status::Order(shard.orders.at(slot).status))),
        None => Ok(()),
    }
}

/// Refuses an external payment if the reservation has a saga, or is held for a provider-paid product.
pub(super) fn check_outside(shard: &Shard, slot: Slot) -> Result<(), Refusal> {
    let reservation = shard.reservations.at(slot);
    let product = shard.products.at(reservation.product);
    if shard.sagas.find(reservation.id).is_some() {
        return Err(Refusal::Conflict(Status::Reservation(reservation.status)));
    }
    let is_held = reservation.status == ReservationStatus::Held;
    if is_held && product.description.payment == PaymentMode::Provider {
        let (status, payment) = (product.status(shard.now), product.description.payment);
        return Err(Refusal::Conflict(Status::PaidOtherwise(status, payment)));
    }
    Ok(())
}

/// The way an order is paid.
pub(in crate::shard) enum Paid {
    /// No payment is required.
    Nothing,
    /// The shop collected the payment.
    Outside(PaymentReference),
    /// The provider collects the payment.
    Provider(Box<Charge>),
}

/// Creates the order for a live reservation whose units are already marked as sold.
pub(in crate::shard) fn make(step: &mut Step<'_>, slot: Slot, id: OrderId, paid: Paid) {
    let (payment, charge) = match paid {
        Paid::Nothing => (None, None),
        Paid::Outside(payment) => (Some(payment), None),
        Paid::Provider(charge) => (None, Some(charge)),
    };
    let reservation = step.shard.reservations.at(slot);
    let order = Order {
        id,
        reservation: reservation.id,
        sku: step.shard.products.at(reservation.product).details.sku.clone(),
        annotations: reservation.annotations.clone(),
        payment,
        created_at: step.now(),
        amount: reservation.amount,
        refunded: 0,
        product: reservation.product,
        buyer: reservation.buyer,
        quantity: reservation.quantity,
        currency: reservation.currency,
        status: OrderStatus::Confirmed,
        restocked: false,
        charge,
    };
    let order = step.shard.add_order(order);
    step.shard.reservations.at_mut(slot).order = order;
    step.finish(slot, ReservationStatus::Paid);
    step.emit_order(order);
}
