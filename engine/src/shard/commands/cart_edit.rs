//! The part of an edit that lowers or removes the lines of a hold.

use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::shard::lines::Lines;
use crate::state::InvariantViolation;
use crate::state::access::access_codes::CodeUse;
use crate::state::products::stock::StockCounter;
use crate::state::reservation::Reservation;
use crate::types::cart::Line;
use crate::types::view::ReservationStatus;
use crate::types::{InvalidField, ProductId, Refusal};

/// Returns all lines of `hold`, at the prices at which they were reserved.
pub(super) fn priced_lines(shard: &Shard, hold: &Reservation) -> Vec<Line> {
    let product = shard.products.at(hold.product_slot).id.clone();
    let first = Line { product, sku: None, quantity: hold.quantity, unit_amount: 0, returned_units: 0 };
    Line::all(first, hold.optional.more_lines(), hold.amount, hold.optional.charges())
}

/// Returns the lines of `hold` with only the units in `kept`, and the product of the first.
pub(super) fn keep_lines(
    shard: &Shard,
    hold: &Reservation,
    kept: &[(ProductId, u32)],
) -> Result<(StorageSlot, Vec<Line>), Refusal> {
    let mut lines = priced_lines(shard, hold);
    for (index, (product, units)) in (0..=u8::MAX).zip(kept) {
        // A product without a line can keep no units, so that an edit can be repeated.
        let held = lines.iter().find(|line| line.product == *product).map_or(0, |line| line.quantity);
        let is_repeated = kept[..index.into()].iter().any(|(earlier, _)| earlier == product);
        if *units > held || is_repeated {
            return Err(Refusal::Invalid(InvalidField::KeptLine { index, held }));
        }
    }

    for line in &mut lines {
        line.quantity =
            kept.iter().find(|(product, _)| *product == line.product).map_or(0, |&(_, units)| units);
    }
    lines.retain(|line| line.quantity > 0);

    // A reservation is paid as its first product is. A free line with another mode must not take that place.
    let mode_of = |slot| shard.products.at(slot).terms.payment_mode;
    let slots = lines.iter().filter_map(|line| shard.products.slot_of(&line.product));
    let paying = slots.enumerate().find(|&(_, slot)| mode_of(slot) == mode_of(hold.product_slot));
    let (index, first) = paying.ok_or(Refusal::Invalid(InvalidField::NoPaidLine))?;
    lines[..=index].rotate_right(1);
    Ok((first, lines))
}

/// Returns the hold's use of a code, unless it was needed only for hidden products that are not among `lines`. The
/// hold could otherwise grow later as if the code had let its buyer past the queue.
pub(super) fn needed_code(shard: &Shard, hold: &Reservation, lines: &[Line]) -> Option<CodeUse> {
    let code = hold.optional.sale().code?;
    let is_hidden = |line: &Line| {
        shard
            .products
            .slot_of(&line.product)
            .is_some_and(|slot| *shard.products.at(slot).details.requires_code)
    };
    let is_for_all =
        shard.codes.set(code.set).is_some_and(|set| set.terms.skips_queue || set.terms.extension.is_trial);
    (is_for_all || lines.iter().any(is_hidden)).then_some(code)
}

/// Frees the units and the code that the hold has and `edited` has not. The caller then stores `edited`.
pub(super) fn release(
    ctx: &mut ApplyContext<'_>,
    slot: StorageSlot,
    edited: &Reservation,
) -> Result<(), InvariantViolation> {
    let hold = ctx.shard.reservations.at(slot).clone();
    let kept = ctx.shard.held_lines(edited);
    let mut freed: Lines = ctx.shard.held_lines(&hold);
    for (product, units) in &mut freed {
        let kept_units = kept.iter().find(|line| line.0 == *product).map_or(0, |line| line.1);
        *units = units.checked_sub(kept_units).ok_or(InvariantViolation)?;
    }
    freed.retain(|line| line.1 > 0);
    ctx.move_units(&freed, StockCounter::Held, StockCounter::Available)?;

    // The buyer's entry for a product is dropped with its last units only if it lists no hold, so this comes first.
    if edited.product_slot != hold.product_slot {
        list_under(ctx.shard, slot, edited.product_slot);
    }
    ctx.shard.remove_buyer_units(hold.buyer_slot, &freed);
    if edited.optional.sale().code.is_none() {
        ctx.shard.return_code_use(hold.optional.sale().code);
    }
    Ok(())
}

/// Moves a hold from the statistics and the buyer's list of its first product to those of `product`.
fn list_under(shard: &mut Shard, slot: StorageSlot, product: StorageSlot) {
    let Reservation { product_slot: old_product, buyer_slot: buyer, .. } = *shard.reservations.at(slot);
    shard.stats.record_reservation_transition(old_product, Some(ReservationStatus::Held), None);
    shard.stats.record_reservation_transition(product, None, Some(ReservationStatus::Held));
    shard.buyers.unlink_live_reservation(buyer, shard.purchase_limit_key(old_product), slot);

    // A refusal shows this list, and a snapshot loads it in order of creation. It must have that order here too.
    let key = shard.purchase_limit_key(product);
    debug_assert!(shard.buyers.units_of_product(buyer, key) > 0, "the hold's units keep the buyer's entry");
    let mut holds = Vec::from_iter(shard.buyers.live_reservations_of_product(buyer, key));
    for &hold in &holds {
        shard.buyers.unlink_live_reservation(buyer, key, hold);
    }
    holds.push(slot);
    holds.sort_unstable_by_key(|&hold| shard.reservations.at(hold).sequence_or_purge_time);
    for hold in holds {
        shard.buyers.link_live_reservation(buyer, key, hold);
    }
}
