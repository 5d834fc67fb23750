//! Ends a reason not to ship an order, because staff have decided that it may leave.

use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::types::marks::ClearableReason;
use crate::types::{CommandSuccess, OrderId, Refusal};

/// Changes nothing if the order lacks the reason, so a warning that comes later still holds the order back.
pub(in crate::shard) fn run(
    ctx: &mut ApplyContext<'_>,
    id: OrderId,
    reason: ClearableReason,
) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slot = ctx.shard.orders.find(id).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;

    let has_unpaid_refund = ctx.shard.orders.at(slot).has_unpaid_refund();
    ctx.announcing_marks(slot, |ctx| {
        ctx.shard.change_provider_payment(slot, |payment| match reason {
            ClearableReason::FraudWarning if payment.marks.has_fraud_warning => {
                payment.marks.shipping_mut().is_warning_cleared = true;
            }
            ClearableReason::RefundFailed if has_unpaid_refund => {
                payment.marks.shipping_mut().failed_refund_amount = Some(0);
            }
            ClearableReason::FraudWarning | ClearableReason::RefundFailed => {}
        });
    });
    Ok((CommandSuccess::Order(Box::new(ctx.shard.order_view(slot))), IdempotencyTarget::Admin))
}
