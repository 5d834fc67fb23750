//! Transfers units between stock lanes. A lane is one shard's share of a product's stock. A transfer has
//! three steps: the source sends the units, the destination receives them, and the source settles the
//! transfer.
//!
//! Transfers between two lanes are numbered consecutively. The number makes each step idempotent, so any node
//! that finds a pending transfer can resume it.

use super::product_edit;
use crate::containers::StorageSlot;
use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::state::products::stock;
use crate::types::lane::{LaneTransfer, LaneTransferState};
use crate::types::limits::STOCK_MAX;
use crate::types::{ConflictingStatus, InvalidField, Refusal, Stock};

/// Moves the units from the source lane's stock into transit. They can be sold again after [`receive`].
pub(in crate::shard) fn send(ctx: &mut ApplyContext<'_>, transfer: &LaneTransfer) -> HandlerResult {
    let (slot, destination_link) = validate_and_find_link(ctx, transfer, transfer.from, transfer.to)?;
    if transfer.number <= destination_link.last_sent_number {
        return if conflicts_with_pending_transfer(transfer, &destination_link) {
            refuse_transfer_mismatch(destination_link.last_sent_number)
        } else {
            OK_NO_RESPONSE
        };
    }
    ctx.check_not_frozen(slot)?;
    let stock = ctx.shard.products.at(slot).stock;
    if stock.available < transfer.units {
        return Err(Refusal::SoldOut { available: stock.available, may_become_available: stock.held > 0 });
    }
    if destination_link.units_in_transit > 0 || transfer.number - destination_link.last_sent_number > 1 {
        return refuse_transfer_mismatch(destination_link.last_sent_number);
    }
    let available = stock.available - transfer.units;
    // This saturates only if the counters are inconsistent, and `update_lane` then freezes the product.
    let total = stock.total.saturating_sub(transfer.units);
    update_lane(ctx, slot, Stock { available, total, ..stock }, transfer.to, |link| {
        link.last_sent_number = transfer.number;
        link.units_in_transit = transfer.units;
    })
}

/// Adds the units to the destination lane.
pub(in crate::shard) fn receive(ctx: &mut ApplyContext<'_>, transfer: &LaneTransfer) -> HandlerResult {
    let (slot, source_link) = validate_and_find_link(ctx, transfer, transfer.to, transfer.from)?;
    if transfer.number <= source_link.last_received_number {
        return OK_NO_RESPONSE;
    }
    ctx.check_not_frozen(slot)?;
    if transfer.number - source_link.last_received_number > 1 {
        return refuse_transfer_mismatch(source_link.last_received_number);
    }
    let stock = ctx.shard.products.at(slot).stock;
    // The stock of all lanes together is at most `STOCK_MAX`, so units that really left another lane always
    // fit. This check refuses only a transfer that was never sent.
    if transfer.units > STOCK_MAX.saturating_sub(stock.total) {
        return Err(Refusal::Invalid(InvalidField::Delta));
    }
    let [available, total] = [stock.available, stock.total].map(|units| units.saturating_add(transfer.units));
    update_lane(ctx, slot, Stock { available, total, ..stock }, transfer.from, |link| {
        link.last_received_number = transfer.number;
    })
}

/// Clears the source lane's in-transit units after they have arrived.
pub(in crate::shard) fn settle(ctx: &mut ApplyContext<'_>, transfer: &LaneTransfer) -> HandlerResult {
    let (slot, destination_link) = validate_and_find_link(ctx, transfer, transfer.from, transfer.to)?;
    if transfer.number > destination_link.last_sent_number
        || conflicts_with_pending_transfer(transfer, &destination_link)
    {
        return refuse_transfer_mismatch(destination_link.last_sent_number);
    }
    if transfer.number == destination_link.last_sent_number && destination_link.units_in_transit > 0 {
        let stock = ctx.shard.products.at(slot).stock;
        return update_lane(ctx, slot, stock, transfer.to, |link| link.units_in_transit = 0);
    }
    OK_NO_RESPONSE
}

/// Returns whether the pending transfer has the same number as `transfer` but a different unit count. This
/// happens when two nodes each start a transfer at the same time. Continuing with the wrong count would
/// create or lose units. Settled transfers need no check: they cannot be received again.
fn conflicts_with_pending_transfer(transfer: &LaneTransfer, destination_link: &LaneTransferState) -> bool {
    transfer.number == destination_link.last_sent_number
        && destination_link.units_in_transit > 0
        && transfer.units != destination_link.units_in_transit
}

/// Validates a transfer. Returns the product's storage slot, and the `local_lane` lane's record of its
/// transfers with the `peer_lane` lane.
fn validate_and_find_link(
    ctx: &ApplyContext<'_>,
    transfer: &LaneTransfer,
    local_lane: u16,
    peer_lane: u16,
) -> Result<(StorageSlot, LaneTransferState), Refusal> {
    ctx.check_operator_idempotency_key_limit()?;
    if !(1..=STOCK_MAX).contains(&transfer.units) {
        return Err(Refusal::Invalid(InvalidField::Delta));
    }
    let slot = product_edit::find_product_in_any_lane(ctx, &transfer.product)?;
    let product = ctx.shard.products.at(slot);
    let lane = product.lane.as_ref().filter(|lane| lane.index == local_lane);
    let link =
        lane.and_then(|lane| lane.transfer_state(peer_lane)).ok_or(Refusal::Invalid(InvalidField::Lanes))?;
    ctx.check_idempotency_key_unused()?;
    Ok((slot, *link))
}

fn update_lane(
    ctx: &mut ApplyContext<'_>,
    slot: StorageSlot,
    stock: Stock,
    peer_lane: u16,
    update: impl FnOnce(&mut LaneTransferState),
) -> HandlerResult {
    let stock_check =
        stock::check_invariant(&ctx.shard.products.at(slot).stock).and(stock::check_invariant(&stock));
    ctx.freeze_on_violation(slot, stock_check)?;
    let product = ctx.shard.products.mark_changed_mut(slot);
    if let Some(lane) = &mut product.lane {
        let exported_units = product.stock.total.checked_signed_diff(stock.total).unwrap_or(0);
        lane.net_exported_units = lane.net_exported_units.saturating_add(exported_units);
    }
    product.set_stock(stock);
    if let Some(link) = product.lane.as_mut().and_then(|lane| lane.transfer_state_mut(peer_lane)) {
        update(link);
    }
    OK_NO_RESPONSE
}

fn refuse_transfer_mismatch(last_number: u64) -> HandlerResult {
    Err(Refusal::Conflict(ConflictingStatus::TransferMismatch { last_number }))
}
