//! Decides who may take part in a draw, and records what became of each entrant's hold.
//!
//! An excluded entry stays in its list, so that it is stored, erased and purged like any other.

use super::{conflict_refusal, draw};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::state::access::access_list::{AccessEntry, DrawRecord};
use crate::types::access::{AccessConflict, AccessField, AccessListId, EntryStatus};
use crate::types::limits::ADMIT_BUYERS_MAX;
use crate::types::view::ReservationStatus;
use crate::types::{BuyerId, Feature, GroupId, InvalidField, Refusal};

/// Refuses a buyer who may neither enter the draw nor wait for its remaining units.
pub(super) fn check_eligible(
    shard: &Shard,
    id: AccessListId,
    draw: &DrawRecord,
    buyer: &BuyerId,
) -> Result<(), Refusal> {
    let has_mailbox_limit = draw.settings.extension.one_entry_per_mailbox;
    if !has_mailbox_limit && draw.extension.excluded_count == 0 {
        return Ok(());
    }

    let is_excluded = match shard.entry_of(id, buyer) {
        Some(entry) if entry.status == EntryStatus::Excluded => Some(true),
        Some(_) => return Ok(()),
        None => shard.access.is_mailbox_excluded(&shard.hash_key.unwrap_or_default(), id, buyer),
    };
    match is_excluded {
        Some(true) => Err(conflict_refusal(AccessConflict::Excluded)),
        Some(false) if has_mailbox_limit => Err(conflict_refusal(AccessConflict::MailboxEntered)),
        _ => Ok(()),
    }
}

/// Returns a product of the group. Entries must be open, so that the operator cannot know the result.
pub(super) fn exclude(
    shard: &mut Shard,
    group: &GroupId,
    buyers: &[BuyerId],
) -> Result<StorageSlot, Refusal> {
    if !(1..=ADMIT_BUYERS_MAX).contains(&buyers.len()) || buyers.iter().any(BuyerId::is_erased) {
        return Err(Refusal::Invalid(InvalidField::Access(AccessField::Buyers)));
    }
    let product = shard.any_product_of_group(group)?;
    let (id, record) = draw::require_current(shard, product)?;
    draw::check_open(shard, record)?;

    for buyer in buyers {
        if let Some(slot) = shard.find_entry(id, buyer)
            && shard.access.entry(slot).status == EntryStatus::Waiting
        {
            let entry = shard.remove_entry(slot);
            shard.add_entry(AccessEntry { status: EntryStatus::Excluded, ..entry });
            shard.access.change_draw(id, |draw| {
                draw.extension.excluded_count = draw.extension.excluded_count.saturating_add(1);
            });
        }
    }
    Ok(product)
}

/// Copies a reservation's status to its buyer's draw entry, if the draw or the waitlist behind it made the reservation.
pub(super) fn record_outcome(shard: &mut Shard, reservation: StorageSlot) {
    let hold = shard.reservations.at(reservation);
    let Some((id, _)) = shard.draw_of(hold.product_slot).filter(|_| shard.has(Feature::DrawEntrants)) else {
        return;
    };
    let buyer = shard.buyers.id(hold.buyer_slot);
    let Some(slot) = shard.find_entry(id, buyer) else { return };

    let entry = shard.access.entry(slot);
    let has_hold = |entry: &AccessEntry| entry.details().reservation == Some(hold.id);
    let is_runner_up = entry.status == EntryStatus::Lost
        && shard
            .waitlist_of(entry.product)
            .and_then(|list| shard.entry_of(list, buyer))
            .is_some_and(has_hold);
    let has_paid = entry.details().extension.outcome == Some(ReservationStatus::Paid);

    if (has_hold(entry) || is_runner_up) && !has_paid {
        let outcome = Some(hold.status);
        shard.change_entry(slot, |entry| entry.details.get_or_insert_default().extension.outcome = outcome);
    }
}
