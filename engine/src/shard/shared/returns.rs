//! Puts units of an order back on sale.

use crate::codec::OmittedIfDefault;
use crate::containers::StorageSlot;
use crate::shard::context::ApplyContext;
use crate::types::command::{ReturnOptions, ReturnUnits};
use crate::types::view::{ReturnView, ReturnViewExtension};
use crate::types::{EventPayload, Feature, Refusal, ReturnId};

/// Returns units of the line at `index`, which must have them.
pub(in crate::shard) fn return_line(
    ctx: &mut ApplyContext<'_>,
    order_slot: StorageSlot,
    index: usize,
    command: &ReturnUnits,
) -> Result<Box<ReturnView>, Refusal> {
    let order = ctx.shard.orders.at(order_slot);
    let (product, _) = ctx.shard.sold_lines(order)[index];
    let may_be_refunded = ctx.shard.has(Feature::MatchedReturns) && !command.extension.restocks_all;
    let awaited_units = if may_be_refunded { ctx.shard.awaited_returns(order_slot, index) } else { 0 };
    let matched_units = command.quantity.min(awaited_units);
    let quantity = command.quantity - matched_units;

    if quantity > 0 {
        let restock_result = ctx.restock_units(order.buyer, &[(product, quantity)]);
        ctx.freeze_on_violation(product, restock_result)?;
        ctx.shard.change_order(order_slot, |order| order.add_returned_units(index, quantity));
        ctx.shard.return_code_use_if_refunded(order_slot);
    }
    ctx.count_line_units(order_slot, index, matched_units, |extension| &mut extension.matched_units);
    if command.extension.restocks_all {
        ctx.shard.release_matched_units(order_slot, index, quantity);
    }

    let view = Box::new(ReturnView {
        id: command.id,
        other_product: OmittedIfDefault(command.product.0.clone().filter(|_| index > 0)),
        quantity,
        extension: ReturnViewExtension { matched_units },
        created_at: ctx.now(),
        order: ctx.shard.order_view(order_slot),
    });
    ctx.emit(|_| EventPayload::Return(view.clone()));
    Ok(view)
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
        if return_line(ctx, order_slot, index, &command).is_err() {
            return;
        }
    }
}
