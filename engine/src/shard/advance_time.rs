//! Advances a shard's clock to the timestamp that the leader put on a batch of commands. Advancing fires
//! timers, opens and closes sales, and purges expired records.

use std::collections::BTreeSet;

use smallvec::SmallVec;

use super::context::ApplyContext;
use super::prefetch::PREFETCH_LOOKUP_COUNT;
use super::{Shard, recovery};
use crate::containers::StorageSlot;
use crate::state::InvariantViolation;
use crate::types::limits::{DUE_TIMERS_MAX, RECORD_RETENTION};
use crate::types::view::DueWork;
use crate::types::{Batch, Command, Event, Feature, UnixMillis};

/// The end of the year 9999. Later batch times are clamped to it so that deadlines cannot overflow.
const MAX_TIME: UnixMillis = UnixMillis(253_402_300_799_999);

impl Shard {
    /// Advances the shard's clock to the time of `batch`, never backwards, and fires due timers in time order.
    pub(super) fn advance_time(&mut self, batch: &Batch, events: Option<&mut Vec<Event>>) {
        let elapsed = batch.now.min(MAX_TIME).since(self.now);
        self.now = self.now.after(elapsed);
        self.expire_refund_rechecks();
        self.purge_expired_records();
        self.purge_sign_ins();
        self.purge_account_links();

        // Each proposal adds to the limit, so that expiry keeps up with any rate of new holds.
        let timers_max = self.paced(DUE_TIMERS_MAX + batch.proposals.len());
        let mut ctx = ApplyContext::new(self, events);
        ctx.fire_due_timers(timers_max);
        if ctx.shard.recovery.is_resuming {
            ctx.shard.change_times.note_everything();
            recovery::continue_resume(&mut ctx);
        }

        if ctx.shard.has_overdue_holds() {
            // A waitlist would pass over a buyer whose limit an overdue hold still uses.
            ctx.shard.access.step_budget = 0;
            ctx.shard.update_access_schedules();
        } else {
            ctx.begin_access_steps(elapsed, &batch.proposals);
        }
    }

    /// Returns whether the last batch left some due reservation timers to later batches. Until they have fired, a
    /// refusal that [depends on holds](crate::Refusal::depends_on_holds) must not reach a client.
    #[inline]
    pub fn has_overdue_holds(&self) -> bool {
        self.has_holds_due_by(self.now)
    }

    /// Like [`Shard::has_overdue_holds`], for a time that the log may not have reached.
    #[inline]
    pub fn has_holds_due_by(&self, time: UnixMillis) -> bool {
        self.has(Feature::PacedExpiry)
            && !self.is_paused()
            && self.timers.next_deadline().is_some_and(|deadline| deadline <= time)
    }

    /// Returns what a batch at `time` would end, open and close. It scans the products and the access lists.
    pub fn work_due_by(&self, time: UnixMillis) -> DueWork {
        let timers = self.timers.deadline_counts().take_while(|&(deadline, _)| deadline <= time);
        let mut due =
            DueWork { reservation_count: timers.map(|(_, count)| count as u64).sum(), ..DueWork::default() };

        let note = |names: &mut BTreeSet<String>, name: &str, at: Option<UnixMillis>| {
            if at.is_some_and(|at| self.now < at && at <= time) && names.len() < DueWork::NAMES_MAX {
                names.insert(name.to_owned());
            }
        };
        for product in self.products.iter_by_id().filter(|product| !product.archived) {
            note(&mut due.opening, product.id.group(), Some(product.terms.opens_at));
            note(&mut due.closing, product.id.group(), product.terms.closes_at);
        }

        for list in self.access.lists() {
            if let Some(queue) = list.queue() {
                note(&mut due.opening, &queue.group, queue.settings.opens_at);
                let admitted = self.access.index(list.id).admitted.iter();
                due.admission_count += admitted.take_while(|entry| entry.deadline <= time).count() as u64;
            } else if let Some(draw) = list.draw() {
                note(&mut due.opening, &draw.group, draw.settings.opens_at);
                note(&mut due.closing, &draw.group, Some(draw.settings.closes_at));
            }
        }
        due
    }

    /// Returns `timers_max` if the rules let a batch leave due timers.
    pub(super) fn paced(&self, timers_max: usize) -> usize {
        if self.has(Feature::PacedExpiry) { timers_max } else { usize::MAX }
    }

    /// Stops polling the payment provider about succeeded refunds whose polling period has ended. Such
    /// refunds are polled for a while because they can still fail at the buyer's bank.
    fn expire_refund_rechecks(&mut self) {
        while let Some(reservation) = self.pending_payment_tasks.pop_expired_refund_poll(self.now) {
            if let Some(saga) = self.sagas.find(reservation) {
                self.pending_payment_tasks.update_payment_saga(reservation, saga.is_open(self.now));
            }
            for refund in self.pending_payment_tasks.open_refunds(reservation).collect::<Vec<_>>() {
                let is_open = self.refunds.at(refund).is_open(self.now);
                self.pending_payment_tasks.update_refund(reservation, refund, is_open);
            }
        }
    }

    /// Purges idempotency records before reservations, because idempotency records refer to reservations.
    fn purge_expired_records(&mut self) {
        while let Some(record) = self.idempotency.pop_expired(self.now) {
            self.release_idempotency_record(&record);
        }
        loop {
            let due = self.next_purgeable_reservations();
            if due.is_empty() {
                return;
            }
            self.prefetch_removals(&due);
            for slot in due {
                self.timers.end_retention(slot);
                self.purge_reservation(slot);
            }
        }
    }

    /// Returns up to [`PREFETCH_LOOKUP_COUNT`] reservations whose retention period has ended.
    fn next_purgeable_reservations(&self) -> SmallVec<StorageSlot, PREFETCH_LOOKUP_COUNT> {
        let is_due = |&slot: &StorageSlot| self.reservations.at(slot).retained_until() <= self.now;
        self.timers.retained_slots().take(PREFETCH_LOOKUP_COUNT).take_while(is_due).collect()
    }

    /// Removes a reservation, or retains it for another day if a call to the payment provider is still
    /// needed.
    fn purge_reservation(&mut self, slot: StorageSlot) {
        let saga = self.sagas.find(self.reservations.at(slot).id);
        if saga.is_none_or(|saga| !saga.is_open(self.now)) {
            return self.remove_reservation_and_saga(slot);
        }
        let retained_until = self.now.after(RECORD_RETENTION);
        self.change_reservation(slot, |reservation| reservation.sequence_or_purge_time = retained_until.0);
        self.timers.start_retention(slot);
    }
}

impl ApplyContext<'_> {
    fn fire_due_timers(&mut self, timers_max: usize) {
        let mut timers_left = if self.shard.is_paused() { 0 } else { timers_max };
        loop {
            let timeout = self.shard.timers.next_deadline().filter(|_| timers_left > 0);
            let next = timeout.into_iter().chain(self.shard.products.next_sale_timer_at()).min();
            let Some(deadline) = next.filter(|&deadline| deadline <= self.now()) else { return };

            // Timers with the same key fire together, so more can fire than were left.
            timers_left = timers_left.saturating_sub(self.fire_reservation_timers(deadline, timers_left));
            self.open_and_close_sales(deadline);
        }
    }

    /// Fires the overdue timers of the reservation that `command` is about, so that nobody can pay or extend it.
    pub(super) fn fire_overdue_timers_of(&mut self, command: &Command) {
        let Some(slot) = command.target_reservation().and_then(|id| self.shard.reservations.find(id)) else {
            return;
        };

        let mut fired_at = None;
        while let Some(deadline) = self.shard.reservation_deadline(slot)
            && deadline <= self.now()
            && fired_at < Some(deadline)
        {
            self.fire_reservation_timer(deadline, slot);
            fired_at = Some(deadline);
        }
    }

    /// Times out about `count_max` of the reservations that are due at `due_at`, and returns their number.
    ///
    /// All replicas must use the same order, so this sorts by reservation id. Storage slots would not work, because
    /// they differ between replicas.
    pub(super) fn fire_reservation_timers(&mut self, due_at: UnixMillis, count_max: usize) -> usize {
        let keys = self.shard.timers.first_keys(due_at, count_max);
        let slots = keys.iter().flat_map(|&key| self.shard.timers.slots(key));
        let mut due: Vec<_> = slots.map(|slot| (self.shard.reservations.at(slot).id, slot)).collect();
        due.sort_unstable();

        for due in due.chunks(PREFETCH_LOOKUP_COUNT) {
            self.shard.prefetch_timeouts(due.iter().map(|&(_, slot)| slot));
            for &(_, slot) in due.iter() {
                self.fire_reservation_timer(due_at, slot);
            }
        }

        for key in keys {
            self.shard.timers.clear(key);
        }
        due.len()
    }

    /// Expires a reservation. If a card payment for it is in progress, the payment saga handles the timeout
    /// instead.
    fn fire_reservation_timer(&mut self, due_at: UnixMillis, slot: StorageSlot) {
        let deadline = self.shard.reservation_deadline(slot);
        let hold_check =
            if deadline == Some(due_at) { self.check_hold_invariants(slot) } else { Err(InvariantViolation) };
        self.shard.disarm_timer(due_at, slot);
        if deadline.is_none() {
            return self.freeze_product(self.shard.reservations.at(slot).product_slot);
        }
        if !self.on_payment_timer(due_at, slot, hold_check) {
            self.expire_hold(slot, hold_check);
        }
    }

    fn open_and_close_sales(&mut self, due_at: UnixMillis) {
        while let Some(product) = self.shard.products.pop_sale_timer(due_at) {
            self.shard.change_times.note_sale_timer();
            self.shard.products.mark_changed_mut(product);
            self.emit_product_event(product);
        }
    }
}
