//! Adds units to a product, or removes available units.
//!
//! A product's stock can be split across shards, and each shard's share is called a lane. The quantities in a
//! command and its result are totals over all lanes. The adjustment itself changes only lane 0, so it can
//! remove only the units that are available there.

use super::product_edit;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::state::stock;
use crate::types::command::{AdjustStock, ChangeStock, StockChange};
use crate::types::limits::STOCK_MAX;
use crate::types::view::Adjustment;
use crate::types::{CommandSuccess, EventPayload, InvalidField, Refusal, Stock};

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &AdjustStock) -> HandlerResult {
    let AdjustStock { id, product, delta, reason } = command.clone();
    let stock_change = StockChange::Delta(delta);
    change_stock(
        ctx,
        &ChangeStock { id, product, change: stock_change, reason, expected_sold: None, if_revision: None },
    )
}

pub(super) fn change_stock(ctx: &mut ApplyContext<'_>, command: &ChangeStock) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    if matches!(command.change, StockChange::Delta(delta) if delta == 0 || delta.unsigned_abs() > STOCK_MAX) {
        return Err(Refusal::Invalid(InvalidField::Delta));
    }
    let slot = product_edit::find_editable(ctx, &command.product)?;
    let product = ctx.shard.products.at(slot);
    let stock_before = product.stock;
    let is_read_only = product.archived || product.frozen;
    let all_lanes_stock = product.view_across_lanes(ctx.now()).stock;
    let delta = resolve_delta(command.change, &all_lanes_stock)?;
    ctx.check_idempotency_key_unused()?;
    product_edit::check_revision(ctx, slot, command.if_revision)?;
    if command.expected_sold.is_some_and(|sold| sold != all_lanes_stock.sold) {
        return Err(Refusal::SoldMismatch { sold: all_lanes_stock.sold });
    }
    if is_read_only {
        return product_edit::refuse_with_status_conflict(ctx, slot);
    }
    if delta != 0 {
        ctx.shard.check_no_draw_in_progress(slot)?;
    }
    let available = stock_before.available.checked_add_signed(delta);
    let available = available
        .ok_or(Refusal::StockCommitted { held: all_lanes_stock.held, sold: all_lanes_stock.sold })?;
    ctx.freeze_on_violation(slot, stock::check_invariant(&stock_before))?;

    let mut adjustment = Box::new(Adjustment {
        id: command.id,
        product: command.product.clone(),
        delta,
        reason: command.reason.clone(),
        stock: all_lanes_stock,
        created_at: ctx.now(),
    });
    // Merchants periodically resend their stock level, which usually changes nothing. Emit no event in that
    // case.
    if delta != 0 {
        let product = ctx.shard.products.mark_changed_mut(slot);
        product.set_stock(Stock {
            total: stock_before.total.saturating_add_signed(delta),
            available,
            ..stock_before
        });
        adjustment.stock = product.view_across_lanes(adjustment.created_at).stock;
        ctx.emit(|_| EventPayload::Adjustment(adjustment.clone()));
    }
    Ok((CommandSuccess::Adjusted(adjustment), IdempotencyTarget::Admin))
}

/// Returns the number of units to add. Refuses a resulting total above [`STOCK_MAX`].
fn resolve_delta(change: StockChange, stock: &Stock) -> Result<i64, Refusal> {
    let (delta, field) = match change {
        StockChange::Delta(delta) => (Some(delta), InvalidField::Delta),
        StockChange::Total(total) => (total.checked_signed_diff(stock.total), InvalidField::Total),
        StockChange::OnHand(units) => {
            (units.saturating_add(stock.sold).checked_signed_diff(stock.total), InvalidField::Total)
        }
    };
    delta
        .filter(|&delta| stock.total.saturating_add_signed(delta) <= STOCK_MAX)
        .ok_or(Refusal::Invalid(field))
}
