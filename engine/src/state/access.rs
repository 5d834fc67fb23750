//! Storage for a shard's queues, waitlists and draws (lotteries), with the indexes that are derived from
//! their records. Each of the three is a *list* of buyers' entries, and together they control buyers'
//! *access* to stock.
//!
//! A *step* is work that follows from the state and needs no command, such as admitting a buyer. A `Slot` is
//! a record's index in storage.

use std::collections::{BTreeMap, BTreeSet};

use super::access_list::{Draw, Entry, List, ListKind, Queue};
use super::digest::{DigestSum, Kind, Mixer};
use super::hash_index::HashIndex;
use super::pages::{Pages, PagesSnapshot};
use super::waiting::{Waiter, Waiting};
use super::{Slot, hashing};
use crate::types::LogTime;
use crate::types::access::{EntryStatus, ListId};

/// A list's entries by status.
#[derive(Default)]
pub(crate) struct ListIndex {
    slot: Slot,
    pub(crate) waiting: Waiting,
    /// Admitted entries as (deadline, key, slot). Keys are unique, so slots never decide the order.
    pub(crate) admitted: BTreeSet<(LogTime, u64, Slot)>,
    /// All other entries, in the same form.
    pub(crate) others: BTreeSet<(LogTime, u64, Slot)>,
    /// The list's contribution to the state hash as of the last [`Access::flush_digests`].
    flushed_digest: u64,
    schedule: Schedule,
}

impl ListIndex {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len() as usize + self.admitted.len() + self.others.len()
    }

    fn add(&mut self, entry: &Entry, slot: Slot) {
        match entry.status {
            EntryStatus::Waiting => {
                self.waiting.insert(Waiter { key: entry.key, slot, quantity: entry.quantity });
            }
            EntryStatus::Admitted => _ = self.admitted.insert((entry.deadline, entry.key, slot)),
            _ => _ = self.others.insert((entry.deadline, entry.key, slot)),
        }
    }

    fn remove(&mut self, entry: &Entry, slot: Slot) {
        match entry.status {
            EntryStatus::Waiting => self.waiting.remove(entry.key),
            EntryStatus::Admitted => _ = self.admitted.remove(&(entry.deadline, entry.key, slot)),
            _ => _ = self.others.remove(&(entry.deadline, entry.key, slot)),
        }
    }
}

/// When a list next needs attention. It depends only on the state, so a snapshot need not store it.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Schedule {
    /// When the list's next step is due.
    pub(crate) step_at: Option<LogTime>,
    /// When old entries can be deleted. Deletion can wait for the next batch, so this time does not wake an
    /// idle shard.
    pub(crate) purge_at: Option<LogTime>,
    /// Whether the list waits for a command from the leader, such as the seed of a shuffle.
    pub(crate) needs_leader: bool,
}

/// The availability of a product's units, as it affects the queue of the product's group. Declared from best
/// to worst for a waiting buyer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Supply {
    Free,
    /// Units are held, or are not on sale yet.
    Later,
    SoldOut,
    Ended,
}

/// A product group's current lists, without the dropped ones.
#[derive(Default)]
pub(crate) struct GroupLists {
    pub(crate) queue: Option<ListId>,
    pub(crate) draw: Option<ListId>,
    pub(crate) waitlists: BTreeMap<Slot, ListId>,
    /// Every product of the group, so that the best supply is found without a scan.
    supplies: BTreeSet<(Supply, Slot)>,
}

impl GroupLists {
    /// Returns the best supply among the group's products.
    pub(crate) fn supply(&self) -> Supply {
        self.supplies.first().map_or(Supply::Ended, |&(supply, _)| supply)
    }

    /// Returns whether the product's supply changed.
    pub(crate) fn set_supply(&mut self, product: Slot, supply: Supply) -> bool {
        let is_changed = self.supplies.insert((supply, product));
        let all = [Supply::Free, Supply::Later, Supply::SoldOut, Supply::Ended];
        for other in all.into_iter().filter(|&other| is_changed && other != supply) {
            self.supplies.remove(&(other, product));
        }
        is_changed
    }
}

/// All queues, waitlists and draws of a shard.
#[derive(Default)]
pub(crate) struct Access {
    lists: Pages<List>,
    entries: Pages<Entry>,
    next_list: ListId,
    by_buyer: HashIndex,
    indexes: BTreeMap<ListId, ListIndex>,
    /// The lists of each product group, by the group's number within this shard.
    pub(crate) groups: BTreeMap<u32, GroupLists>,
    /// The lists, ordered by [`Schedule::step_at`].
    steps: BTreeSet<(LogTime, ListId)>,
    /// The lists, ordered by [`Schedule::purge_at`].
    purges: BTreeSet<(LogTime, ListId)>,
    /// The lists for which [`Schedule::needs_leader`] is set.
    pub(crate) leader_tasks: BTreeSet<ListId>,
    /// The lists whose schedule may be outdated.
    pub(crate) unscheduled: Vec<ListId>,
    /// The lists whose record changed in this batch.
    dirty: BTreeSet<ListId>,
    /// The number of steps that the current batch may still take.
    pub(crate) budget: usize,
}

impl Access {
    /// Returns whether the shard has never had a list.
    pub(crate) fn is_unused(&self) -> bool {
        self.next_list == 0
    }

    pub(crate) fn entry_count(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn non_empty_lists(&self) -> impl Iterator<Item = ListId> {
        self.indexes.iter().filter(|(_, index)| index.len() > 0).map(|(&id, _)| id)
    }

    pub(crate) fn get(&self, id: ListId) -> Option<&List> {
        self.indexes.get(&id).map(|index| self.lists.at(index.slot))
    }

    /// Panics if the list does not exist. A list is removed only after its entries, and once no group refers
    /// to it.
    pub(crate) fn index(&self, id: ListId) -> &ListIndex {
        &self.indexes[&id]
    }

    pub(crate) fn list(&self, id: ListId) -> &List {
        self.lists.at(self.index(id).slot)
    }

    pub(crate) fn next_list(&self) -> ListId {
        self.next_list
    }

    pub(crate) fn set_next_list(&mut self, next_list: ListId, state_hash: &mut DigestSum) {
        state_hash.replace(digest_of_next_list(self.next_list), digest_of_next_list(next_list));
        self.next_list = next_list;
    }

    pub(crate) fn add_list(&mut self, list: List) {
        let id = list.id;
        self.indexes.insert(id, ListIndex { slot: self.lists.insert(list), ..ListIndex::default() });
        self.change_list(id);
    }

    pub(crate) fn change_list(&mut self, id: ListId) -> &mut List {
        self.dirty.insert(id);
        self.reschedule(id);
        self.lists.at_mut(self.indexes[&id].slot)
    }

    pub(crate) fn change_queue(&mut self, id: ListId, change: impl FnOnce(&mut Queue)) {
        if let ListKind::Queue(queue) = &mut self.change_list(id).kind {
            change(queue);
        }
    }

    pub(crate) fn change_draw(&mut self, id: ListId, change: impl FnOnce(&mut Draw)) {
        if let ListKind::Draw(draw) = &mut self.change_list(id).kind {
            change(draw);
        }
    }

    /// Removes a dropped list that has no entries left.
    pub(crate) fn remove_list(&mut self, id: ListId, state_hash: &mut DigestSum) {
        self.set_schedule(id, Schedule::default());
        self.dirty.remove(&id);
        if let Some(index) = self.indexes.remove(&id) {
            state_hash.subtract(index.flushed_digest);
            self.lists.remove(index.slot);
        }
    }

    /// Updates the state hash for the lists whose record has changed since the last call.
    pub(crate) fn flush_digests(&mut self, state_hash: &mut DigestSum) {
        while let Some(index) = self.dirty.pop_first().and_then(|id| self.indexes.get_mut(&id)) {
            let digest = self.lists.at(index.slot).digest();
            state_hash.replace(std::mem::replace(&mut index.flushed_digest, digest), digest);
        }
    }

    pub(crate) fn find(&self, secret: &[u8; 16], list: ListId, buyer: &str) -> Option<Slot> {
        self.by_buyer.find(entry_hash(secret, list, buyer), |slot| {
            let entry = self.entries.at(slot);
            entry.list == list && &*entry.buyer == buyer
        })
    }

    pub(crate) fn get_entry(&self, slot: Slot) -> Option<&Entry> {
        self.entries.get(slot)
    }

    pub(crate) fn entry(&self, slot: Slot) -> &Entry {
        self.entries.at(slot)
    }

    /// Adds an entry. Its buyer and its key must be new to its list.
    pub(crate) fn add_entry(&mut self, secret: &[u8; 16], entry: Entry, state_hash: &mut DigestSum) -> Slot {
        // Erased buyers all share one placeholder id. Indexing their entries would overload one hash bucket.
        let hash = (!entry.buyer.is_erased()).then(|| entry_hash(secret, entry.list, &entry.buyer));
        let slot = self.entries.insert(entry);
        hash.into_iter().for_each(|hash| self.by_buyer.insert(hash, slot));
        self.index_entry(slot, state_hash);
        slot
    }

    /// Changes an entry and updates its indexes. `change` must not change the entry's buyer or list.
    pub(crate) fn change_entry(
        &mut self,
        slot: Slot,
        state_hash: &mut DigestSum,
        change: impl FnOnce(&mut Entry),
    ) {
        self.unindex_entry(slot, state_hash);
        change(self.entries.at_mut(slot));
        self.index_entry(slot, state_hash);
    }

    pub(crate) fn remove_entry(
        &mut self,
        secret: &[u8; 16],
        slot: Slot,
        state_hash: &mut DigestSum,
    ) -> Entry {
        self.unindex_entry(slot, state_hash);
        let entry = self.entries.remove(slot).expect("the entry was just read");
        self.by_buyer.remove(entry_hash(secret, entry.list, &entry.buyer), slot);
        entry
    }

    fn index_entry(&mut self, slot: Slot, state_hash: &mut DigestSum) {
        let entry = self.entries.at(slot);
        state_hash.add(entry.digest());
        self.indexes.entry(entry.list).and_modify(|index| index.add(entry, slot));
        self.reschedule(entry.list);
    }

    fn unindex_entry(&mut self, slot: Slot, state_hash: &mut DigestSum) {
        let entry = self.entries.at(slot);
        state_hash.subtract(entry.digest());
        self.indexes.entry(entry.list).and_modify(|index| index.remove(entry, slot));
        self.reschedule(entry.list);
    }

    pub(crate) fn reschedule(&mut self, id: ListId) {
        if self.unscheduled.last() != Some(&id) {
            self.unscheduled.push(id);
        }
    }

    pub(crate) fn set_schedule(&mut self, id: ListId, new: Schedule) {
        let Some(index) = self.indexes.get_mut(&id).filter(|index| index.schedule != new) else { return };
        let old = std::mem::replace(&mut index.schedule, new);
        for (times, old, new) in
            [(&mut self.steps, old.step_at, new.step_at), (&mut self.purges, old.purge_at, new.purge_at)]
        {
            old.into_iter().for_each(|time| _ = times.remove(&(time, id)));
            times.extend(new.map(|time| (time, id)));
        }
        if new.needs_leader {
            self.leader_tasks.insert(id);
        } else {
            self.leader_tasks.remove(&id);
        }
    }

    pub(crate) fn next_step(&self) -> Option<LogTime> {
        self.steps.first().map(|&(time, _)| time)
    }

    pub(crate) fn next_purge(&self) -> Option<LogTime> {
        self.purges.first().map(|&(time, _)| time)
    }

    /// Iterates over the lists that have a step due, earliest first.
    pub(crate) fn due_steps(&self, now: LogTime) -> impl DoubleEndedIterator<Item = ListId> {
        self.steps.range(..=(now, ListId::MAX)).map(|&(_, id)| id)
    }

    pub(crate) fn due_purges(&self, now: LogTime) -> impl Iterator<Item = ListId> {
        self.purges.range(..=(now, ListId::MAX)).map(|&(_, id)| id)
    }

    pub(crate) fn snapshot(&self) -> AccessSnapshot {
        AccessSnapshot {
            lists: self.lists.snapshot(),
            entries: self.entries.snapshot(),
            next_list: self.next_list,
        }
    }
}

#[derive(Clone, Default)]
pub(crate) struct AccessSnapshot {
    pub(crate) lists: PagesSnapshot<List>,
    pub(crate) entries: PagesSnapshot<Entry>,
    pub(crate) next_list: ListId,
}

impl AccessSnapshot {
    /// Recomputes the contribution to the state hash.
    pub(crate) fn digest(&self) -> u64 {
        let digests = self.lists.iter().map(List::digest).chain(self.entries.iter().map(Entry::digest));
        digests.fold(digest_of_next_list(self.next_list), u64::wrapping_add)
    }
}

/// Returns the list counter's contribution to the state hash. A counter of zero contributes nothing, so a
/// shard without lists has the same hash as in earlier releases.
fn digest_of_next_list(next_list: ListId) -> u64 {
    if next_list == 0 { 0 } else { Mixer::new(Kind::AccessListCount).word(next_list.into()).finish() }
}

fn entry_hash(secret: &[u8; 16], list: ListId, buyer: &str) -> u64 {
    hashing::of_text(secret, buyer) ^ hashing::of_random(list.into())
}
