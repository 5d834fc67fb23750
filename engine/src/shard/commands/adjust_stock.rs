//! Adds units to a product, or removes available units.
//!
//! A product's stock can be split across shards, and each shard's share is called a lane. The quantities in a
//! command and its result are totals over all lanes. The adjustment itself changes only lane 0, so it can
//! remove only the units that are available there.

use super::product_edit;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::state::products::stock;
use crate::types::command::{AdjustStock, ChangeStock, RecountOptions, StockChange};
use crate::types::limits::STOCK_MAX;
use crate::types::view::Adjustment;
use crate::types::{CommandSuccess, EventPayload, InvalidField, Refusal, Stock};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &AdjustStock) -> HandlerResult {
    let AdjustStock { id, product, delta, reason } = command.clone();
    let stock_change = StockChange::Delta(delta);
    change_stock(
        ctx,
        &ChangeStock {
            id,
            product,
            change: stock_change,
            reason,
            extension: RecountOptions::default(),
            expected_sold: None,
            if_revision: None,
        },
    )
}

pub(in crate::shard) fn change_stock(ctx: &mut ApplyContext<'_>, command: &ChangeStock) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    if matches!(command.change, StockChange::Delta(delta) if delta == 0 || delta.unsigned_abs() > STOCK_MAX) {
        return Err(Refusal::Invalid(InvalidField::Delta));
    }
    let slot = product_edit::find_editable(ctx, &command.product)?;
    let product = ctx.shard.products.at(slot);
    let stock_before = product.stock;
    let is_read_only = product.archived || product.frozen;
    let all_lanes_stock = product.view_across_lanes(ctx.now()).stock;
    let options = if product.lane.is_none() { command.extension } else { RecountOptions::default() };
    // A unit that was returned since the count may or may not be in it, so it is not added.
    let sold_at_count =
        command.expected_sold.filter(|_| options.deducts_sales).unwrap_or(u64::MAX).min(all_lanes_stock.sold);
    let delta = resolve_delta(command.change, all_lanes_stock.counted_total(), sold_at_count)?;

    ctx.check_idempotency_key_unused()?;
    product_edit::check_revision(ctx, slot, command.if_revision)?;
    if !options.deducts_sales && command.expected_sold.is_some_and(|sold| sold != all_lanes_stock.sold) {
        return Err(Refusal::SoldMismatch { sold: all_lanes_stock.sold });
    }
    if is_read_only {
        return product_edit::refuse_with_status_conflict(ctx, slot);
    }
    if delta != 0 {
        ctx.shard.check_no_draw_in_progress(slot)?;
    }
    let stock_after = adjusted(stock_before, delta, options)
        .filter(|after| options.allows_shortfall || after.shortfall() <= stock_before.shortfall())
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
    if delta != 0 || stock_after.extension.protects_payments != stock_before.extension.protects_payments {
        let product = ctx.shard.products.mark_changed_mut(slot);
        product.set_stock(stock_after);
        adjustment.stock = product.view_across_lanes(adjustment.created_at).stock;
    }

    // Merchants periodically resend their stock level, which usually changes nothing. Emit no event in that
    // case.
    if delta != 0 {
        ctx.emit(|_| EventPayload::Adjustment(adjustment.clone()));
    }
    Ok((CommandSuccess::Adjusted(adjustment), IdempotencyTarget::Admin))
}

/// Returns `None` if fewer than no units would exist.
fn adjusted(mut stock: Stock, delta: i64, options: RecountOptions) -> Option<Stock> {
    let balance = i128::from(stock.available) - i128::from(stock.shortfall()) + i128::from(delta);
    stock.available = u64::try_from(balance.max(0)).ok()?;
    stock.extension.shortfall = u64::try_from((-balance).max(0)).ok()?;
    stock.total = stock.available.saturating_add(stock.held).saturating_add(stock.sold);

    // A delivery that pays off part of a shortfall must not end the protection of the rest.
    stock.extension.protects_payments |= options.protects_payments;
    stock.extension.protects_payments &= stock.shortfall() > 0;
    (stock.shortfall() <= stock.total).then_some(stock)
}

/// Returns the number of units to add. Refuses a resulting total above [`STOCK_MAX`].
fn resolve_delta(change: StockChange, old_total: u64, sold: u64) -> Result<i64, Refusal> {
    let (delta, field) = match change {
        StockChange::Delta(delta) => (Some(delta), InvalidField::Delta),
        StockChange::Total(total) => (total.checked_signed_diff(old_total), InvalidField::Total),
        StockChange::OnHand(units) => {
            (units.saturating_add(sold).checked_signed_diff(old_total), InvalidField::Total)
        }
    };
    delta.filter(|&delta| old_total.saturating_add_signed(delta) <= STOCK_MAX).ok_or(Refusal::Invalid(field))
}
