//! Adds units to a product, or removes available ones.

use super::operation;
use crate::shard::step::{About, Effect, Step};
use crate::state::stock;
use crate::vocabulary::command::{AdjustStock, ChangeStock, StockChange};
use crate::vocabulary::event::Fact;
use crate::vocabulary::limits::STOCK_MAX;
use crate::vocabulary::outcome::Done;
use crate::vocabulary::product::Stock;
use crate::vocabulary::refusal::{Field, Refusal};
use crate::vocabulary::view::Adjustment;

pub(super) fn run(step: &mut Step<'_>, command: &AdjustStock) -> Effect {
    let AdjustStock { id, product, delta, reason } = command.clone();
    let delta = StockChange::Delta(delta);
    change(step, &ChangeStock { id, product, change: delta, reason, expected_sold: None, if_revision: None })
}

pub(super) fn change(step: &mut Step<'_>, command: &ChangeStock) -> Effect {
    step.key_fits_operators()?;
    if matches!(command.change, StockChange::Delta(delta) if delta == 0 || delta.unsigned_abs() > STOCK_MAX) {
        return Err(Refusal::Invalid(Field::Delta));
    }
    let slot = operation::find(step, &command.product)?;
    let product = step.shard.products.at(slot);
    let (before, closed) = (product.stock, product.archived || product.frozen);
    let delta = delta(command.change, &before)?;
    step.key_is_free()?;
    operation::check_revision(step, slot, command.if_revision)?;
    if command.expected_sold.is_some_and(|sold| sold != before.sold) {
        return Err(Refusal::SoldMismatch { sold: before.sold });
    }
    if closed {
        return operation::conflict(step, slot);
    }
    let available = before.available.checked_add_signed(delta);
    let available = available.ok_or(Refusal::StockCommitted { held: before.held, sold: before.sold })?;
    step.or_freeze(slot, stock::check(&before))?;

    let mut adjustment = Box::new(Adjustment {
        id: command.id,
        product: command.product.clone(),
        delta,
        reason: command.reason.clone(),
        stock: before,
        created_at: step.now(),
    });
    // A periodic sync mostly confirms the current quantity, which is not an event.
    if delta != 0 {
        let product = step.shard.products.change(slot);
        product.keep(Stock { total: before.total.saturating_add_signed(delta), available, ..before });
        adjustment.stock = product.stock;
        step.emit(|_| Fact::Adjustment(adjustment.clone()));
    }
    Ok((Done::Adjusted(adjustment), About::Operation))
}

/// Returns the number of units to add. Refuses a resulting total above [`STOCK_MAX`].
fn delta(change: StockChange, stock: &Stock) -> Result<i64, Refusal> {
    let (delta, field) = match change {
        StockChange::Delta(delta) => (Some(delta), Field::Delta),
        StockChange::Total(total) => (total.checked_signed_diff(stock.total), Field::Total),
        StockChange::OnHand(units) => {
            (units.saturating_add(stock.sold).checked_signed_diff(stock.total), Field::Total)
        }
    };
    delta
        .filter(|&delta| stock.total.saturating_add_signed(delta) <= STOCK_MAX)
        .ok_or(Refusal::Invalid(field))
}
