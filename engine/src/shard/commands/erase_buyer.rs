//! Removes a buyer's id and metadata. The buyer's records move to the placeholder [`BuyerId::erased`], which
//! all erased buyers share so that their orders cannot be linked to each other.

use std::collections::BTreeMap;

use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::state::erasures::{self, Tombstone};
use crate::state::idempotency::{IdempotencyRecord, ResultKind};
use crate::state::product::Product;
use crate::state::usage::ProductUsage;
use crate::state::{NO_SLOT, StorageSlot, hashing};
use crate::types::view::{CaptureStatus, RefundStatus};
use crate::types::{BuyerId, ConflictState, EventPayload, InvalidField, Refusal, UnixMillis};

/// Erases the buyer. This costs a lookup in each waiting list, and a scan of the results stored for
/// idempotency keys. If the shard knows the buyer, it also scans the reservations and the idempotency
/// records.
pub(super) fn run(ctx: &mut ApplyContext<'_>, buyer: &BuyerId) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    validate(ctx.shard, buyer)?;
    ctx.check_idempotency_key_unused()?;
    check_buyer_inactive(ctx.shard, buyer)?;
    let shard = &mut *ctx.shard;
    let secret = shard.secret.ok_or(Refusal::NotReady)?;
    redact_stored_results(shard, buyer);
    shard.erase_entries(buyer);
    if let Some(from) = shard.buyers.find(hashing::hash_text(&secret, buyer), buyer) {
        let to = shard.buyers.find_or_add(&secret, &BuyerId::erased());
        // Hold an extra reference to both buyers while the reservations, orders and idempotency records move.
        // Otherwise a buyer could be removed midway, when its reference count reaches zero.
        [from, to].into_iter().for_each(|slot| shard.buyers.add_ref(slot));
        move_records(shard, from, to);
        [from, to].into_iter().for_each(|slot| shard.buyers.remove_ref(slot));
    }
    // Old orders are moved to archive files in the background, and a file that is being written now could
    // contain the buyer's data. Advance the archive's generation, so that the shard refuses files that were
    // started earlier.
    shard.archive.advance_generation(&mut shard.digest);
    ctx.emit(|_| EventPayload::Erasure(buyer.clone()));
    let tombstone = Tombstone {
        buyer_hash: erasures::buyer_hash(&secret, buyer),
        event_sequence: ctx.shard.event_sequence,
        archive_generation: ctx.shard.archive.generation(),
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
    let secret = shard.secret.as_ref().ok_or(Refusal::NotReady)?;
    if buyer.is_erased() {
        return Err(Refusal::Invalid(InvalidField::Buyer));
    }
    if !shard.erasure_tombstones.has_capacity_for(&erasures::buyer_hash(secret, buyer)) {
        return Err(Refusal::Invalid(InvalidField::Erasures));
    }
    Ok(())
}

/// Refuses while the shard still needs the buyer's id.
fn check_buyer_inactive(shard: &Shard, buyer: &BuyerId) -> Result<(), Refusal> {
    let secret = shard.secret.as_ref().ok_or(Refusal::NotReady)?;
    if shard.has_open_entry(buyer) {
        return Err(Refusal::Conflict(ConflictState::BuyerIsWaiting));
    }
    let Some(slot) = shard.buyers.find(hashing::hash_text(secret, buyer), buyer) else { return Ok(()) };
    let usage = shard.buyers.all_usage(slot);
    let state = if usage.iter().any(|entry| entry.live_reservations_head != NO_SLOT) {
        ConflictState::BuyerHasOpenHold
    } else if has_open_payment(shard, slot) {
        ConflictState::BuyerHasOpenPayment
    } else if usage.iter().any(|entry| counts_against_limit(shard, entry)) {
        ConflictState::BuyerCountsAgainstLimit
    } else {
        return Ok(());
    };
    Err(Refusal::Conflict(state))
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
        |id| shard.reservations.find(id).is_some_and(|slot| shard.reservations.at(slot).buyer == buyer);
    let open_reservations = shard.pending_tasks.open_reservations(None).filter(|&id| belongs_to_buyer(id));
    let mut sagas = open_reservations.filter_map(|id| shard.sagas.find(id));
    shard.orders.of_buyer(buyer).any(is_pending)
        || sagas.any(|saga| saga.open_until_times().any(|until| until == UnixMillis::NEVER))
}

fn counts_against_limit(shard: &Shard, usage: &ProductUsage) -> bool {
    let is_running = |product: &Product| {
        !product.archived && product.terms.closes_at.is_none_or(|closes_at| shard.now < closes_at)
    };
    let has_running_limit =
        |member: &Product| is_running(member) && member.terms.max_per_buyer_in_group.is_some();
    let product = usage.key.product;
    usage.units > 0
        && (is_running(shard.products.at(product))
            || shard.products.iter_same_group(product).any(has_running_limit))
}

fn move_records(shard: &mut Shard, from: StorageSlot, to: StorageSlot) {
    for usage in shard.buyers.all_usage(from) {
        shard.set_archived_units(from, usage.key.product, 0);
    }
    for slot in shard.orders.of_buyer(from).collect::<Vec<_>>() {
        shard.change_order(slot, |order| {
            (order.buyer, order.annotations) = (to, order.annotations.without_metadata())
        });
        let order = shard.orders.at(slot);
        if order.sold_units() > 0 {
            shard.buyers.add_units(to, shard.usage_key(order.product), order.sold_units());
        }
        shard.buyers.add_ref(to);
        shard.buyers.remove_ref(from);
    }
    for slot in shard.reservations.snapshot().slots_where(|reservation| reservation.buyer == from) {
        shard.change_reservation(slot, |hold| {
            (hold.buyer, hold.annotations) = (to, hold.annotations.without_metadata())
        });
        shard.buyers.add_ref(to);
        shard.buyers.remove_ref(from);
    }
    if shard.buyers.idempotency_key_count(from) > 0 {
        for slot in shard.idempotency.slots_where(|record| record.owner == from) {
            change_idempotency_record(shard, slot, |shard| shard.idempotency.set_owner(slot, to));
            shard.buyers.add_idempotency_ref(to);
            shard.buyers.remove_idempotency_ref(from);
        }
    }
}

fn redact_stored_results(shard: &mut Shard, buyer: &BuyerId) {
    let (_, results) = shard.idempotency.snapshot();
    let mut redacted: BTreeMap<_, _> = results
        .enumerate()
        .filter_map(|(slot, done)| Some((slot, erasures::redacted_result(done, buyer)?)))
        .collect();
    if redacted.is_empty() {
        return;
    }
    let is_affected = |record: &IdempotencyRecord| {
        record.kind == ResultKind::Stored && redacted.contains_key(&record.subject)
    };
    for slot in shard.idempotency.slots_where(is_affected) {
        let Some((result, done)) = redacted.remove_entry(&shard.idempotency.at(slot).subject) else {
            continue;
        };
        change_idempotency_record(shard, slot, |shard| shard.idempotency.replace_result(result, done));
    }
}

fn change_idempotency_record(shard: &mut Shard, slot: StorageSlot, change: impl FnOnce(&mut Shard)) {
    let old_digest = shard.idempotency_digest(shard.idempotency.at(slot));
    change(shard);
    shard.digest.replace(old_digest, shard.idempotency_digest(shard.idempotency.at(slot)));
}
