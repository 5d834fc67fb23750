//! Stores a shard's access lists and their indexes. An access list holds the buyers' entries of one queue,
//! waitlist or draw.

use std::collections::{BTreeMap, BTreeSet};

use super::access_list::{AccessEntry, AccessKind, AccessList, DrawRecord, GateRecord, QueueRecord};
use super::admitted_filter::AdmittedFilter;
use super::gate_visitors::VisitorIndex;
use super::waiting_buyers::{SortedWaiters, Waiter};
use crate::containers::hash_index::HashIndex;
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::containers::{NO_SLOT, StorageSlot, hashing};
use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::access::{AccessListId, EntryStatus};
use crate::types::{BuyerId, GroupId, UnixMillis};

/// The keyed hash of an entry's mailbox, whether the entry is excluded, and its slot.
type MailboxKey = (u64, bool, StorageSlot);

/// An entry in an index by deadline. Sort keys are unique within a list, so the slot, which can differ between
/// replicas, never decides the order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryByDeadline {
    pub(crate) deadline: UnixMillis,
    pub(crate) sort_key: u64,
    pub(crate) slot: StorageSlot,
}

impl EntryByDeadline {
    fn new(entry: &AccessEntry, slot: StorageSlot) -> EntryByDeadline {
        EntryByDeadline { deadline: entry.deadline, sort_key: entry.sort_key, slot }
    }
}

/// A list's entries by status.
#[derive(Default)]
pub(crate) struct AccessIndex {
    list_slot: StorageSlot,
    pub(crate) waiting: SortedWaiters,
    /// Entries of buyers whom a queue has admitted.
    pub(crate) admitted: BTreeSet<EntryByDeadline>,
    /// Entries that are neither waiting nor admitted.
    pub(crate) other_entries: BTreeSet<EntryByDeadline>,
    /// Empty unless the list is a gate.
    pub(crate) visitors: VisitorIndex,
    /// The entries of a draw or a waitlist, under each of their [`mailbox_hashes`].
    mailboxes: BTreeSet<MailboxKey>,
    /// The list's contribution to the state hash as of the last [`Access::flush_digests`].
    flushed_digest: u64,
    schedule: ListSchedule,
}

impl AccessIndex {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len() as usize + self.admitted.len() + self.other_entries.len()
    }

    fn add(&mut self, entry: &AccessEntry, entry_slot: StorageSlot) {
        if entry.product == NO_SLOT {
            self.visitors.count(entry, entry_slot, 1);
        }

        let entries = match entry.status {
            EntryStatus::Waiting => {
                let waiter = Waiter { sort_key: entry.sort_key, entry_slot, quantity: entry.quantity };
                return self.waiting.insert(waiter);
            }
            EntryStatus::Admitted => &mut self.admitted,
            _ => &mut self.other_entries,
        };
        let is_new = entries.insert(EntryByDeadline::new(entry, entry_slot));
        debug_assert!(is_new, "an entry is indexed once");
    }

    fn remove(&mut self, entry: &AccessEntry, slot: StorageSlot) {
        if entry.product == NO_SLOT {
            self.visitors.count(entry, slot, -1);
        }

        let entries = match entry.status {
            EntryStatus::Waiting => return self.waiting.remove(entry.sort_key),
            EntryStatus::Admitted => &mut self.admitted,
            _ => &mut self.other_entries,
        };
        let was_indexed = entries.remove(&EntryByDeadline::new(entry, slot));
        debug_assert!(was_indexed, "an entry does not change while it is indexed");
    }
}

/// When a list next has work to do. The schedule is derived from the state, so snapshots do not store it.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ListSchedule {
    /// When the list's next step is due. A step is work that needs no command, such as admitting a buyer.
    pub(crate) step_at: Option<UnixMillis>,
    /// When old entries can be deleted. Deletion can wait for the next batch of commands, so this time does
    /// not wake an idle shard.
    pub(crate) purge_at: Option<UnixMillis>,
    /// Whether the list waits for a command from the Raft leader, such as one with the seed to shuffle a
    /// queue.
    pub(crate) needs_leader_command: bool,
}

/// The availability of a product's units to the buyers in its product group's queue. The variants are ordered
/// from best to worst for a waiting buyer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StockSupply {
    Available,
    /// Units are reserved but unpaid, or are not on sale yet.
    AvailableLater,
    SoldOut,
    SaleEnded,
}

/// A product group's current lists. Lists that are being deleted are not included.
#[derive(Default)]
pub(crate) struct ProductGroupLists {
    pub(crate) queue: Option<AccessListId>,
    pub(crate) draw: Option<AccessListId>,
    pub(crate) waitlists: BTreeMap<StorageSlot, AccessListId>,
    /// The products whose free units were enough for a waiting buyer when their supply was last set.
    pub(crate) owing_products: BTreeSet<StorageSlot>,
    /// The supply of each product in the group. The set is sorted, so the best supply is found without a
    /// scan.
    supplies: BTreeSet<(StockSupply, StorageSlot)>,
}

impl ProductGroupLists {
    /// Returns the best supply among the group's products.
    pub(crate) fn best_supply(&self) -> StockSupply {
        self.supplies.first().map_or(StockSupply::SaleEnded, |&(supply, _)| supply)
    }

    /// Returns whether the product's supply changed.
    pub(crate) fn set_supply(&mut self, product_slot: StorageSlot, supply: StockSupply) -> bool {
        let is_changed = self.supplies.insert((supply, product_slot));
        let all_supplies = [
            StockSupply::Available,
            StockSupply::AvailableLater,
            StockSupply::SoldOut,
            StockSupply::SaleEnded,
        ];
        for other in all_supplies.into_iter().filter(|&other| is_changed && other != supply) {
            self.supplies.remove(&(other, product_slot));
        }
        is_changed
    }
}

/// All queues, waitlists and draws of a shard.
#[derive(Default)]
pub(crate) struct Access {
    lists: PagedSlab<AccessList>,
    entries: PagedSlab<AccessEntry>,
    next_list_id: AccessListId,
    entries_by_buyer: HashIndex,
    pub(crate) admitted_buyers: AdmittedFilter,
    /// A product of each group whose queue or draw has changed since the node last asked.
    pub(crate) unreported_groups: BTreeSet<StorageSlot>,
    indexes: BTreeMap<AccessListId, AccessIndex>,
    /// The lists of each product group, by the group's number within this shard.
    pub(crate) groups: BTreeMap<u32, ProductGroupLists>,
    pub(crate) gates: BTreeMap<GroupId, AccessListId>,
    /// The lists, ordered by [`ListSchedule::step_at`].
    by_step_time: BTreeSet<(UnixMillis, AccessListId)>,
    /// The lists, ordered by [`ListSchedule::purge_at`].
    by_purge_time: BTreeSet<(UnixMillis, AccessListId)>,
    /// The lists for which [`ListSchedule::needs_leader_command`] is set.
    pub(crate) lists_awaiting_leader: BTreeSet<AccessListId>,
    /// The lists whose schedule may be outdated.
    pub(crate) lists_to_reschedule: Vec<AccessListId>,
    /// The lists whose record changed since the last [`Access::flush_digests`].
    lists_with_stale_digest: BTreeSet<AccessListId>,
    /// The number of list steps that may still run during the current batch of commands.
    pub(crate) step_budget: usize,
    /// How many of those steps may shuffle an entry.
    pub(crate) shuffle_budget: usize,
}

impl Access {
    /// Returns whether the shard has never had a list.
    pub(crate) fn is_unused(&self) -> bool {
        self.next_list_id == 0
    }

    pub(crate) fn entry_count(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn non_empty_lists(&self) -> impl Iterator<Item = AccessListId> {
        self.indexes.iter().filter(|(_, index)| index.len() > 0).map(|(&id, _)| id)
    }

    pub(crate) fn lists(&self) -> impl Iterator<Item = &AccessList> {
        self.indexes.values().map(|index| self.lists.at(index.list_slot))
    }

    pub(crate) fn get_list(&self, id: AccessListId) -> Option<&AccessList> {
        self.indexes.get(&id).map(|index| self.lists.at(index.list_slot))
    }

    /// Panics if the list does not exist. A list id taken from an entry or a product group is safe to pass,
    /// because a list is removed only after all such references are gone.
    pub(crate) fn index(&self, id: AccessListId) -> &AccessIndex {
        &self.indexes[&id]
    }

    pub(crate) fn list(&self, id: AccessListId) -> &AccessList {
        self.lists.at(self.index(id).list_slot)
    }

    pub(crate) fn next_list_id(&self) -> AccessListId {
        self.next_list_id
    }

    pub(crate) fn set_next_list_id(&mut self, next_list_id: AccessListId, state_hash: &mut DigestSum) {
        state_hash.replace(digest_of_next_list_id(self.next_list_id), digest_of_next_list_id(next_list_id));
        self.next_list_id = next_list_id;
    }

    pub(crate) fn add_list(&mut self, list: AccessList) {
        let id = list.id;
        self.indexes.insert(id, AccessIndex { list_slot: self.lists.insert(list), ..AccessIndex::default() });
        self.change_list(id);
    }

    pub(crate) fn change_list(&mut self, id: AccessListId) -> &mut AccessList {
        self.lists_with_stale_digest.insert(id);
        self.reschedule(id);

        let list = self.lists.at_mut(self.indexes[&id].list_slot);
        if list.product != NO_SLOT && matches!(list.kind, AccessKind::Queue(_) | AccessKind::Draw(_)) {
            self.unreported_groups.insert(list.product);
        }
        list
    }

    pub(crate) fn change_queue(&mut self, id: AccessListId, change: impl FnOnce(&mut QueueRecord)) {
        if let AccessKind::Queue(queue) = &mut self.change_list(id).kind {
            change(queue);
        }
    }

    pub(crate) fn change_gate(&mut self, id: AccessListId, change: impl FnOnce(&mut GateRecord)) {
        self.change_queue(id, |queue| change(queue.gate.0.get_or_insert_default()));
    }

    pub(crate) fn change_draw(&mut self, id: AccessListId, change: impl FnOnce(&mut DrawRecord)) {
        if let AccessKind::Draw(draw) = &mut self.change_list(id).kind {
            change(draw);
        }
    }

    /// Removes a list that was marked for deletion and has no entries left.
    pub(crate) fn remove_list(&mut self, id: AccessListId, state_hash: &mut DigestSum) {
        self.set_schedule(id, ListSchedule::default());
        self.lists_with_stale_digest.remove(&id);
        if let Some(index) = self.indexes.remove(&id) {
            state_hash.subtract(index.flushed_digest);
            self.lists.remove(index.list_slot);
        }
    }

    /// Updates the state hash for the lists whose record has changed since the last call.
    pub(crate) fn flush_digests(&mut self, state_hash: &mut DigestSum) {
        while let Some(index) =
            self.lists_with_stale_digest.pop_first().and_then(|id| self.indexes.get_mut(&id))
        {
            let digest = self.lists.at(index.list_slot).digest();
            state_hash.replace(std::mem::replace(&mut index.flushed_digest, digest), digest);
        }
    }

    pub(crate) fn find_entry(
        &self,
        hash_key: &[u8; 16],
        list: AccessListId,
        buyer: &str,
    ) -> Option<StorageSlot> {
        self.entries_by_buyer.find(entry_hash(hash_key, list, buyer), |slot| {
            let entry = self.entries.at(slot);
            entry.list == list && &*entry.buyer == buyer
        })
    }

    /// Iterates over the entries of a draw or a waitlist that share the buyer's mailbox, the excluded ones last.
    pub(crate) fn mailbox_entries<'s>(
        &'s self,
        hash_key: &[u8; 16],
        list: AccessListId,
        buyer: &BuyerId,
        ignores_dots: bool,
    ) -> impl DoubleEndedIterator<Item = &'s AccessEntry> + use<'s> {
        let [with_dots, without_dots] = mailbox_hashes(hash_key, buyer);
        let hash = without_dots.filter(|_| ignores_dots).or(with_dots);

        let index = &self.index(list).mailboxes;
        let keys = hash.map(|hash| index.range((hash, false, 0)..=(hash, true, StorageSlot::MAX)));
        keys.into_iter().flatten().map(|&(_, _, slot)| self.entries.at(slot))
    }

    pub(crate) fn get_entry(&self, slot: StorageSlot) -> Option<&AccessEntry> {
        self.entries.get(slot)
    }

    pub(crate) fn entry(&self, slot: StorageSlot) -> &AccessEntry {
        self.entries.at(slot)
    }

    /// Adds an entry. No other entry of the list may have the same buyer or sort key.
    pub(crate) fn add_entry(
        &mut self,
        hash_key: &[u8; 16],
        entry: AccessEntry,
        state_hash: &mut DigestSum,
    ) -> StorageSlot {
        // Do not index the entry if the buyer's personal data was erased. All such buyers share one
        // placeholder id, so their entries would overload one hash bucket.
        let hash = (!entry.buyer.is_erased()).then(|| entry_hash(hash_key, entry.list, &entry.buyer));
        let slot = self.entries.insert(entry);
        if let Some(hash) = hash {
            self.entries_by_buyer.insert(hash, slot);
        }

        let entry = self.entries.at(slot);
        let kind = self.get_list(entry.list).map(|list| &list.kind);
        if matches!(kind, Some(AccessKind::Draw(_) | AccessKind::Waitlist))
            && let Some(index) = self.indexes.get_mut(&entry.list)
        {
            index.mailboxes.extend(mailbox_keys(hash_key, entry, slot));
        }

        self.index_entry(slot, state_hash);
        slot
    }

    /// Changes an entry and updates its indexes. `change` must not change the entry's buyer or list, or exclude it.
    pub(crate) fn change_entry(
        &mut self,
        slot: StorageSlot,
        state_hash: &mut DigestSum,
        change: impl FnOnce(&mut AccessEntry),
    ) {
        self.unindex_entry(slot, state_hash);
        change(self.entries.at_mut(slot));
        self.index_entry(slot, state_hash);
    }

    pub(crate) fn remove_entry(
        &mut self,
        hash_key: &[u8; 16],
        slot: StorageSlot,
        state_hash: &mut DigestSum,
    ) -> AccessEntry {
        self.unindex_entry(slot, state_hash);
        let entry = self.entries.remove(slot).expect("the entry was just read");
        self.entries_by_buyer.remove(entry_hash(hash_key, entry.list, &entry.buyer), slot);

        if let Some(index) = self.indexes.get_mut(&entry.list).filter(|index| !index.mailboxes.is_empty()) {
            for key in mailbox_keys(hash_key, &entry, slot) {
                index.mailboxes.remove(&key);
            }
        }
        entry
    }

    fn index_entry(&mut self, slot: StorageSlot, state_hash: &mut DigestSum) {
        let entry = self.entries.at(slot);
        state_hash.add(entry.digest());
        if admits_to_products(entry) {
            self.admitted_buyers.count(&entry.buyer, 1);
        }
        self.indexes.entry(entry.list).and_modify(|index| index.add(entry, slot));
        self.reschedule(entry.list);
    }

    fn unindex_entry(&mut self, slot: StorageSlot, state_hash: &mut DigestSum) {
        let entry = self.entries.at(slot);
        state_hash.subtract(entry.digest());
        if admits_to_products(entry) {
            self.admitted_buyers.count(&entry.buyer, -1);
        }
        self.indexes.entry(entry.list).and_modify(|index| index.remove(entry, slot));
        self.reschedule(entry.list);
    }

    pub(crate) fn reschedule(&mut self, id: AccessListId) {
        if self.lists_to_reschedule.last() != Some(&id) {
            self.lists_to_reschedule.push(id);
        }
    }

    pub(crate) fn reschedule_all(&mut self) {
        self.lists_to_reschedule.extend(self.indexes.keys());
    }

    pub(crate) fn set_schedule(&mut self, id: AccessListId, new: ListSchedule) {
        let Some(index) = self.indexes.get_mut(&id).filter(|index| index.schedule != new) else { return };
        let old = std::mem::replace(&mut index.schedule, new);
        for (times, old, new) in [
            (&mut self.by_step_time, old.step_at, new.step_at),
            (&mut self.by_purge_time, old.purge_at, new.purge_at),
        ] {
            if let Some(time) = old {
                times.remove(&(time, id));
            }
            times.extend(new.map(|time| (time, id)));
        }
        if new.needs_leader_command {
            self.lists_awaiting_leader.insert(id);
        } else {
            self.lists_awaiting_leader.remove(&id);
        }
    }

    pub(crate) fn next_step_time(&self) -> Option<UnixMillis> {
        self.by_step_time.first().map(|&(time, _)| time)
    }

    pub(crate) fn next_purge_time(&self) -> Option<UnixMillis> {
        self.by_purge_time.first().map(|&(time, _)| time)
    }

    /// Iterates over the lists that have a step due, earliest first.
    pub(crate) fn lists_with_due_step(
        &self,
        now: UnixMillis,
    ) -> impl DoubleEndedIterator<Item = AccessListId> {
        self.by_step_time.range(..=(now, AccessListId::MAX)).map(|&(_, id)| id)
    }

    pub(crate) fn lists_with_due_purge(&self, now: UnixMillis) -> impl Iterator<Item = AccessListId> {
        self.by_purge_time.range(..=(now, AccessListId::MAX)).map(|&(_, id)| id)
    }

    pub(crate) fn snapshot(&self) -> AccessSnapshot {
        AccessSnapshot {
            lists: self.lists.snapshot(),
            entries: self.entries.snapshot(),
            next_list_id: self.next_list_id,
        }
    }
}

#[derive(Clone, Default)]
pub(crate) struct AccessSnapshot {
    pub(crate) lists: SlabSnapshot<AccessList>,
    pub(crate) entries: SlabSnapshot<AccessEntry>,
    pub(crate) next_list_id: AccessListId,
}

impl AccessSnapshot {
    /// Recomputes the access lists' contribution to the shard's state hash.
    pub(crate) fn digest(&self) -> u64 {
        let digests =
            self.lists.iter().map(AccessList::digest).chain(self.entries.iter().map(AccessEntry::digest));
        digests.fold(digest_of_next_list_id(self.next_list_id), u64::wrapping_add)
    }
}

/// Returns the contribution of `next_list_id` to the state hash. Zero contributes nothing, so a shard that
/// never had a list has the same hash as in releases without access lists.
fn digest_of_next_list_id(next_list_id: AccessListId) -> u64 {
    if next_list_id == 0 {
        0
    } else {
        DigestMixer::new(DigestKind::AccessListCount).mix_u64(next_list_id.into()).finish()
    }
}

/// A gate's entries have no product.
fn admits_to_products(entry: &AccessEntry) -> bool {
    entry.status == EntryStatus::Admitted && entry.product != NO_SLOT
}

/// Returns the hash of the buyer's mailbox, and a second one for a Gmail address. Rules before 6 use only the first.
fn mailbox_hashes(hash_key: &[u8; 16], buyer: &BuyerId) -> [Option<u64>; 2] {
    let hash = |mailbox: String| hashing::hash_text(hash_key, &mailbox);
    // The inversion keeps `s.am@gmail.com` out of the first hash of `sam@gmail.com`.
    [buyer.mailbox().map(hash), buyer.gmail_mailbox().map(|mailbox| !hash(mailbox))]
}

fn mailbox_keys(
    hash_key: &[u8; 16],
    entry: &AccessEntry,
    slot: StorageSlot,
) -> impl Iterator<Item = MailboxKey> + use<> {
    let is_excluded = entry.status == EntryStatus::Excluded;
    mailbox_hashes(hash_key, &entry.buyer).into_iter().flatten().map(move |hash| (hash, is_excluded, slot))
}

fn entry_hash(hash_key: &[u8; 16], list: AccessListId, buyer: &str) -> u64 {
    hashing::hash_text(hash_key, buyer) ^ hashing::hash_random_bits(list.into())
}
