//! Commands that request a payment sync. In a sync, the node rereads an order's payment from the payment
//! provider, to find refunds and disputes that were made there. A later command applies the result. This
//! module also records how far the provider's events have been handled.

use crate::containers::hashing;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget, OK_NO_RESPONSE};
use crate::state::orders::order::Order;
use crate::types::command::PaymentChanged;
use crate::types::limits::PROVIDER_CURSORS_MAX;
use crate::types::view::CaptureStatus;
use crate::types::{
    AccountName, CommandSuccess, ConflictingStatus, InvalidField, OrderId, Refusal, UnixMillis,
};

/// Requests a sync of `order` on behalf of an operator.
pub(in crate::shard) fn on_operator_request(ctx: &mut ApplyContext<'_>, order: OrderId) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slot = ctx.shard.orders.find(order).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;
    require_provider_payment(ctx.shard.orders.at(slot))?;
    ctx.request_payment_sync(slot);
    Ok((CommandSuccess::SyncRequested(Box::new(ctx.shard.order_view(slot))), IdempotencyTarget::Admin))
}

/// Records the marks of a provider's event about a payment, and requests a sync. Ignores a duplicate of a recent
/// event.
pub(in crate::shard) fn on_provider_event(
    ctx: &mut ApplyContext<'_>,
    command: &PaymentChanged,
) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let hash_key = ctx.shard.hash_key.ok_or(Refusal::NotReady)?;
    let slot =
        ctx.shard.orders.find_by_payment(command.reservation, &command.intent).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;
    require_provider_payment(ctx.shard.orders.at(slot))?;

    let event_hash = hashing::hash_text(&hash_key, &command.event);
    ctx.announcing_marks(slot, |ctx| {
        ctx.shard.change_provider_payment(slot, |payment| {
            let changes_at_provider = payment.changes_at_provider_mut();
            if changes_at_provider.seen_events.insert(event_hash) {
                changes_at_provider.sync_requests.increment();
                payment.marks.merge(&command.marks);
            }
        });
    });
    OK_NO_RESPONSE
}

/// Records that the events of the provider account `account` have been handled up to the time `cursor`. The
/// stored time never decreases.
pub(in crate::shard) fn advance_provider_cursor(
    ctx: &mut ApplyContext<'_>,
    account: &AccountName,
    cursor: UnixMillis,
) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let current = ctx.shard.payment_event_cursor(account);
    if current.is_none() && ctx.shard.payment_event_cursors.len() >= PROVIDER_CURSORS_MAX {
        return Err(Refusal::Invalid(InvalidField::ProviderCursors));
    }
    ctx.check_idempotency_key_unused()?;
    ctx.shard.set_provider_cursor(account.clone(), cursor.max(current.unwrap_or_default()));
    OK_NO_RESPONSE
}

fn require_provider_payment(order: &Order) -> Result<(), Refusal> {
    match order.capture_status() {
        CaptureStatus::Pending | CaptureStatus::Captured => Ok(()),
        CaptureStatus::External | CaptureStatus::Failed => {
            Err(Refusal::Conflict(ConflictingStatus::NoProviderPayment(order.status)))
        }
    }
}
