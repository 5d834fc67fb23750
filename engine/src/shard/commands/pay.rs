//! Starts a payment for a reservation through the payment provider. Retrying a payment cannot keep the units
//! reserved for longer, because their release deadline is fixed when the reservation is created.

use super::cancel;
use crate::codec::OmittedIfDefault;
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::shared::{order, reservation_checks};
use crate::state::orders::saga::{AttemptSettings, PaymentAttempt};
use crate::state::reservation::Reservation;
use crate::types::command::Pay;
use crate::types::saga::{IntentOptions, IntentOptionsExtension, PaymentParams};
use crate::types::view::ReservationStatus;
use crate::types::{CommandSuccess, ConflictingStatus, Feature, OrderId, PaymentMode, ProductName, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &Pay) -> HandlerResult {
    let slot = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref())?;
    let reservation = ctx.shard.reservations.at(slot);
    let product_slot = reservation.product_slot;
    ctx.check_buyer_idempotency_key_limit(Some(reservation.buyer_slot))?;
    ctx.check_idempotency_key_unused()?;
    if let Some(expected) = command.params.options.expected_amount {
        reservation_checks::check_expected_amount(expected, reservation.amount)?;
    }
    ctx.check_status(slot, &[ReservationStatus::Held])?;
    let product_record = ctx.shard.products.at(product_slot);
    if product_record.terms.payment_mode != PaymentMode::Provider {
        return Err(product_record.payment_mode_mismatch(ctx.now()));
    }
    if ctx.shard.sagas.find(command.reservation).is_some_and(|saga| !saga.has_attempts_left()) {
        return Err(Refusal::Conflict(ConflictingStatus::PaymentAttemptsExhausted));
    }
    order::check_required_extra_charges_set(ctx.shard, reservation)?;
    reservation_checks::check_total_min(product_record, reservation.price())?;
    order::check_order_id_unused(ctx.shard, command.order)?;
    if ctx.shard.lacks_units_to_pay(reservation) {
        return cancel::instead_of_payment(ctx, slot);
    }

    ctx.freeze_on_violation(product_slot, ctx.check_hold_invariants(slot))?;
    Ok(start_payment_attempt(ctx, slot, command.order, &command.params))
}

/// Starts a payment attempt for a held reservation. `slot` is the reservation's index in the shard's storage.
pub(super) fn start_payment_attempt(
    ctx: &mut ApplyContext<'_>,
    slot: StorageSlot,
    order: OrderId,
    params: &PaymentParams,
) -> (CommandSuccess, IdempotencyTarget) {
    let hold = ctx.shard.reservations.at(slot);
    let reservation_id = hold.id;

    let terms = ctx.shard.has(Feature::PaymentOptions).then(|| {
        let more_lines = if ctx.shard.has(Feature::PaymentLines) { hold.optional.more_lines() } else { &[] };
        let intent_options = IntentOptions {
            payment: params.options.0.clone(),
            more_lines: OmittedIfDefault(
                more_lines.iter().map(|line| (line.product.clone(), line.quantity)).collect(),
            ),
            reference: hold.optional.reference().cloned(),
            item: OmittedIfDefault(
                ctx.shard.has(Feature::PaymentItems).then(|| (hold.quantity, item_name(ctx.shard, hold))),
            ),
            extension: IntentOptionsExtension {
                shop: ctx.shard.shop_id().filter(|_| ctx.shard.has(Feature::ShopIds)),
            },
            has_return_url: params.return_url.is_some(),
        };
        AttemptSettings {
            amount: Some(hold.amount),
            authorization_window: None,
            intent_options: Some(Box::new(intent_options)),
        }
    });

    let attempt = ctx
        .shard
        .add_payment_attempt(slot, PaymentAttempt::new(order, params, terms.unwrap_or_default(), ctx.now()));
    ctx.set_hold_status(slot, ReservationStatus::Paying);
    ctx.result_for_hold_retries(slot, CommandSuccess::PaymentStarted { reservation: reservation_id, attempt })
}

/// Returns the name of the first product, followed by the other lines for as long as they fit.
fn item_name(shard: &Shard, hold: &Reservation) -> ProductName {
    let name_of = |slot| &shard.products.at(slot).terms.name;
    let mut name = name_of(hold.product_slot).clone();
    for &(slot, quantity) in &shard.held_lines(hold)[1..] {
        match ProductName::new(&format!("{name}, {quantity} × {}", name_of(slot))) {
            Ok(longer) => name = longer,
            Err(_) => return ProductName::new(&format!("{name}, …")).unwrap_or(name),
        }
    }
    name
}
