//! Removes a buyer's id and metadata. The buyer's records move to the placeholder [`BuyerId::erased`], which
//! all erased buyers share so that their orders cannot be linked to each other.

use std::collections::BTreeMap;

use crate::containers::{StorageSlot, hashing};
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::shard::shared::erasure_checks::{check_buyer_inactive, validate};
use crate::state::buyers::buyer_erasures;
use crate::state::buyers::buyer_erasures::Tombstone;
use crate::state::idempotency::{IdempotencyRecord, ResultKind};
use crate::types::{BuyerId, ConflictingStatus, EventPayload, Refusal};

/// Erases the buyer. This costs a lookup in each access list, and a scan of the results stored for
/// idempotency keys. If the shard knows the buyer, it also scans the reservations and the idempotency
/// records.
pub(in crate::shard) fn run(
    ctx: &mut ApplyContext<'_>,
    buyer: &BuyerId,
    gives_up_limit: bool,
) -> HandlerResult {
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
    shard.erase_account_links(&hash_key, buyer);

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
