//! Schedules the lists, and dispatches their due steps to the kind of each.

use super::lists::IMMEDIATELY;
use super::{draw, draw_entrants, queue, waitlist};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::state::access::access_list::{AccessKind, AccessList};
use crate::state::access::access_store::{Access, ListSchedule};
use crate::types::access::{AccessListId, EntryStatus};
use crate::types::limits::{
    ACCESS_STEPS_MIN, ACCESS_STEPS_PER_BATCH, ACCESS_STEPS_PER_MS, PACED_SHUFFLE_STEPS,
};
use crate::types::{DurationMillis, EventPayload, Feature, Proposal, UnixMillis};

/// The steps that one list takes before the next list gets a turn.
const STEPS_PER_TURN: usize = 16;

/// A step that emits events, such as admitting a buyer, takes about this many times as long as other steps.
const EVENT_STEP_COST: usize = 4;

impl Shard {
    /// Recomputes the [`StockSupply`] of each changed product, and the [`ListSchedule`] of each affected
    /// list.
    pub(crate) fn update_access_schedules(&mut self) {
        while let Some(product) = self.products.pop_access_recheck() {
            if let Some(id) = self.waitlist_of(product) {
                self.access.reschedule(id);
            }
            self.update_supply(product);
        }
        while let Some(id) = self.access.lists_to_reschedule.pop() {
            let Some(list) = self.access.get_list(id) else { continue };
            let product = list.product;
            let is_waitlist = matches!(list.kind, AccessKind::Waitlist);
            let schedule = self.schedule_of(list);
            self.access.set_schedule(id, schedule);
            if is_waitlist {
                self.update_supply(product);
            }
        }
    }

    /// Recomputes every supply and schedule, after a change that affects the whole shard.
    pub(in crate::shard) fn reschedule_all_access_lists(&mut self) {
        for product in self.products.snapshot().slots_where(|product| product.tracking.has_access_lists) {
            self.update_supply(product);
        }
        self.access.reschedule_all();
        self.update_access_schedules();
    }

    fn schedule_of(&self, list: &AccessList) -> ListSchedule {
        let index = self.access.index(list.id);
        let mut schedule = match &list.kind {
            AccessKind::Queue(queue) => queue::compute_schedule(self, list, queue),
            AccessKind::Waitlist => waitlist::compute_schedule(self, list),
            AccessKind::Draw(_) if self.is_paused() => ListSchedule::default(),
            AccessKind::Draw(draw) => draw::compute_schedule(draw, index),
            AccessKind::Dropped | AccessKind::Cancelled => {
                ListSchedule { step_at: Some(IMMEDIATELY), ..ListSchedule::default() }
            }
        };
        let oldest_deadline = index
            .other_entries
            .first()
            .map(|oldest| oldest.deadline)
            .filter(|&time| time != UnixMillis::NEVER);
        schedule.purge_at = schedule.purge_at.into_iter().chain(oldest_deadline).min();
        schedule
    }

    /// Removes the oldest ended entry if its retention period is over. Returns whether it did.
    fn purge_oldest_entry(&mut self, id: AccessListId) -> bool {
        let oldest =
            self.access.index(id).other_entries.first().filter(|oldest| oldest.deadline <= self.now).copied();
        oldest.map(|oldest| self.remove_entry(oldest.slot)).is_some()
    }
}

impl ApplyContext<'_> {
    /// Renews the step budget and takes the due steps. Call it at the start of each batch. `elapsed` is the
    /// time since the previous batch.
    pub(in crate::shard) fn begin_access_steps(&mut self, elapsed: DurationMillis, proposals: &[Proposal]) {
        self.shard.access.shuffle_budget = self.shuffle_budget(proposals);

        let steps_for_elapsed_time =
            usize::try_from(elapsed.0).unwrap_or(usize::MAX).saturating_mul(ACCESS_STEPS_PER_MS);
        let budget = steps_for_elapsed_time.clamp(ACCESS_STEPS_MIN, ACCESS_STEPS_PER_BATCH);
        let reserved_budget = budget / 4;
        self.shard.access.step_budget = budget - reserved_budget;
        self.run_due_access_steps();
        let is_exhausted = self.shard.access.step_budget == 0;
        self.shard.access.step_budget += reserved_budget;
        // Spend the remaining quarter of the budget on the lists in reverse order. `lists_with_due_step`
        // returns waitlists first, so many busy waitlists could otherwise starve queues and draws.
        if is_exhausted {
            self.take_due_steps(|lists, now| {
                lists.lists_with_due_step(now).rev().take(lists.step_budget).collect()
            });
        }
    }

    /// Nobody is admitted during a shuffle, so attempts are for other products. Joins do not count, because a crowd goes on
    /// joining, and would delay its own admission.
    pub(super) fn shuffle_budget(&self, proposals: &[Proposal]) -> usize {
        if self.shard.access.is_unused() || !self.shard.has(Feature::PacedShuffles) {
            return usize::MAX;
        }
        match proposals.iter().filter(|it| it.command.reservation_attempt().is_some()).count() {
            0 => usize::MAX,
            attempt_count => PACED_SHUFFLE_STEPS + attempt_count,
        }
    }

    #[inline]
    pub(in crate::shard) fn run_due_access_steps(&mut self) {
        if !self.shard.access.is_unused() {
            self.take_due_steps(|lists, now| {
                lists
                    .lists_with_due_step(now)
                    .chain(lists.lists_with_due_purge(now))
                    .take(lists.step_budget)
                    .collect()
            });
        }
    }

    /// Gives turns to the lists that `due_lists` returns, until none is due or the budget is used up.
    fn take_due_steps(&mut self, due_lists: fn(&Access, UnixMillis) -> Vec<AccessListId>) {
        self.shard.update_access_schedules();
        loop {
            let budget_before = self.shard.access.step_budget;
            for id in due_lists(&self.shard.access, self.now()) {
                for _ in 0..STEPS_PER_TURN {
                    let sequence_before = self.shard.event_sequence;
                    if self.shard.access.step_budget == 0 || !self.run_due_step(id) {
                        break;
                    }
                    let cost = if self.shard.event_sequence == sequence_before { 1 } else { EVENT_STEP_COST };
                    // A step's cost is known only afterwards, so the last one can exceed the budget.
                    self.shard.access.step_budget = self.shard.access.step_budget.saturating_sub(cost);
                    self.shard.update_access_schedules();
                }
            }
            if self.shard.access.step_budget == budget_before {
                return;
            }
        }
    }

    /// Takes the list's next step, and returns whether a step was due.
    fn run_due_step(&mut self, id: AccessListId) -> bool {
        let Some(list) = self.shard.access.get_list(id) else { return false };
        let has_stepped = match list.kind {
            AccessKind::Queue(_) => queue::run_due_step(self, id),
            AccessKind::Waitlist => waitlist::run_due_step(self, id),
            AccessKind::Draw(_) => !self.shard.is_paused() && draw::run_due_step(self.shard, id),
            AccessKind::Dropped | AccessKind::Cancelled => {
                if matches!(list.kind, AccessKind::Cancelled) {
                    self.announce_cancellation_to_first_entry(id);
                }
                if !self.shard.remove_any_entry(id) {
                    self.shard.access.remove_list(id, &mut self.shard.digest);
                }
                true
            }
        };
        has_stepped || self.shard.purge_oldest_entry(id)
    }

    fn announce_cancellation_to_first_entry(&mut self, id: AccessListId) {
        let Some(slot) = self.shard.first_entry(id) else { return };
        let entry = self.shard.access.entry(slot);
        // An admission without a slot is from a presale list, whose buyers may never have come.
        let is_waiting = entry.has_admission_slot()
            || matches!(entry.status, EntryStatus::Waiting | EntryStatus::Offered | EntryStatus::Won);
        if is_waiting && entry.buyer.email_address().is_some() {
            let buyer = entry.buyer.clone();
            let product = self.shard.access.list(id).product;
            self.emit(|shard| EventPayload::WaitCancellation(shard.products.at(product).id.clone(), buyer));
        }
    }

    /// Updates the buyer's entries after `reservation` has stopped holding its units.
    pub(in crate::shard) fn end_entries_of_hold(&mut self, reservation: StorageSlot) {
        draw_entrants::record_outcome(self.shard, reservation);
        waitlist::on_hold_ended(self.shard, reservation);
        queue::on_hold_ended(self.shard, reservation);
    }
}
