//! Changes the quantity, lines, metadata, deadline or charges of a hold. The unit prices stay, and a refused edit
//! leaves the hold as it was. Unless the shop has set charges, a change of the units or of their destination applies
//! the group's rates again.

use super::cart_edit;
use crate::codec::OmittedIfDefault;
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult};
use crate::shard::shared::reservation_checks;
use crate::state::InvariantViolation;
use crate::state::access::access_codes::CodeUse;
use crate::state::optional_fields::{OptionalFields, OriginalHold, PurchaseDetails, SaleRecord};
use crate::state::products::stock::StockCounter;
use crate::state::reservation::Reservation;
use crate::types::cart::Line;
use crate::types::limits::{BUYER_EDITS_MAX, CART_LINES_MAX, EXTRA_CHARGES_MAX, QUANTITY_MAX};
use crate::types::sale::{AddressProblem, COUNTRY_KEY, DELIVERY_KEY, Quote, Tax, TaxSource};
use crate::types::view::ReservationStatus;
use crate::types::{
    ConflictingStatus, EditReservation, ExtraChargeKind, ExtraChargeLine, Feature, InvalidField, Metadata,
    PaymentMode, Refusal, UnixMillis,
};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &EditReservation) -> HandlerResult {
    let lookup_result = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref());
    ctx.check_buyer_idempotency_key_limit(
        lookup_result.as_ref().ok().map(|&slot| ctx.shard.reservations.at(slot).buyer_slot),
    )?;
    validate(command)?;

    let hold_slot = lookup_result?;
    let hold = ctx.shard.reservations.at(hold_slot);
    let product = hold.product_slot;
    let buyer = hold.buyer_slot;

    let is_contact_only = command.is_contact_details && !command.changes_units();
    let can_edit = |&(slot, _): &(StorageSlot, u32)| ctx.shard.products.at(slot).details.buyer_can_edit;
    let is_shop_only_edit = command.expires_at.is_some()
        || command.charges.is_some()
        || !(is_contact_only || ctx.shard.held_lines(hold).iter().all(can_edit));
    if command.is_from_buyer && is_shop_only_edit {
        return Err(Refusal::EditForbidden);
    }

    ctx.check_idempotency_key_unused()?;
    ctx.check_status(hold_slot, &[ReservationStatus::Held])?;
    // Once the shop has set charges, the buyer cannot edit the hold, because the charges were computed from
    // its current quantity and address.
    if command.is_from_buyer && shop_charges(hold).is_some() {
        return Err(Refusal::Conflict(ConflictingStatus::ChargesSet));
    }
    if command.is_from_buyer && hold.optional.buyer_edit_count() >= BUYER_EDITS_MAX {
        return Err(Refusal::Conflict(ConflictingStatus::BuyerEditsExhausted));
    }
    if command.quantity.is_some() && !hold.optional.more_lines().is_empty() {
        return Err(Refusal::Conflict(ConflictingStatus::LinesFixed));
    }

    let edited = build_edited_hold(ctx.shard, hold, command)?;
    if ctx.shard.has(Feature::ExactEdits) {
        check_amounts_still_apply(ctx.shard, hold, command, &edited)?;
    }
    if command.quantity > Some(hold.quantity) {
        ctx.shard.check_may_add_units(product, ctx.shard.buyers.id(buyer), hold.optional.sale().code)?;
        reservation_checks::check_can_take_units(
            ctx.shard,
            product,
            Some(buyer),
            edited.quantity - hold.quantity,
        )?;
    }

    if has_changes(hold, &edited) {
        let move_result = ctx.check_hold_invariants(hold_slot).and_then(|()| {
            if command.extension.lines.is_empty() {
                move_units_for_quantity(ctx, hold_slot, edited.quantity)
            } else {
                cart_edit::release(ctx, hold_slot, &edited)
            }
        });
        ctx.freeze_on_violation(product, move_result)?;
        store_edited_hold(ctx.shard, hold_slot, edited);
        ctx.emit_reservation_event(hold_slot);
    }

    Ok(ctx.full_view_result(hold_slot))
}

/// Runs the checks that do not depend on the state.
pub(super) fn validate(command: &EditReservation) -> Result<(), Refusal> {
    if command.quantity.is_some_and(|quantity| !(1..=QUANTITY_MAX).contains(&quantity)) {
        return Err(Refusal::Invalid(InvalidField::Quantity));
    }
    let line_count = command.extension.lines.len();
    if line_count > CART_LINES_MAX || (line_count > 0 && command.quantity.is_some()) {
        return Err(Refusal::Invalid(InvalidField::Lines));
    }
    match &command.charges {
        Some(Some(charges))
            if charges.len() > EXTRA_CHARGES_MAX || !charges.iter().all(ExtraChargeLine::is_valid) =>
        {
            Err(Refusal::Invalid(InvalidField::Charges))
        }
        _ => Ok(()),
    }
}

/// Returns `hold` with the command's changes.
pub(super) fn build_edited_hold(
    shard: &Shard,
    hold: &Reservation,
    command: &EditReservation,
) -> Result<Reservation, Refusal> {
    let EditedUnits { product_slot, quantity, more_lines, subtotal, code, original } =
        edit_units(shard, hold, command)?;

    let old_metadata = hold.optional.metadata();
    let metadata =
        command.metadata.as_ref().map_or(Ok(old_metadata.clone()), |patch| patch.apply(&old_metadata));
    let new_metadata = metadata.as_ref().unwrap_or(&old_metadata);
    let keeps_charges = shard.has(Feature::ExactEdits)
        && command.charges.is_none()
        && hold.optional.charges().is_some()
        && (product_slot, quantity, &*more_lines)
            == (hold.product_slot, hold.quantity, hold.optional.more_lines())
        && destination(&old_metadata) == destination(new_metadata);
    let Total { amount, charges, tax } = if keeps_charges {
        Total {
            amount: hold.amount,
            charges: hold.optional.charges().map(<[_]>::to_vec),
            tax: hold.optional.sale().tax,
        }
    } else {
        compute_total(shard, hold, command, subtotal, new_metadata)?
    };
    if tax.is_some_and(|tax| tax.included_amount > amount) {
        return Err(Refusal::Invalid(InvalidField::IncludedTax { total: amount }));
    }

    let hold_ms = command
        .expires_at
        .map_or(Ok(hold.hold_ms), |expires_at| hold_duration_ms(shard, hold, expires_at))?;
    let metadata = metadata.map_err(|_| Refusal::Invalid(InvalidField::Metadata))?;

    let details = PurchaseDetails {
        sale: OmittedIfDefault(SaleRecord { tax, code, ..hold.optional.sale() }),
        charges,
        more_lines: OmittedIfDefault(more_lines),
        original: Some(original),
        history: OmittedIfDefault(None),
        buyer_edit_count: hold.optional.buyer_edit_count() + u8::from(command.is_from_buyer),
    };
    let optional = OptionalFields::new(hold.optional.reference().cloned(), metadata, details);
    Ok(Reservation { product_slot, quantity, amount, hold_ms, optional, ..*hold })
}

struct Total {
    amount: u64,
    charges: Option<Vec<ExtraChargeLine>>,
    tax: Option<Tax>,
}

fn compute_total(
    shard: &Shard,
    hold: &Reservation,
    command: &EditReservation,
    subtotal: u64,
    metadata: &Metadata,
) -> Result<Total, Refusal> {
    let quote = match shard.quote(hold.product_slot, subtotal, metadata) {
        Some(Err(AddressProblem::Missing)) => None,
        // The buyer has paid by now, so a change of the countries served must not lose the order.
        Some(Err(_)) if hold.status != ReservationStatus::Held => None,
        quote => quote.transpose()?,
    };

    let quoted_tax = quote.as_ref().map(|quote| quote.tax);
    let (charges, tax) = match (command.charges.as_ref().map_or(shop_charges(hold), Option::as_deref), quote)
    {
        (None, Some(Quote { charges, tax })) => (Some(charges), Some(tax)),
        (charges, _) => (charges.map(<[_]>::to_vec), None),
    };

    let amount = total_amount(shard, hold, command, subtotal, charges.as_deref())?;
    let tax = match (tax, &charges) {
        (None, Some(charges)) => {
            included_tax(shard, hold, command, charges, quoted_tax.map(|tax| tax.included_in(amount)))
        }
        _ => tax,
    };
    Ok(Total { amount, charges, tax })
}

/// Returns the values that select the rates.
fn destination(metadata: &Metadata) -> [String; 2] {
    [COUNTRY_KEY, DELIVERY_KEY].map(|key| metadata.get(key).unwrap_or_default().trim().to_ascii_lowercase())
}

/// Refuses an edit that would keep an amount which was meant for other units, another place or another time.
fn check_amounts_still_apply(
    shard: &Shard,
    hold: &Reservation,
    command: &EditReservation,
    edited: &Reservation,
) -> Result<(), Refusal> {
    let has_shop_amounts = shop_charges(hold).is_some_and(|charges| !charges.is_empty())
        || hold.optional.sale().tax.is_some_and(|tax| *tax.source == TaxSource::Stated);
    // A shop may send the address after the charges that it has computed for it.
    let [old, new] = [hold, edited].map(|it| destination(&it.optional.metadata()));
    let is_redirected = old != new && old.iter().any(|value| !value.is_empty());
    let has_other_units = shard.held_lines(hold) != shard.held_lines(edited);
    if has_shop_amounts && command.charges.is_none() && (has_other_units || is_redirected) {
        return Err(Refusal::Conflict(ConflictingStatus::ChargesOutdated));
    }

    let price = shard.products.at(hold.product_slot).terms.price;
    let has_risen = || {
        price.currency != hold.currency || price.amount > cart_edit::priced_lines(shard, hold)[0].unit_amount
    };
    if command.quantity > Some(hold.quantity) && has_risen() {
        return Err(Refusal::Conflict(ConflictingStatus::PriceRaised));
    }
    Ok(())
}

/// What a hold has after an edit, apart from its charges, metadata and deadline.
struct EditedUnits {
    product_slot: StorageSlot,
    quantity: u32,
    more_lines: Vec<Line>,
    subtotal: u64,
    code: Option<CodeUse>,
    original: OriginalHold,
}

fn edit_units(shard: &Shard, hold: &Reservation, command: &EditReservation) -> Result<EditedUnits, Refusal> {
    let mut original = hold.to_original();
    let more_lines = hold.optional.more_lines().to_vec();

    if command.extension.lines.is_empty() {
        let quantity = command.quantity.unwrap_or(hold.quantity);
        let subtotal = if original.extension.cart.is_some() {
            // The original amount includes lines that are gone.
            let mut lines = cart_edit::priced_lines(shard, hold);
            lines[0].quantity = quantity;
            Line::total(&lines)
        } else if more_lines.is_empty() {
            (original.amount / u64::from(original.quantity.max(1))).saturating_mul(u64::from(quantity))
        } else {
            original.amount
        };
        let code = hold.optional.sale().code;
        return Ok(EditedUnits {
            product_slot: hold.product_slot,
            quantity,
            more_lines,
            subtotal,
            code,
            original,
        });
    }

    if original.extension.cart.is_none() && !more_lines.is_empty() {
        let first = shard.products.at(hold.product_slot).id.clone();
        original.extension.cart = Some(Box::new((first, more_lines)));
    }
    let (product_slot, lines) = cart_edit::keep_lines(shard, hold, &command.extension.lines)?;
    Ok(EditedUnits {
        product_slot,
        quantity: lines[0].quantity,
        more_lines: lines[1..].to_vec(),
        subtotal: Line::total(&lines),
        code: cart_edit::needed_code(shard, hold, &lines),
        original,
    })
}

/// Returns the tax within a total that has the shop's `charges`. `at_rate` applies if the group's prices include
/// tax, unless the shop has stated or charged the tax itself.
fn included_tax(
    shard: &Shard,
    hold: &Reservation,
    command: &EditReservation,
    charges: &[ExtraChargeLine],
    at_rate: Option<Tax>,
) -> Option<Tax> {
    let stated = match command.charges {
        Some(_) => command.included_tax.map(Tax::stated),
        None => hold.optional.sale().tax.filter(|tax| *tax.source == TaxSource::Stated),
    };
    let rates = shard.rates_of(hold.product_slot);
    let applies = shard.has(Feature::IncludedTax)
        && rates.is_some_and(|rates| rates.is_tax_included)
        && charges.iter().all(|charge| charge.kind != ExtraChargeKind::Tax);
    stated.or(at_rate.filter(|tax| applies && tax.rate > 0))
}

/// Returns the hold's charges, unless the group's rates determined them.
fn shop_charges(hold: &Reservation) -> Option<&[ExtraChargeLine]> {
    hold.optional.charges().filter(|_| !hold.optional.has_computed_charges())
}

/// Returns `subtotal` plus `charges`.
fn total_amount(
    shard: &Shard,
    hold: &Reservation,
    command: &EditReservation,
    subtotal: u64,
    charges: Option<&[ExtraChargeLine]>,
) -> Result<u64, Refusal> {
    let total = i64::try_from(subtotal).unwrap_or(i64::MAX).saturating_add(ExtraChargeLine::sum(charges));
    let is_paid_by_provider =
        shard.products.at(hold.product_slot).terms.payment_mode == PaymentMode::Provider;
    let amount_limits = command.provider_limits.filter(|_| is_paid_by_provider);
    u64::try_from(total)
        .ok()
        .filter(|&total| total == hold.amount || amount_limits.is_none_or(|limits| limits.allows(total)))
        .ok_or(Refusal::Invalid(InvalidField::TotalAmount { total, limits: amount_limits }))
}

/// Returns the duration of a hold that ends at `expires_at`.
fn hold_duration_ms(shard: &Shard, hold: &Reservation, expires_at: UnixMillis) -> Result<u32, Refusal> {
    let latest_expiry =
        hold.created_at.after(shard.products.at(hold.product_slot).terms.payment_mode.hold_duration_max());
    let duration = u32::try_from(expires_at.since(hold.created_at).0).ok();
    duration
        .filter(|_| shard.now < expires_at && expires_at <= latest_expiry)
        .ok_or(Refusal::Invalid(InvalidField::ExpiresAt { latest: latest_expiry }))
}

fn has_changes(hold: &Reservation, edited: &Reservation) -> bool {
    (hold.quantity, hold.hold_ms) != (edited.quantity, edited.hold_ms)
        || hold.optional.more_lines() != edited.optional.more_lines()
        || hold.optional.charges() != edited.optional.charges()
        || hold.optional.sale() != edited.optional.sale()
        || hold.optional.metadata() != edited.optional.metadata()
}

/// Changes the number of held units to `quantity`. Updates the product's stock and the units that count
/// against the buyer's purchase limits.
fn move_units_for_quantity(
    ctx: &mut ApplyContext<'_>,
    hold_slot: StorageSlot,
    quantity: u32,
) -> Result<(), InvariantViolation> {
    let Reservation { product_slot, buyer_slot, quantity: held, .. } = *ctx.shard.reservations.at(hold_slot);
    let difference = [(product_slot, quantity.abs_diff(held))];
    if quantity > held {
        ctx.move_units(&difference, StockCounter::Available, StockCounter::Held)?;
        ctx.shard.add_buyer_units(buyer_slot, &difference);
    } else if quantity < held {
        ctx.move_units(&difference, StockCounter::Held, StockCounter::Available)?;
        ctx.shard.remove_buyer_units(buyer_slot, &difference);
    }
    Ok(())
}

/// Stores the edited hold and reschedules its expiry timer.
fn store_edited_hold(shard: &mut Shard, hold_slot: StorageSlot, edited: Reservation) {
    let hold = shard.reservations.at(hold_slot);
    let old_amount = hold.amount;
    let old_deadline = hold.expires_at();
    // A payment attempt from state machine version 1 stores no amount and uses the hold's amount instead.
    // Such an attempt may still be being cancelled, so copy the old amount into it before the edit takes
    // effect.
    shard.change_saga(hold_slot, |saga| {
        for payment in &mut saga.attempts {
            payment.settings.0.amount.get_or_insert(old_amount);
        }
    });
    shard.disarm_timer(old_deadline, hold_slot);
    shard.arm_timer(edited.expires_at(), hold_slot);
    shard.change_reservation(hold_slot, |hold| *hold = edited);
}
