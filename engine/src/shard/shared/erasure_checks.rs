//! Decides whether a buyer can be erased.

use crate::containers::{NO_SLOT, StorageSlot, hashing};
use crate::shard::Shard;
use crate::state::buyers::buyer_erasures;
use crate::state::buyers::purchase_limit_usage::ProductUsage;
use crate::state::products::product::Product;
use crate::types::view::{CaptureStatus, RefundStatus};
use crate::types::{BuyerId, ConflictingStatus, InvalidField, Refusal, UnixMillis};

/// Checks whether the buyer can be erased now, without the checks that concern idempotency keys.
pub(in crate::shard) fn check_erasable(shard: &Shard, buyer: &BuyerId) -> Result<(), Refusal> {
    validate(shard, buyer)?;
    check_buyer_inactive(shard, buyer)
}

pub(in crate::shard) fn validate(shard: &Shard, buyer: &BuyerId) -> Result<(), Refusal> {
    let hash_key = shard.hash_key.as_ref().ok_or(Refusal::NotReady)?;
    if buyer.is_erased() {
        return Err(Refusal::Invalid(InvalidField::Buyer));
    }
    if !shard.erasure_tombstones.has_capacity_for(&buyer_erasures::buyer_hash(hash_key, buyer)) {
        return Err(Refusal::Invalid(InvalidField::Erasures));
    }
    Ok(())
}

/// Refuses while the shard still needs the buyer's id. The limit is checked last, so that a forced erasure can ignore
/// that refusal.
pub(in crate::shard) fn check_buyer_inactive(shard: &Shard, buyer: &BuyerId) -> Result<(), Refusal> {
    let hash_key = shard.hash_key.as_ref().ok_or(Refusal::NotReady)?;
    if shard.has_open_entry(buyer) {
        return Err(Refusal::Conflict(ConflictingStatus::BuyerIsWaiting));
    }
    let Some(slot) = shard.buyers.find(hashing::hash_text(hash_key, buyer), buyer) else { return Ok(()) };
    let usage = shard.buyers.all_usage(slot);
    let conflict = if usage.iter().any(|entry| entry.live_reservations_head != NO_SLOT) {
        ConflictingStatus::BuyerHasOpenHold
    } else if has_open_payment(shard, slot) {
        ConflictingStatus::BuyerHasOpenPayment
    } else if usage.iter().any(|entry| counts_against_purchase_limit(shard, entry)) {
        ConflictingStatus::BuyerCountsAgainstLimit
    } else {
        return Ok(());
    };
    Err(Refusal::Conflict(conflict))
}

/// Returns whether a payment, capture or refund of the buyer is unfinished. A succeeded refund counts as
/// finished, although the provider is still polled in case the refund later fails at the buyer's bank.
fn has_open_payment(shard: &Shard, buyer: StorageSlot) -> bool {
    let is_pending = |order: StorageSlot| {
        let mut refunds = shard.refunds.iter_for_order(order, None).map(|slot| shard.refunds.at(slot));
        shard.orders.at(order).capture_status() == CaptureStatus::Pending
            || refunds.any(|refund| refund.status() == RefundStatus::Pending)
    };
    let belongs_to_buyer =
        |id| shard.reservations.find(id).is_some_and(|slot| shard.reservations.at(slot).buyer_slot == buyer);
    let open_reservations =
        shard.pending_payment_tasks.reservations_with_tasks(None).filter(|&id| belongs_to_buyer(id));
    let mut sagas = open_reservations.filter_map(|id| shard.sagas.find(id));
    shard.orders.of_buyer(buyer).any(is_pending)
        || sagas.any(|saga| saga.open_until_times().any(|until| until == UnixMillis::NEVER))
}

fn counts_against_purchase_limit(shard: &Shard, usage: &ProductUsage) -> bool {
    let is_running = |product: &Product| {
        !product.archived && product.terms.closes_at.is_none_or(|closes_at| shard.now < closes_at)
    };
    let product = usage.key.product;
    let has_running_limit = |other: &Product| {
        let is_variant =
            || shard.products.slot_of(&other.id).is_some_and(|other| shard.is_same_article(product, other));
        is_running(other)
            && (shard.group_limit(other).is_some() || (shard.limits_per_article(product) && is_variant()))
    };

    usage.units > 0
        && (is_running(shard.products.at(product))
            || shard.products.iter_same_group(product).any(has_running_limit))
}
