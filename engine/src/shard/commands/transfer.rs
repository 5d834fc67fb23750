//! Transfers units between lanes: send at the source, receive at the destination, settle at the source.
//!
//! The transfer number makes each step idempotent, so any node that finds a pending transfer can resume it.

use super::operation;
use crate::shard::step::{About, Effect, Step};
use crate::state::{Slot, stock};
use crate::vocabulary::lane::{Neighbour, Transfer};
use crate::vocabulary::limits::STOCK_MAX;
use crate::vocabulary::outcome::Done;
use crate::vocabulary::product::Stock;
use crate::vocabulary::refusal::{Field, Refusal, Status};

const DONE: Effect = Ok((Done::Internal, About::Operation));

/// Removes the units from the source lane. From now on they count as available at the destination.
pub(super) fn send(step: &mut Step<'_>, transfer: &Transfer) -> Effect {
    let (slot, to) = find(step, transfer, transfer.from, transfer.to)?;
    if transfer.number <= to.sent {
        return if is_another(transfer, &to) { other(to.sent) } else { DONE };
    }
    step.not_frozen(slot)?;
    let books = step.shard.products.at(slot).stock;
    if books.available < transfer.units {
        return Err(Refusal::SoldOut { available: books.available, may_return: books.held > 0 });
    }
    if to.on_the_way > 0 || transfer.number - to.sent > 1 {
        return other(to.sent);
    }
    let (available, total) = (books.available - transfer.units, books.total.saturating_sub(transfer.units));
    change(step, slot, Stock { available, total, ..books }, transfer.to, |to| {
        (to.sent, to.on_the_way) = (transfer.number, transfer.units);
    })
}

/// Adds the units to the destination lane.
pub(super) fn receive(step: &mut Step<'_>, transfer: &Transfer) -> Effect {
    let (slot, from) = find(step, transfer, transfer.to, transfer.from)?;
    if transfer.number <= from.received {
        return DONE;
    }
    step.not_frozen(slot)?;
    if transfer.number - from.received > 1 {
        return other(from.received);
    }
    let books = step.shard.products.at(slot).stock;
    // A product's whole stock fits in one lane. This only fails for a transfer that was never sent, or after
    // an adjustment pushed the product over the limit.
    if transfer.units > STOCK_MAX.saturating_sub(books.total) {
        return Err(Refusal::Invalid(Field::Delta));
    }
    let [available, total] = [books.available, books.total].map(|units| units.saturating_add(transfer.units));
    change(step, slot, Stock { available, total, ..books }, transfer.from, |from| {
        from.received = transfer.number;
    })
}

/// Clears the source lane's in-transit units after they have arrived.
pub(super) fn settle(step: &mut Step<'_>, transfer: &Transfer) -> Effect {
    let (slot, to) = find(step, transfer, transfer.from, transfer.to)?;
    if transfer.number > to.sent || is_another(transfer, &to) {
        return other(to.sent);
    }
    if transfer.number == to.sent && to.on_the_way > 0 {
        let books = step.shard.products.at(slot).stock;
        return change(step, slot, books, transfer.to, |to| to.on_the_way = 0);
    }
    DONE
}

/// Returns whether a pending transfer has the same number but different units, because a concurrent
/// rebalancer chose another amount. Continuing with the wrong amount would create or lose units. Settled
/// transfers need no check: they cannot be received again.
fn is_another(transfer: &Transfer, to: &Neighbour) -> bool {
    transfer.number == to.sent && to.on_the_way > 0 && transfer.units != to.on_the_way
}

/// Validates a transfer. Returns the product's slot and lane `local`'s transfer state with `peer`.
fn find(step: &Step<'_>, transfer: &Transfer, here: u16, there: u16) -> Result<(Slot, Neighbour), Refusal> {
    step.key_fits_operators()?;
    if !(1..=STOCK_MAX).contains(&transfer.units) {
        return Err(Refusal::Invalid(Field::Delta));
    }
    let slot = operation::find(step, &transfer.product)?;
    let product = step.shard.products.at(slot);
    let lane = product.lane.as_ref().filter(|lane| lane.index == here);
    let neighbour = lane.and_then(|lane| lane.neighbour(there)).ok_or(Refusal::Invalid(Field::Lanes))?;
    step.key_is_free()?;
    Ok((slot, *neighbour))
}

/// Writes the new stock and updates the transfer state for lane `peer`.
fn change(
    step: &mut Step<'_>,
    slot: Slot,
    books: Stock,
    other: u16,
    note: impl FnOnce(&mut Neighbour),
) -> Effect {
    let sound = stock::check(&step.shard.products.at(slot).stock).and(stock::check(&books));
    step.or_freeze(slot, sound)?;
    let product = step.shard.products.change(slot);
    product.keep(books);
    if let Some(known) = product.lane.as_mut().and_then(|lane| lane.neighbour_mut(other)) {
        note(known);
    }
    DONE
}

fn other(newest: u64) -> Effect {
    Err(Refusal::Conflict(Status::OtherTransfer { newest }))
}
