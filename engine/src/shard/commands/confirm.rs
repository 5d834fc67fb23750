//! Turns a reservation into an order after an external payment. The merchant collects such a payment itself,
//! instead of through this server's payment provider.

use super::edit_reservation;
use crate::codec::OmittedIfDefault;
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::shared::order::OrderPayment;
use crate::shard::shared::reserve::insert_reservation;
use crate::shard::shared::{order, reservation_checks};
use crate::state::optional_fields::SaleExtension;
use crate::state::orders::order::Order;
use crate::state::products::stock::StockCounter;
use crate::state::reservation::Reservation;
use crate::types::cart::ReserveExtras;
use crate::types::command::{Confirm, ReservationAttempt, Reserve};
use crate::types::limits::RECORD_RETENTION;
use crate::types::view::ReservationStatus;
use crate::types::{
    CommandSuccess, ConflictingStatus, EditReservation, Feature, InvalidField, PaymentMode, Refusal,
    ReservationId, UnixMillis,
};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &Confirm) -> HandlerResult {
    let slot = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref())?;
    let replacement = ctx.shard.reservations.at(slot).optional.sale().replacement;
    let slot = replacement.and_then(|id| ctx.shard.reservations.find(id)).unwrap_or(slot);
    let stored = ctx.shard.reservations.at(slot);
    let charged = with_charges(ctx.shard, stored, command)?;
    let hold = charged.as_ref().unwrap_or(stored);
    if command.paid.amount != hold.amount {
        return Err(Refusal::Invalid(InvalidField::Amount { expected: hold.amount }));
    }
    if command.paid.currency != hold.currency {
        return Err(Refusal::Invalid(InvalidField::Currency));
    }
    ctx.check_idempotency_key_unused()?;

    if ctx.shard.orders.get(hold.order_slot).is_some_and(|order| is_paid_by(order, command)) {
        return confirmed(ctx.shard, slot);
    }
    if hold.status == ReservationStatus::Expired
        && let Some(id) = command.options.as_ref().and_then(|options| options.replacement)
    {
        let replacement = Reservation { id, status: ReservationStatus::Held, ..hold.clone() };
        return replace_expired(ctx, command, slot, &replacement);
    }
    ctx.check_status(slot, &[ReservationStatus::Held, ReservationStatus::Paying])?;
    order::check_external_payment(ctx.shard, slot)?;
    if has_paid_for_earlier_hold(ctx.shard, hold, command) {
        return Err(Refusal::Conflict(ConflictingStatus::PaymentUsed));
    }
    order::check_required_extra_charges_set(ctx.shard, hold)?;
    order::check_order_id_unused(ctx.shard, command.order)?;

    let product = hold.product_slot;
    let sell_result = ctx.check_hold_invariants(slot).and_then(|()| ctx.sell_held_units(slot));
    ctx.freeze_on_violation(product, sell_result)?;
    if let Some(charged) = charged {
        ctx.shard.change_reservation(slot, |hold| *hold = charged);
    }
    order::create(ctx, slot, command.order, OrderPayment::External(command.payment.clone()));
    confirmed(ctx.shard, slot)
}

fn confirmed(shard: &Shard, slot: StorageSlot) -> HandlerResult {
    Ok((CommandSuccess::Confirmed(shard.reservations.at(slot).id), IdempotencyTarget::Reservation(slot)))
}

fn is_paid_by(order: &Order, command: &Confirm) -> bool {
    order.payment_reference.as_ref() == Some(&command.payment) && order.price() == command.paid
}

/// Returns `hold` with the command's charges, if the command has any.
fn with_charges(
    shard: &Shard,
    hold: &Reservation,
    command: &Confirm,
) -> Result<Option<Reservation>, Refusal> {
    let Some(options) = command.options.as_ref().filter(|options| options.charges.is_some()) else {
        return Ok(None);
    };
    let edit = EditReservation {
        charges: Some(options.charges.clone()),
        included_tax: OmittedIfDefault(options.included_tax),
        ..EditReservation::default()
    };
    edit_reservation::validate(&edit)?;
    edit_reservation::build_edited_hold(shard, hold, &edit).map(Some)
}

/// Orders the units of an expired reservation again, if its buyer could reserve them now. `hold` has the new id,
/// and the prices that the buyer paid.
fn replace_expired(
    ctx: &mut ApplyContext<'_>,
    command: &Confirm,
    expired: StorageSlot,
    hold: &Reservation,
) -> HandlerResult {
    let shard = &*ctx.shard;
    // The placeholder stands for many buyers, so their limits are unknown.
    if shard.buyers.id(hold.buyer_slot).is_erased() {
        return Err(Refusal::ReservationExpired);
    }
    debug_assert!(hold.retained_until().0 >= RECORD_RETENTION.0, "a hold's retention starts when it ends");
    let expired_at = UnixMillis(hold.retained_until().0.saturating_sub(RECORD_RETENTION.0));
    if has_paid_for_earlier_hold(shard, hold, command)
        || has_paid_for_later_hold(shard, hold, expired_at, command)
    {
        return Err(Refusal::Conflict(ConflictingStatus::PaymentUsed));
    }
    order::check_external_payment(shard, expired)?;
    let product = shard.products.at(hold.product_slot);
    if product.terms.payment_mode != PaymentMode::External {
        return Err(product.payment_mode_mismatch(shard.now));
    }
    let hash_key = shard.hash_key.ok_or(Refusal::NotReady)?;
    let request = request_for(shard, hold, command);
    let attempt = ReservationAttempt::from(&request);
    let buyer = reservation_checks::find_buyer(shard, &hash_key, &request, None);
    let product = reservation_checks::find_product(shard, &hash_key, &attempt)?;
    let extension = SaleExtension {
        replaced_hold_expired_at: shard.has(Feature::LatePayments).then_some(expired_at),
        replaced_hold_created_at: shard.has(Feature::SharedPayments).then_some(hold.created_at),
        was_paying: false,
    };

    let slot = ctx.with_repeated_turn(expired, |ctx| {
        reservation_checks::check_reservable(ctx.shard, &attempt, product, buyer)?;
        order::check_required_extra_charges_set(ctx.shard, hold)?;
        order::check_order_id_unused(ctx.shard, command.order)?;
        insert_reservation(ctx, &request, product, buyer, StockCounter::Sold)
    })?;
    ctx.shard.change_reservation(slot, |new| {
        let code = new.optional.sale().code;
        new.optional = hold.optional.clone();
        new.optional.change_sale(|sale| {
            sale.code = code;
            sale.extension = extension;
        });
        new.amount = hold.amount;
        new.currency = hold.currency;
    });
    ctx.shard.change_reservation(expired, |old| {
        old.optional.change_sale(|sale| sale.replacement.0 = Some(hold.id))
    });
    order::create(ctx, slot, command.order, OrderPayment::External(command.payment.clone()));
    confirmed(ctx.shard, slot)
}

/// Iterates over the orders in which the payment has bought one of the hold's products. Other products do not count,
/// because a shop can take one payment for several reservations.
fn orders_from_payment<'s>(
    shard: &'s Shard,
    hold: &Reservation,
    command: &Confirm,
) -> impl Iterator<Item = &'s Order> {
    let lines = shard.held_lines(hold);
    let is_in_hold = move |&(product, _): &(StorageSlot, u32)| lines.iter().any(|line| line.0 == product);
    let orders = shard.orders.of_buyer(hold.buyer_slot).map(|slot| shard.orders.at(slot));
    orders
        .filter(|order| order.payment_reference.as_ref() == Some(&command.payment))
        .filter(move |order| shard.sold_lines(order).iter().any(&is_in_hold))
}

/// Returns whether `hold` was made in place of an expired hold, for which the payment has since got an order.
///
/// A buyer who has that order needs no other hold for it. A later one is a new purchase, even if the shop uses a
/// reference such as `cash` again. Within the order's millisecond the sequence is unknown, so refusing is safer.
fn has_paid_for_earlier_hold(shard: &Shard, hold: &Reservation, command: &Confirm) -> bool {
    let was_replaced_by_hold = |order: &Order| {
        let expired_at = order.optional.sale().extension.replaced_hold_expired_at;
        let is_new_purchase = shard.has(Feature::SharedPayments) && order.created_at < hold.created_at;
        expired_at.is_some_and(|time| time <= hold.created_at) && !is_new_purchase
    };
    shard.orders.may_have_late_order(hold.buyer_slot)
        && !shard.buyers.id(hold.buyer_slot).is_erased()
        && orders_from_payment(shard, hold, command).any(was_replaced_by_hold)
}

/// Returns whether the payment has bought a hold that was made in place of the expired `hold`. Before rules 6, every
/// other order counts as such.
fn has_paid_for_later_hold(
    shard: &Shard,
    hold: &Reservation,
    expired_at: UnixMillis,
    command: &Confirm,
) -> bool {
    orders_from_payment(shard, hold, command)
        .any(|order| !shard.has(Feature::SharedPayments) || expired_at <= reserved_at(shard, order))
}

/// Returns when the hold that the buyer paid for was made. If that is not known, returns the latest possible time.
fn reserved_at(shard: &Shard, order: &Order) -> UnixMillis {
    let late = order.optional.sale().extension;
    let reservation = shard.reservations.find(order.reservation).map(|slot| shard.reservations.at(slot));
    late.replaced_hold_created_at
        .or(late.replaced_hold_expired_at)
        .or(reservation.map(|it| it.created_at))
        .unwrap_or(order.created_at)
}

impl Shard {
    /// Returns whether the reservation has expired, and no late payment has replaced it.
    pub fn awaits_late_payment(&self, id: ReservationId) -> bool {
        let hold = self.reservations.find(id).map(|slot| self.reservations.at(slot));
        hold.is_some_and(|it| {
            it.status == ReservationStatus::Expired && it.optional.sale().replacement.is_none()
        })
    }
}

/// Returns the request with which the buyer would reserve the same again.
fn request_for(shard: &Shard, hold: &Reservation, command: &Confirm) -> Reserve {
    let more_lines =
        Vec::from_iter(hold.optional.more_lines().iter().map(|line| (line.product.clone(), line.quantity)));
    let extras = ReserveExtras {
        more_lines: Some(more_lines).filter(|lines| !lines.is_empty()),
        code: hold.optional.sale().code.map(|code| code.hash),
        ..ReserveExtras::default()
    };
    Reserve {
        reservation: hold.id,
        order: command.order,
        product: shard.products.at(hold.product_slot).id.clone(),
        buyer: shard.buyers.id(hold.buyer_slot).clone(),
        quantity: hold.quantity,
        metadata: OmittedIfDefault(hold.optional.metadata()),
        reference: hold.optional.reference().cloned(),
        extras: OmittedIfDefault(Some(Box::new(extras))),
        order_immediately: false,
    }
}
