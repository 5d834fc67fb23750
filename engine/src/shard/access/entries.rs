//! Adds, changes and ends the entries of a list.

use super::lists::conflict_refusal;
use crate::containers::{NO_SLOT, StorageSlot, hashing};
use crate::shard::Shard;
use crate::state::access::access_list::{AccessEntry, AccessKind, DrawRecord, EntryDetails, PriorityTier};
use crate::types::access::{AccessConflict, AccessListId, EntryStatus};
use crate::types::limits::{
    ACCESS_ENTRIES_MAX, ACCESS_ENTRIES_PER_SHARD, ACCESS_RETENTION, RECORD_RETENTION,
};
use crate::types::{BuyerId, Feature, Refusal, UnixMillis};

/// What a valid request to join would do.
pub(super) enum JoinPlan {
    /// Return the buyer's existing entry.
    ExistingEntry(StorageSlot),
    /// Give the buyer's waitlist entry this smaller quantity.
    LowerQuantity(StorageSlot, u32),
    New {
        /// `None` for a waitlist that does not exist yet.
        list: Option<AccessListId>,
        product: StorageSlot,
        position: EntryPosition,
    },
}

/// The position of a new entry.
pub(super) enum EntryPosition {
    /// Behind the other entries of this priority tier. A list is sorted by tier first.
    EndOfTier(PriorityTier),
    /// At this sort key. A queued buyer who joins a waitlist can keep the sort key of their queue entry.
    AtSortKey(u64),
}

impl Shard {
    pub(super) fn find_entry(&self, list: AccessListId, buyer: &BuyerId) -> Option<StorageSlot> {
        self.access.find_entry(self.hash_key.as_ref()?, list, buyer)
    }

    pub(super) fn entry_of(&self, list: AccessListId, buyer: &BuyerId) -> Option<&AccessEntry> {
        self.find_entry(list, buyer).map(|slot| self.access.entry(slot))
    }

    pub(super) fn first_entry(&self, id: AccessListId) -> Option<StorageSlot> {
        let index = self.access.index(id);
        let non_waiting_slot = index.admitted.first().or(index.other_entries.first()).map(|first| first.slot);
        index.waiting.first().map(|waiter| waiter.entry_slot).or(non_waiting_slot)
    }

    /// Refuses `count` new entries if the list or the shard has no room for them.
    pub(super) fn check_entry_capacity(&self, list: Option<AccessListId>, count: u32) -> Result<(), Refusal> {
        let is_full = |id| {
            self.access.index(id).len() + count as usize > ACCESS_ENTRIES_MAX as usize
                || self.next_entry_number(id) > u32::MAX - count
        };
        if list.is_some_and(is_full) {
            Err(Refusal::ListFull { limit: ACCESS_ENTRIES_MAX })
        } else if self.access.entry_count() + count as usize > ACCESS_ENTRIES_PER_SHARD as usize {
            Err(Refusal::ListFull { limit: ACCESS_ENTRIES_PER_SHARD })
        } else {
            Ok(())
        }
    }

    /// A group's waitlists share their numbers, so that entries of a quota's products have an order.
    pub(super) fn next_entry_number(&self, id: AccessListId) -> u32 {
        let list = self.access.list(id);
        let is_shared = self.has(Feature::Quotas) && matches!(list.kind, AccessKind::Waitlist);
        let others = is_shared.then(|| self.group_lists_of(list.product)).flatten();
        let others = others.into_iter().flat_map(|lists| lists.waitlists.values());
        others.map(|&id| self.access.list(id).next_entry_number).fold(list.next_entry_number, u32::max)
    }

    fn take_entry_number(&mut self, list: AccessListId) -> u64 {
        let number = self.next_entry_number(list);
        self.access.change_list(list).next_entry_number = number.saturating_add(1);
        number.into()
    }

    pub(crate) fn add_entry(&mut self, entry: AccessEntry) -> StorageSlot {
        let slot = self.access.add_entry(&self.hash_key.unwrap_or_default(), entry, &mut self.digest);
        self.note_if_admitted(slot);
        slot
    }

    pub(super) fn change_entry(&mut self, slot: StorageSlot, change: impl FnOnce(&mut AccessEntry)) {
        self.note_if_waitlisted(slot);
        self.access.change_entry(slot, &mut self.digest, change);
        self.note_if_admitted(slot);
    }

    pub(super) fn remove_entry(&mut self, slot: StorageSlot) -> AccessEntry {
        self.note_if_waitlisted(slot);
        self.release_admission_slot(slot);
        self.access.remove_entry(&self.hash_key.unwrap_or_default(), slot, &mut self.digest)
    }

    fn note_if_admitted(&mut self, slot: StorageSlot) {
        let entry = self.access.entry(slot);
        if entry.status == EntryStatus::Admitted && entry.product != NO_SLOT {
            self.change_times
                .note_buyer(hashing::hash_text(&self.hash_key.unwrap_or_default(), &entry.buyer));
        }
    }

    fn note_if_waitlisted(&mut self, slot: StorageSlot) {
        let entry = self.access.entry(slot);
        if entry.status == EntryStatus::Waiting
            && matches!(self.access.list(entry.list).kind, AccessKind::Waitlist)
        {
            self.note_waitlist(entry.product);
        }
    }

    /// Gives an entry its final status. The entry is kept for a day, so that the buyer can read that status.
    pub(super) fn end_entry(&mut self, slot: StorageSlot, status: EntryStatus) {
        self.release_admission_slot(slot);
        let retention = if must_remember(self, slot) { ACCESS_RETENTION } else { RECORD_RETENTION };
        let deadline = self.now.after(retention);
        self.change_entry(slot, |entry| {
            entry.status = status;
            entry.deadline = deadline;
        });
    }

    /// Adds an entry with the status `Waiting`, and removes the buyer's earlier entry in `list`, if any.
    /// Callers must ensure that the earlier entry has ended.
    pub(super) fn add_waiting_entry(
        &mut self,
        list: AccessListId,
        buyer: &BuyerId,
        position: EntryPosition,
        (product, quantity): (StorageSlot, u32),
        details: Option<Box<EntryDetails>>,
    ) -> StorageSlot {
        if let Some(ended) = self.find_entry(list, buyer) {
            self.remove_entry(ended);
        }
        let sort_key = match position {
            EntryPosition::EndOfTier(tier) => tier.sort_key(self.take_entry_number(list)),
            EntryPosition::AtSortKey(key) => key,
        };
        let status = EntryStatus::Waiting;
        let deadline = UnixMillis::NEVER;
        self.add_entry(AccessEntry {
            buyer: buyer.clone(),
            list,
            sort_key,
            status,
            deadline,
            product,
            quantity,
            details,
        })
    }

    /// Handles a repeated join. Returns the existing entry if the product and quantity are the same, and
    /// otherwise refuses.
    pub(super) fn plan_repeated_join(
        &self,
        slot: StorageSlot,
        product: StorageSlot,
        quantity: u32,
    ) -> Result<JoinPlan, Refusal> {
        let entry = self.access.entry(slot);
        let is_same = (entry.product, entry.quantity) == (product, quantity);
        if is_same {
            Ok(JoinPlan::ExistingEntry(slot))
        } else {
            Err(conflict_refusal(AccessConflict::EntryExists))
        }
    }

    /// Frees the admission slot, if any, of the queue entry at storage index `entry_slot`. Call this before
    /// the admission ends.
    pub(super) fn release_admission_slot(&mut self, entry_slot: StorageSlot) {
        let entry = self.access.entry(entry_slot);
        let now = self.now;
        if entry.details().extension.is_unclaimed {
            self.access.change_queue(entry.list, |queue| queue.admission_slots.release_unused(now));
        } else if entry.has_admission_slot() {
            self.access.change_queue(entry.list, |queue| {
                queue.admission_slots.release(now, queue.settings.max_active)
            });
        }
    }

    /// Removes one entry of the list. Returns `false` if the list is empty.
    pub(super) fn remove_any_entry(&mut self, id: AccessListId) -> bool {
        self.first_entry(id).map(|slot| self.remove_entry(slot)).is_some()
    }
}

/// Returns whether this is a waitlist entry that must outlast its usual end. Its buyer has units, and could get more
/// under another tag as soon as the entry is gone.
pub(super) fn must_remember(shard: &Shard, entry: StorageSlot) -> bool {
    let entry = shard.access.entry(entry);
    if !matches!(shard.access.list(entry.list).kind, AccessKind::Waitlist) {
        return false;
    }

    let group = shard.purchase_limit_key(entry.product).group;
    shard.draw_of(entry.product).is_some_and(|(_, draw)| limits_waitlists(shard, draw))
        && entry.buyer.mailbox().is_some()
        && shard.find_buyer(&entry.buyer).is_some_and(|buyer| shard.buyers.units_of_group(buyer, group) > 0)
}

pub(super) fn limits_waitlists(shard: &Shard, draw: &DrawRecord) -> bool {
    shard.has(Feature::DrawMailboxes)
        && draw.is_current_access_mode
        && draw.settings.extension.one_entry_per_mailbox
}
