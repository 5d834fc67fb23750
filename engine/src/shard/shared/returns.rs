//! Puts units of an order back on sale.

use crate::codec::OmittedIfDefault;
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::state::orders::order::Order;
use crate::state::products::stock::StockCounter;
use crate::types::command::{ReturnOptions, ReturnUnits};
use crate::types::view::{ReturnView, ReturnViewExtension};
use crate::types::{EventPayload, Feature, Refusal, ReturnId};

/// Counts the units of `product` that the order has exchanged, and that have not come back.
pub(in crate::shard) fn awaited_units(shard: &Shard, order: &Order, product: StorageSlot) -> u32 {
    let id = &shard.products.at(product).id;
    order.awaited_units().filter(|(from, _)| *from == id).map(|(_, units)| units).sum()
}

/// Returns units of `product`, which the order must have. Exchanged units come first, because they are expected.
pub(in crate::shard) fn return_units(
    ctx: &mut ApplyContext<'_>,
    order_slot: StorageSlot,
    product: StorageSlot,
    command: &ReturnUnits,
) -> Result<Box<ReturnView>, Refusal> {
    let order = ctx.shard.orders.at(order_slot);
    let other_product = command.product.0.clone().filter(|_| product != order.product);
    let index = ctx.shard.sold_lines(order).iter().position(|&(slot, _)| slot == product);
    let exchanged_units = command.quantity.min(awaited_units(ctx.shard, order, product));

    if exchanged_units > 0 {
        return_exchanged(ctx, order_slot, (product, exchanged_units))?;
    }
    let matched_units = match index.filter(|_| command.quantity > exchanged_units) {
        Some(index) => {
            let line = (product, command.quantity - exchanged_units);
            return_line(ctx, order_slot, index, line, command.extension.restocks_all)?
        }
        None => 0,
    };

    let view = Box::new(ReturnView {
        id: command.id,
        other_product: OmittedIfDefault(other_product),
        quantity: command.quantity - matched_units,
        extension: ReturnViewExtension { matched_units },
        created_at: ctx.now(),
        order: ctx.shard.order_view(order_slot),
    });
    ctx.emit(|_| EventPayload::Return(view.clone()));
    Ok(view)
}

fn return_exchanged(
    ctx: &mut ApplyContext<'_>,
    order_slot: StorageSlot,
    (product, mut units): (StorageSlot, u32),
) -> Result<(), Refusal> {
    let moved = ctx.move_units(&[(product, units)], StockCounter::Sold, StockCounter::Available);
    ctx.freeze_on_violation(product, moved)?;

    let id = ctx.shard.products.at(product).id.clone();
    ctx.shard.change_order(order_slot, |order| {
        order.optional.change_history(|history| {
            for exchange in history.extension.exchanges.iter_mut().filter(|exchange| exchange.from == id) {
                let returned = units.min(exchange.awaited_units());
                exchange.returned_units += returned;
                units -= returned;
            }
        });
    });
    Ok(())
}

/// Returns how many of the units are taken to be those that a refund restocks.
fn return_line(
    ctx: &mut ApplyContext<'_>,
    order_slot: StorageSlot,
    index: usize,
    (product, units): (StorageSlot, u32),
    restocks_all: bool,
) -> Result<u32, Refusal> {
    let may_be_refunded = ctx.shard.has(Feature::MatchedReturns) && !restocks_all;
    let matched_units =
        units.min(if may_be_refunded { ctx.shard.awaited_returns(order_slot, index) } else { 0 });
    let quantity = units - matched_units;

    if quantity > 0 {
        let restock_result = ctx.restock_units(ctx.shard.orders.at(order_slot).buyer, &[(product, quantity)]);
        ctx.freeze_on_violation(product, restock_result)?;
        ctx.shard.change_order(order_slot, |order| order.add_returned_units(index, quantity));
        ctx.shard.return_code_use_if_refunded(order_slot);
    }
    ctx.count_line_units(order_slot, index, matched_units, |extension| &mut extension.matched_units);
    if restocks_all {
        ctx.shard.release_matched_units(order_slot, index, quantity);
    }
    Ok(matched_units)
}

/// Returns the units of a captured order that a trial code placed in test mode, so that nobody has to undo a trial. An
/// order for real money keeps them.
pub(in crate::shard) fn end_trial(ctx: &mut ApplyContext<'_>, order_slot: StorageSlot) {
    let order = ctx.shard.orders.at(order_slot);
    let set = order.optional.sale().code.and_then(|code| ctx.shard.codes.set(code.set));
    let is_test_mode = order.provider_payment.as_ref().is_some_and(|payment| payment.marks.is_test_mode);
    if !is_test_mode || !set.is_some_and(|set| set.terms.extension.is_trial) {
        return;
    }

    let order_id = order.id;
    let lines = ctx.shard.sold_lines(order).into_iter().enumerate();
    for (index, (product, quantity)) in lines.filter(|&(_, (_, quantity))| quantity > 0) {
        let command = ReturnUnits {
            id: ReturnId::new(ctx.shard.id, ctx.now().0, order_id.random_bits() ^ index as u64),
            order: order_id,
            product: OmittedIfDefault(Some(ctx.shard.products.at(product).id.clone())),
            extension: ReturnOptions { restocks_all: true },
            quantity,
        };
        // A failure has frozen the product, which raises an alarm.
        if return_units(ctx, order_slot, product, &command).is_err() {
            return;
        }
    }
}
