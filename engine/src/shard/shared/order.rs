//! Creates orders from reservations, and checks whether a reservation may be paid.

use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::state::orders::order::{Order, ProviderPayment};
use crate::state::reservation::Reservation;
use crate::types::marks::Clearance;
use crate::types::sale::{AddressProblem, CardHash};
use crate::types::view::{OrderStatus, ReservationStatus};
use crate::types::{ConflictingStatus, Feature, OrderId, PaymentMode, PaymentReference, Refusal};

pub(in crate::shard) fn check_order_id_unused(shard: &Shard, id: OrderId) -> Result<(), Refusal> {
    match shard.orders.find(id) {
        Some(slot) => Err(Refusal::Conflict(ConflictingStatus::Order(shard.orders.at(slot).status))),
        None => Ok(()),
    }
}

/// Checks that the merchant may collect this reservation's payment itself, instead of through the payment
/// provider. Refuses if a provider payment was already attempted. Also refuses if the reservation is `Held`
/// and its product must be paid through the provider.
pub(in crate::shard) fn check_external_payment(shard: &Shard, slot: StorageSlot) -> Result<(), Refusal> {
    let reservation = shard.reservations.at(slot);
    let product = shard.products.at(reservation.product_slot);
    if shard.sagas.find(reservation.id).is_some() {
        return Err(Refusal::Conflict(ConflictingStatus::Reservation(reservation.status)));
    }
    let is_held = reservation.status == ReservationStatus::Held;
    if is_held && product.terms.payment_mode == PaymentMode::Provider {
        return Err(product.payment_mode_mismatch(shard.now));
    }
    Ok(())
}

/// Refuses to start a payment if the product or its group's rates require charges, and the reservation has
/// none. The merchant's own charges replace the rates, but not the list of countries served.
pub(in crate::shard) fn check_required_extra_charges_set(
    shard: &Shard,
    hold: &Reservation,
) -> Result<(), Refusal> {
    if hold.status != ReservationStatus::Held || hold.optional.has_computed_charges() {
        return Ok(());
    }
    let has_charges = hold.optional.charges().is_some();
    // A hold from before the rates were set needs an edit, so that the buyer sees its new total.
    if shard.quote(hold.product_slot, 0, &hold.optional.metadata()).transpose()?.is_some() && !has_charges {
        return Err(AddressProblem::Missing.into());
    }
    if !has_charges
        && shard.held_lines(hold).iter().any(|&(slot, _)| shard.products.at(slot).details.require_charges)
    {
        return Err(Refusal::Conflict(ConflictingStatus::ChargesRequired));
    }
    Ok(())
}

pub(in crate::shard) enum OrderPayment {
    Free,
    /// The merchant collected the payment itself.
    External(PaymentReference),
    /// The payment provider collects the payment, from this card if it counts against a limit.
    Provider(Box<ProviderPayment>, Option<CardHash>),
}

/// Creates the order for a `Held` or `Paying` reservation and marks the reservation `Paid`. The caller must
/// already have moved the reserved units to the product's `sold` count.
pub(in crate::shard) fn create(
    ctx: &mut ApplyContext<'_>,
    slot: StorageSlot,
    id: OrderId,
    payment: OrderPayment,
) {
    let reservation = ctx.shard.reservations.at(slot);
    let mut optional = reservation.optional.for_order();
    if !optional.more_lines().is_empty() {
        let products = &ctx.shard.products;
        let sku_of = |id: &str| products.at(products.slot_of(id)?).details.sku.clone();
        optional.change_details(|details| {
            for it in details.more_lines.0.iter_mut() {
                it.sku = sku_of(&it.product);
            }
        });
    }

    if let Some(set) = optional.sale().code.and_then(|code| ctx.shard.codes.set(code.set))
        && ctx.shard.has(Feature::OrderCodeSets)
    {
        optional.change_history(|history| history.code_set.0 = Some(set.name.clone()));
    }

    let (payment_reference, provider_payment) = match payment {
        OrderPayment::Free => (None, None),
        OrderPayment::External(payment_reference) => (Some(payment_reference), None),
        OrderPayment::Provider(payment, card) => {
            if card.is_some() {
                optional.change_sale(|sale| sale.card = card);
            }
            (None, Some(payment))
        }
    };

    let mut order = Order {
        id,
        reservation: reservation.id,
        sku: ctx.shard.products.at(reservation.product_slot).details.sku.clone(),
        optional,
        payment_reference,
        created_at: ctx.now(),
        amount: reservation.amount,
        refunded_amount: 0,
        returned_units: 0,
        product: reservation.product_slot,
        buyer: reservation.buyer_slot,
        quantity: reservation.quantity,
        currency: reservation.currency,
        status: OrderStatus::Confirmed,
        restocked: false,
        provider_payment,
    };
    if ctx.shard.has(Feature::Clearances)
        && order.provider_payment.is_some()
        && !order.is_free_to_ship()
        && let Some(payment) = &mut order.provider_payment
    {
        payment.marks.shipping_mut().clearance = Clearance::Awaited;
    }

    let order = ctx.shard.add_order(order);
    ctx.shard.count_order(order);
    ctx.shard.reservations.at_mut(slot).order_slot = order;
    ctx.end_hold(slot, ReservationStatus::Paid);
    ctx.emit_order_event(order);
}
