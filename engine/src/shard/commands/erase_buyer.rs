//! Removes a buyer's id and metadata. The buyer's records move to the placeholder [`BuyerId::erased`], which
//! all erased buyers share so that their orders cannot be linked to each other.

use std::collections::BTreeMap;

use crate::containers::{NO_SLOT, StorageSlot, hashing};
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::state::buyers::buyer_erasures::{self, Tombstone};
use crate::state::buyers::purchase_limit_usage::ProductUsage;
use crate::state::idempotency::{IdempotencyRecord, ResultKind};
use crate::state::products::product::Product;
use crate::types::view::{CaptureStatus, RefundStatus};
use crate::types::{BuyerId, ConflictingStatus, EventPayload, InvalidField, Refusal, UnixMillis};

/// Erases the buyer. This costs a lookup in each access list, and a scan of the results stored for
/// idempotency keys. If the shard knows the buyer, it also scans the reservations and the idempotency
/// records.
pub(super) fn run(ctx: &mut ApplyContext<'_>, buyer: &BuyerId, gives_up_limit: bool) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    validate(ctx.shard, buyer)?;
    ctx.check_idempotency_key_unused()?;
    match check_buyer_inactive(ctx.shard, buyer) {
        Err(Refusal::Conflict(ConflictingStatus::BuyerCountsAgainstLimit)) if gives_up_limit => {}
        result => result?,
    }

    let shard = &mut *ctx.shard;
    let hash_key = shard.hash_key.ok_or(Refusal::NotReady)?;
    redact_stored_results(shard, buyer);
    shard.erase_entries(buyer);
    shard.erase_sign_ins(buyer);

    if let Some(buyer_slot) = shard.buyers.find(hashing::hash_text(&hash_key, buyer), buyer) {
        let placeholder_slot = shard.buyers.find_or_add(&hash_key, &BuyerId::erased());
        // Hold an extra reference to both buyers while the reservations, orders and idempotency records move.
        // Otherwise a buyer could be removed midway, when its reference count reaches zero.
        for slot in [buyer_slot, placeholder_slot] {
            shard.buyers.add_ref(slot);
        }
        move_records(shard, buyer_slot, placeholder_slot);
        for slot in [buyer_slot, placeholder_slot] {
            shard.buyers.remove_ref(slot);
        }
    }

    // Old orders are moved to archive files in the background, and a file that is being written now could
    // contain the buyer's data. Advance the archive's generation, so that the shard refuses files that were
    // started earlier.
    shard.archive_manifest.advance_generation(&mut shard.digest);

    ctx.emit(|_| EventPayload::Erasure(buyer.clone()));
    let tombstone = Tombstone {
        buyer_hash: buyer_erasures::buyer_hash(&hash_key, buyer),
        event_sequence: ctx.shard.event_sequence,
        archive_generation: ctx.shard.archive_manifest.generation(),
    };
    ctx.shard.erasure_tombstones.put(tombstone, &mut ctx.shard.digest);
    OK_NO_RESPONSE
}

/// Checks whether the buyer can be erased now, without the checks that concern idempotency keys.
pub(in crate::shard) fn check_erasable(shard: &Shard, buyer: &BuyerId) -> Result<(), Refusal> {
    validate(shard, buyer)?;
    check_buyer_inactive(shard, buyer)
}

fn validate(shard: &Shard, buyer: &BuyerId) -> Result<(), Refusal> {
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
fn check_buyer_inactive(shard: &Shard, buyer: &BuyerId) -> Result<(), Refusal> {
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

fn move_records(shard: &mut Shard, buyer_slot: StorageSlot, placeholder_slot: StorageSlot) {
    for usage in shard.buyers.all_usage(buyer_slot) {
        shard.set_archived_units(buyer_slot, usage.key.product, 0);
    }

    for slot in shard.orders.of_buyer(buyer_slot).collect::<Vec<_>>() {
        shard.change_order(slot, |order| {
            order.buyer = placeholder_slot;
            order.optional = order.optional.without_metadata();
        });
        shard.add_buyer_units(placeholder_slot, &shard.sold_lines(shard.orders.at(slot)));
        shard.buyers.add_ref(placeholder_slot);
        shard.buyers.remove_ref(buyer_slot);
    }

    for slot in shard.reservations.snapshot().slots_where(|reservation| reservation.buyer_slot == buyer_slot)
    {
        shard.change_reservation(slot, |hold| {
            hold.buyer_slot = placeholder_slot;
            hold.optional = hold.optional.without_metadata();
        });
        shard.buyers.add_ref(placeholder_slot);
        shard.buyers.remove_ref(buyer_slot);
    }

    if shard.buyers.idempotency_key_count(buyer_slot) > 0 {
        for slot in shard.idempotency.slots_where(|record| record.owner == buyer_slot) {
            change_idempotency_record(shard, slot, |shard| {
                shard.idempotency.set_owner(slot, placeholder_slot)
            });
            shard.buyers.add_idempotency_ref(placeholder_slot);
            shard.buyers.remove_idempotency_ref(buyer_slot);
        }
    }
}

fn redact_stored_results(shard: &mut Shard, buyer: &BuyerId) {
    let (_, results) = shard.idempotency.snapshot();
    let mut redacted_results: BTreeMap<_, _> = results
        .enumerate()
        .filter_map(|(slot, result)| Some((slot, buyer_erasures::redacted_result(result, buyer)?)))
        .collect();
    if redacted_results.is_empty() {
        return;
    }
    let is_affected = |record: &IdempotencyRecord| {
        record.kind == ResultKind::StoredInFull && redacted_results.contains_key(&record.subject)
    };
    for slot in shard.idempotency.slots_where(is_affected) {
        let Some((result_slot, redacted_result)) =
            redacted_results.remove_entry(&shard.idempotency.record_at(slot).subject)
        else {
            continue;
        };
        change_idempotency_record(shard, slot, |shard| {
            shard.idempotency.replace_result(result_slot, redacted_result)
        });
    }
}

fn change_idempotency_record(shard: &mut Shard, slot: StorageSlot, change: impl FnOnce(&mut Shard)) {
    let old_digest = shard.idempotency_digest(shard.idempotency.record_at(slot));
    change(shard);
    shard.digest.replace(old_digest, shard.idempotency_digest(shard.idempotency.record_at(slot)));
}
