//! Fair access: the three kinds of list that decide which buyers get units. A queue is a waiting room that
//! admits buyers to a group of products. A waitlist offers a product's freed units to buyers in order. A draw
//! is a lottery for a group's units. An entry is one buyer's record in a list, and a [`Slot`] is the index at
//! which an entry, a product or another record is stored.
//!
//! Commands add and remove entries. Everything else, such as an admission or an offer, is a step: a change
//! that each replica derives from the state, without a command. Due steps run at the start of each batch and
//! after each command, up to a budget per batch. While steps remain, [`Shard::next_deadline`] makes the
//! leader propose further batches.

mod commands;
mod draw;
mod mode;
mod queue;
mod views;
mod waitlist;

pub(super) use commands::run;
pub use views::DrawSnapshot;

use super::Shard;
use super::context::ApplyContext;
use crate::state::Slot;
use crate::state::access::{Access, GroupLists, Schedule, Supply};
use crate::state::access_list::{Draw, Entry, List, ListKind, Queue};
use crate::types::access::{AccessConflict, AccessEvent, EntryStatus, ListId, ModeKind};
use crate::types::limits::{
    ACCESS_STEPS_MIN, ACCESS_STEPS_PER_BATCH, ACCESS_STEPS_PER_MS, ENTRIES_PER_SHARD, LIST_ENTRIES_MAX,
    RETENTION,
};
use crate::types::{BuyerId, ConflictState, EventPayload, GroupId, LogDuration, LogTime, Refusal};

/// The time of a step that is due regardless of the clock.
const IMMEDIATELY: LogTime = LogTime(0);

/// The steps that one list takes before the next list gets a turn.
const STEPS_PER_TURN: usize = 16;

/// An admission or an offer, with its events, takes about this many times as long as another step.
const EVENT_STEP_COST: usize = 4;

fn conflict(conflict: AccessConflict) -> Refusal {
    Refusal::Conflict(ConflictState::Access(conflict))
}

impl Shard {
    /// Refuses a reservation unless the product's group is in open mode, or its queue has admitted the buyer.
    pub(super) fn check_admitted(&self, product: Slot, buyer: &BuyerId) -> Result<(), Refusal> {
        let is_admitted = |place: &Entry| place.status == EntryStatus::Admitted && self.now < place.deadline;
        match (self.mode_of(product), self.queue_of(product)) {
            (ModeKind::Open, _) => Ok(()),
            (_, Some((id, _))) if self.entry_of(id, buyer).is_some_and(is_admitted) => Ok(()),
            (mode, _) => Err(Refusal::NotAdmitted(mode)),
        }
    }

    /// Refuses to change the stock, price or limits of a product whose draw has closed and is not over.
    pub(super) fn check_not_drawing(&self, product: Slot) -> Result<(), Refusal> {
        let phase = self.draw_of(product).map(|(_, draw)| draw.progress.phase);
        phase
            .filter(|phase| phase.freezes_products())
            .map_or(Ok(()), |phase| Err(conflict(AccessConflict::DrawPhase(phase))))
    }

    /// Refuses to split a product's stock over shards (lanes) if its group has a queue or a draw. Those lists
    /// control only this shard's units.
    pub(super) fn check_lanes_allowed(&self, group: &str) -> Result<(), Refusal> {
        let member = self.products.first_of_group(group);
        let is_open = member.is_none_or(|member| self.mode_of(member) == ModeKind::Open);
        if is_open { Ok(()) } else { Err(conflict(AccessConflict::Lanes)) }
    }

    /// Returns whether the buyer waits in a list, is admitted, or has an entry in an undecided draw.
    pub(super) fn has_open_entry(&self, buyer: &BuyerId) -> bool {
        let is_open = |id| {
            let list = self.access.list(id);
            self.entry_of(id, buyer).is_some_and(|entry| match (&list.kind, entry.status) {
                (ListKind::Dropped, _) => false,
                (ListKind::Queue(_), EntryStatus::Waiting) => {
                    self.supply_of_group(list.product) != Supply::Ended
                }
                (ListKind::Waitlist, EntryStatus::Waiting) => self.sale_end(list.product).is_none(),
                (_, status) => matches!(status, EntryStatus::Waiting | EntryStatus::Admitted),
            })
        };
        self.access.non_empty_lists().any(is_open)
    }

    /// Removes a buyer's entries. A draw keeps the entry without the buyer's id, because the draw's proof
    /// needs the entry.
    pub(super) fn erase_entries(&mut self, buyer: &BuyerId) {
        let entries = self.access.non_empty_lists().filter_map(|id| self.find_entry(id, buyer));
        for slot in entries.collect::<Vec<_>>() {
            let entry = self.remove_entry(slot);
            if self.access.list(entry.list).draw().is_some() {
                self.add_entry(Entry { buyer: BuyerId::erased(), ..entry });
            }
        }
    }

    /// Stores a list as the current queue or draw of its group, or as the current waitlist of its product.
    /// Returns the list that it replaces.
    pub(crate) fn register_list(&mut self, list: List) -> Option<ListId> {
        let (id, product) = (list.id, list.product);
        self.products.watch_group(product);
        let group = self.access.groups.entry(self.products.at(product).group).or_default();
        let replaced = match list.kind {
            ListKind::Queue(_) => group.queue.replace(id),
            ListKind::Waitlist => group.waitlists.insert(product, id),
            ListKind::Draw(_) => group.draw.replace(id),
            ListKind::Dropped => None,
        };
        self.access.add_list(list);
        replaced
    }

    /// Recomputes the [`Supply`] of each changed product, and the [`Schedule`] of each affected list.
    pub(crate) fn schedule_access(&mut self) {
        while let Some(product) = self.products.pop_touched() {
            self.waitlist_of(product).into_iter().for_each(|id| self.access.reschedule(id));
            self.update_supply(product);
        }
        while let Some(id) = self.access.unscheduled.pop() {
            let Some(list) = self.access.get(id) else { continue };
            let (product, is_waitlist) = (list.product, matches!(list.kind, ListKind::Waitlist));
            let schedule = self.schedule_of(list);
            self.access.set_schedule(id, schedule);
            if is_waitlist {
                self.update_supply(product);
            }
        }
    }

    fn update_supply(&mut self, slot: Slot) {
        let product = self.products.at(slot);
        let is_on_sale = self.now >= product.terms.opens_at && !product.paused && !product.frozen;
        let supply = if self.sale_end(slot).is_some() {
            Supply::Ended
        } else if is_on_sale && self.unclaimed_units(slot) > 0 {
            Supply::Free
        } else if self.now < product.terms.opens_at || product.stock.available > 0 || product.stock.held > 0 {
            Supply::Later
        } else {
            Supply::SoldOut
        };
        let Some(group) = self.access.groups.get_mut(&product.group) else { return };
        if group.set_supply(slot, supply)
            && let Some(queue) = group.queue
        {
            self.access.reschedule(queue);
        }
    }

    fn schedule_of(&self, list: &List) -> Schedule {
        let index = self.access.index(list.id);
        let mut schedule = match &list.kind {
            ListKind::Queue(queue) => queue::schedule(self, list, queue),
            ListKind::Waitlist => waitlist::schedule(self, list),
            ListKind::Draw(draw) => draw::schedule(draw, index),
            ListKind::Dropped => Schedule { step_at: Some(IMMEDIATELY), ..Schedule::default() },
        };
        let oldest = index.others.first().map(|&(time, ..)| time).filter(|&time| time != LogTime::NEVER);
        schedule.purge_at = schedule.purge_at.into_iter().chain(oldest).min();
        schedule
    }

    /// Returns when the product was archived or closed, if it was.
    fn sale_end(&self, product: Slot) -> Option<LogTime> {
        let product = self.products.at(product);
        let archived_at = product.archived.then(|| product.archived_at.unwrap_or_default());
        archived_at.or(product.terms.closes_at.filter(|&closes_at| closes_at <= self.now))
    }

    fn lists_of(&self, product: Slot) -> Option<&GroupLists> {
        self.access.groups.get(&self.products.at(product).group)
    }

    fn supply_of_group(&self, product: Slot) -> Supply {
        self.lists_of(product).map_or(Supply::Ended, GroupLists::supply)
    }

    fn queue_of(&self, product: Slot) -> Option<(ListId, &Queue)> {
        let id = self.lists_of(product)?.queue?;
        Some((id, self.access.list(id).queue()?))
    }

    fn draw_of(&self, product: Slot) -> Option<(ListId, &Draw)> {
        let id = self.lists_of(product)?.draw?;
        Some((id, self.access.list(id).draw()?))
    }

    fn waitlist_of(&self, product: Slot) -> Option<ListId> {
        self.lists_of(product)?.waitlists.get(&product).copied()
    }

    fn mode_of(&self, product: Slot) -> ModeKind {
        if self.queue_of(product).is_some() {
            ModeKind::Queue
        } else if self.draw_of(product).is_some_and(|(_, draw)| draw.is_enforced) {
            ModeKind::Draw
        } else {
            ModeKind::Open
        }
    }

    /// Returns any product of the group.
    fn find_group(&self, group: &GroupId) -> Result<Slot, Refusal> {
        self.products.first_of_group(group).ok_or(Refusal::NotFound)
    }

    fn find_entry(&self, list: ListId, buyer: &BuyerId) -> Option<Slot> {
        self.access.find(self.secret.as_ref()?, list, buyer)
    }

    fn entry_of(&self, list: ListId, buyer: &BuyerId) -> Option<&Entry> {
        self.find_entry(list, buyer).map(|slot| self.access.entry(slot))
    }

    /// Refuses `count` new entries if the list or the shard has no room for them.
    fn check_room(&self, list: Option<ListId>, count: u32) -> Result<(), Refusal> {
        let is_full = |id| {
            self.access.index(id).len() + count as usize > LIST_ENTRIES_MAX as usize
                || self.access.list(id).next_number > u32::MAX - count
        };
        if list.is_some_and(is_full) {
            Err(Refusal::ListFull { limit: LIST_ENTRIES_MAX })
        } else if self.access.entry_count() + count as usize > ENTRIES_PER_SHARD as usize {
            Err(Refusal::ListFull { limit: ENTRIES_PER_SHARD })
        } else {
            Ok(())
        }
    }

    /// Creates a list, and drops the list that it replaces.
    fn create_list(&mut self, product: Slot, kind: ListKind) -> ListId {
        let id = self.access.next_list();
        self.access.set_next_list(id.wrapping_add(1), &mut self.digest);
        if let Some(replaced) = self.register_list(List { id, product, next_number: 0, kind }) {
            self.access.change_list(replaced).kind = ListKind::Dropped;
        }
        id
    }

    fn drop_list(&mut self, id: ListId) {
        let list = self.access.change_list(id);
        let product = list.product;
        list.kind = ListKind::Dropped;
        if let Some(group) = self.access.groups.get_mut(&self.products.at(product).group) {
            group.queue.take_if(|queue| *queue == id);
            group.draw.take_if(|draw| *draw == id);
            if group.waitlists.get(&product) == Some(&id) {
                group.waitlists.remove(&product);
            }
        }
        self.update_supply(product);
    }

    fn take_entry_number(&mut self, list: ListId) -> u64 {
        let list = self.access.change_list(list);
        let number = list.next_number;
        list.next_number = number.wrapping_add(1);
        number.into()
    }

    pub(crate) fn add_entry(&mut self, entry: Entry) -> Slot {
        self.access.add_entry(&self.secret.unwrap_or_default(), entry, &mut self.digest)
    }

    fn change_entry(&mut self, slot: Slot, change: impl FnOnce(&mut Entry)) {
        self.access.change_entry(slot, &mut self.digest, change);
    }

    fn remove_entry(&mut self, slot: Slot) -> Entry {
        self.release_slot(slot);
        self.access.remove_entry(&self.secret.unwrap_or_default(), slot, &mut self.digest)
    }

    /// Gives an entry its final status. The buyer can read it for a day.
    fn end_entry(&mut self, slot: Slot, status: EntryStatus) {
        self.release_slot(slot);
        let deadline = self.now.after(RETENTION);
        self.change_entry(slot, |entry| (entry.status, entry.deadline) = (status, deadline));
    }
}

impl ApplyContext<'_> {
    /// Renews the budget and takes the due steps. Call it at the start of each batch, with the time since the
    /// previous batch.
    pub(super) fn begin_access_steps(&mut self, elapsed: LogDuration) {
        let earned = usize::try_from(elapsed.0).unwrap_or(usize::MAX).saturating_mul(ACCESS_STEPS_PER_MS);
        let budget = earned.clamp(ACCESS_STEPS_MIN, ACCESS_STEPS_PER_BATCH);
        let reserved = budget / 4;
        self.shard.access.budget = budget - reserved;
        self.run_due_access_steps();
        let is_exhausted = self.shard.access.budget == 0;
        self.shard.access.budget += reserved;
        // Waitlists come first in the usual order. Spend the reserved budget in reverse order, so that many
        // busy waitlists cannot starve queues and draws.
        if is_exhausted {
            self.take_due_steps(|access, now| access.due_steps(now).rev().take(access.budget).collect());
        }
    }

    #[inline]
    pub(super) fn run_due_access_steps(&mut self) {
        if !self.shard.access.is_unused() {
            self.take_due_steps(|access, now| {
                access.due_steps(now).chain(access.due_purges(now)).take(access.budget).collect()
            });
        }
    }

    /// Gives turns to the lists that `due_lists` returns, until none is due or the budget is used up.
    fn take_due_steps(&mut self, due_lists: fn(&Access, LogTime) -> Vec<ListId>) {
        self.shard.schedule_access();
        loop {
            let budget_before = self.shard.access.budget;
            for id in due_lists(&self.shard.access, self.now()) {
                for _ in 0..STEPS_PER_TURN {
                    let sequence_before = self.shard.event_sequence;
                    if self.shard.access.budget == 0 || !self.step(id) {
                        break;
                    }
                    let cost = if self.shard.event_sequence == sequence_before { 1 } else { EVENT_STEP_COST };
                    self.shard.access.budget = self.shard.access.budget.saturating_sub(cost);
                    self.shard.schedule_access();
                }
            }
            if self.shard.access.budget == budget_before {
                return;
            }
        }
    }

    /// Takes the list's next step, and returns whether a step was due.
    fn step(&mut self, id: ListId) -> bool {
        let Some(list) = self.shard.access.get(id) else { return false };
        let has_stepped = match list.kind {
            ListKind::Queue(_) => queue::step(self, id),
            ListKind::Waitlist => waitlist::step(self, id),
            ListKind::Draw(_) => draw::step(self.shard, id),
            ListKind::Dropped => {
                if !self.shard.remove_any_entry(id) {
                    self.shard.access.remove_list(id, &mut self.shard.digest);
                }
                true
            }
        };
        has_stepped || self.shard.purge_oldest_entry(id)
    }

    /// Updates the queue place or the waitlist entry of a buyer whose hold has just ended.
    pub(super) fn end_entries_of_hold(&mut self, reservation: Slot) {
        waitlist::on_hold_ended(self.shard, reservation);
        queue::on_hold_ended(self.shard, reservation);
    }

    fn emit_entry(&mut self, slot: Slot) {
        self.emit(|shard| {
            let entry = shard.access.entry(slot);
            EventPayload::Access(Box::new(AccessEvent {
                list: shard.list_name(entry.list),
                buyer: entry.buyer.clone(),
                entry: shard.entry_view(entry),
            }))
        });
    }
}

impl Shard {
    /// Removes one entry of the list. Returns `false` if the list is empty.
    fn remove_any_entry(&mut self, id: ListId) -> bool {
        let index = self.access.index(id);
        let timed = index.admitted.first().or(index.others.first()).map(|&(.., slot)| slot);
        let slot = index.waiting.first().map(|waiter| waiter.slot).or(timed);
        slot.map(|slot| self.remove_entry(slot)).is_some()
    }

    /// Removes the oldest ended entry if its retention period is over. Returns whether it did.
    fn purge_oldest_entry(&mut self, id: ListId) -> bool {
        let oldest = self.access.index(id).others.first().filter(|&&(time, ..)| time <= self.now).copied();
        oldest.map(|(.., slot)| self.remove_entry(slot)).is_some()
    }
}
