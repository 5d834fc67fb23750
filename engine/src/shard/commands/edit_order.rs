//! Corrects an order's metadata, or sets its note. Its charges stay as they were paid.

use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget, OK_NO_RESPONSE};
use crate::state::optional_fields::OptionalFields;
use crate::types::sale::CONSENT_KEYS;
use crate::types::{
    CommandSuccess, ConflictingStatus, EventPayload, Feature, InvalidField, Metadata, MetadataPatch, OrderId,
    OrderNote, Refusal,
};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, id: OrderId, patch: &MetadataPatch) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slot = ctx.shard.orders.find(id).ok_or(Refusal::NotFound)?;
    let order = ctx.shard.orders.at(slot);

    let old = &order.optional;
    let has_consent = CONSENT_KEYS.iter().all(|key| old.metadata().get(key).is_some());
    let metadata = match patch {
        MetadataPatch::Clear if ctx.shard.has(Feature::KeptConsent) && has_consent => {
            let old = old.metadata();
            let consent = old.iter().filter(|(key, _)| CONSENT_KEYS.contains(key));
            Metadata::new(consent.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
        }
        _ => patch.apply(&old.metadata()),
    };
    let metadata = metadata.map_err(|_| Refusal::Invalid(InvalidField::Metadata))?;

    ctx.check_idempotency_key_unused()?;
    if ctx.shard.buyers.id(order.buyer).is_erased() {
        return Err(Refusal::Conflict(ConflictingStatus::BuyerErased));
    }

    if metadata != old.metadata() {
        let mut details = old.details().cloned().unwrap_or_default();
        if ctx.shard.has(Feature::TrustedEmail)
            && order.amount == 0
            && metadata.get("email") != old.metadata().get("email")
        {
            details.sale.0.is_email_trusted.0 = true;
        }
        let new = OptionalFields::new(old.reference().cloned(), metadata, details);
        ctx.shard.change_order(slot, |order| order.optional = new);
        ctx.emit(|shard| EventPayload::OrderCorrection(Box::new(shard.order_view(slot))));
    }

    Ok((CommandSuccess::Order(Box::new(ctx.shard.order_view(slot))), IdempotencyTarget::Admin))
}

pub(in crate::shard) fn set_note(
    ctx: &mut ApplyContext<'_>,
    id: OrderId,
    note: Option<&OrderNote>,
) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slot = ctx.shard.orders.find(id).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;
    if ctx.shard.buyers.id(ctx.shard.orders.at(slot).buyer).is_erased() {
        return Err(Refusal::Conflict(ConflictingStatus::BuyerErased));
    }
    ctx.shard
        .change_order(slot, |order| order.optional.change_history(|history| history.note.0 = note.cloned()));
    OK_NO_RESPONSE
}
