//! Decides who may take part in a draw, and records what became of each entrant's hold.
//!
//! An excluded entry stays in its list, so that it is stored, erased and purged like any other.

use super::entries::limits_waitlists;
use super::lists::{check_draw_open, conflict_refusal, require_current_draw};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::state::access::access_list::{AccessEntry, DrawRecord};
use crate::types::access::{AccessConflict, AccessField, AccessListId, EntryStatus};
use crate::types::limits::{ADMIT_BUYERS_MAX, DOMAIN_BYTES_MAX, EXCLUDED_DOMAINS_MAX, EXCLUDED_IDS_MAX};
use crate::types::view::ReservationStatus;
use crate::types::{BuyerId, Feature, GroupId, InvalidField, Refusal};

/// Refuses a buyer who may neither enter the draw nor wait for its remaining units.
pub(super) fn check_eligible(
    shard: &Shard,
    id: AccessListId,
    draw: &DrawRecord,
    buyer: &BuyerId,
) -> Result<(), Refusal> {
    if draw.extension.excluded_domains.iter().any(|domain| buyer.is_at_domain(domain)) {
        return Err(conflict_refusal(AccessConflict::Excluded));
    }

    let has_mailbox_limit = draw.settings.extension.one_entry_per_mailbox;
    if !has_mailbox_limit && draw.extension.excluded_count == 0 {
        return Ok(());
    }

    let is_excluded = match shard.entry_of(id, buyer) {
        Some(entry) if entry.status == EntryStatus::Excluded => Some(true),
        Some(_) => return Ok(()),
        None => mailbox_entries(shard, id, buyer).next_back().map(|it| it.status == EntryStatus::Excluded),
    };
    match is_excluded {
        Some(true) => Err(conflict_refusal(AccessConflict::Excluded)),
        Some(false) if has_mailbox_limit => Err(conflict_refusal(AccessConflict::MailboxEntered)),
        _ => Ok(()),
    }
}

/// Refuses a buyer who has not entered the draw, if another id of their mailbox is on one of the group's waitlists.
pub(super) fn check_waitlist_mailbox(
    shard: &Shard,
    id: AccessListId,
    draw: &DrawRecord,
    buyer: &BuyerId,
) -> Result<(), Refusal> {
    if !limits_waitlists(shard, draw) || shard.entry_of(id, buyer).is_some() {
        return Ok(());
    }

    let waitlists = shard.waitlists_of_group(shard.access.list(id).product);
    let mut entries = waitlists.into_iter().flat_map(|list| mailbox_entries(shard, list, buyer));
    if entries.any(|entry| entry.buyer != *buyer) {
        return Err(conflict_refusal(AccessConflict::MailboxEntered));
    }
    Ok(())
}

/// Iterates over the list's entries that share the buyer's mailbox, the excluded ones last.
fn mailbox_entries<'s>(
    shard: &'s Shard,
    list: AccessListId,
    buyer: &BuyerId,
) -> impl DoubleEndedIterator<Item = &'s AccessEntry> + use<'s> {
    let ignores_dots = shard.has(Feature::DrawMailboxes);
    shard.access.mailbox_entries(&shard.hash_key.unwrap_or_default(), list, buyer, ignores_dots)
}

/// Returns a product of the group. Entries must be open, so that the operator cannot know the result.
pub(super) fn exclude(
    shard: &mut Shard,
    group: &GroupId,
    buyers: &[BuyerId],
    domains: &[String],
) -> Result<StorageSlot, Refusal> {
    let count_max = if shard.has(Feature::DrawMailboxes) { EXCLUDED_IDS_MAX } else { ADMIT_BUYERS_MAX };
    let names_nobody = buyers.is_empty() && domains.is_empty();
    if names_nobody || buyers.len() > count_max || buyers.iter().any(BuyerId::is_erased) {
        return Err(Refusal::Invalid(InvalidField::Access(AccessField::Buyers)));
    }
    let product = shard.any_product_of_group(group)?;
    let (id, record) = require_current_draw(shard, product)?;
    check_draw_open(shard, record)?;

    let mut buyers = buyers.to_vec();
    if !domains.is_empty() {
        let all_domains = with_domains(&record.extension.excluded_domains, domains)?;
        shard.access.change_draw(id, |draw| draw.extension.excluded_domains = all_domains);

        let waiters = shard.access.index(id).waiting.iter_from(0);
        let entrants = waiters.map(|waiter| &shard.access.entry(waiter.entry_slot).buyer);
        buyers.extend(entrants.filter(|buyer| domains.iter().any(|it| buyer.is_at_domain(it))).cloned());
    }

    for buyer in &buyers {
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

fn with_domains(old: &[String], new: &[String]) -> Result<Vec<String>, Refusal> {
    let mut all = [old, new].concat();
    all.sort_unstable();
    all.dedup();

    let is_valid = |domain: &String| (1..=DOMAIN_BYTES_MAX).contains(&domain.len());
    if all.len() > EXCLUDED_DOMAINS_MAX || !all.iter().all(is_valid) {
        return Err(Refusal::Invalid(InvalidField::Access(AccessField::Domains)));
    }
    Ok(all)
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
