//! Advancing log time: fires timers, opens and closes sales, and purges expired records.

use smallvec::SmallVec;

use super::Shard;
use super::step::Step;
use super::warm::AHEAD;
use crate::state::{Broken, Slot};
use crate::vocabulary::event::Event;
use crate::vocabulary::limits::RETENTION;
use crate::vocabulary::time::LogTime;

/// The end of the year 9999. Later batch times are clamped to it so that deadlines cannot overflow.
const LATEST: LogTime = LogTime(253_402_300_799_999);

impl Shard {
    /// Advances log time to `now`, never backwards, and fires all due timers in time order.
    pub(super) fn advance(&mut self, now: LogTime, events: Option<&mut Vec<Event>>) {
        self.now = self.now.max(now.min(LATEST));
        self.end_rechecks();
        self.forget_what_is_due();
        let mut step = Step::new(self, events);
        while let Some(at) = step.shard.next_deadline().filter(|&at| at <= step.now()) {
            step.end_holds(at);
            step.turn_windows(at);
        }
    }

    /// Drops the tasks whose recheck period has ended.
    fn end_rechecks(&mut self) {
        while let Some(reservation) = self.agenda.take_end(self.now) {
            if let Some(saga) = self.sagas.find(reservation) {
                self.agenda.note_saga(reservation, saga.is_open(self.now));
            }
            for refund in self.agenda.refunds(reservation).collect::<Vec<_>>() {
                let is_open = self.refunds.at(refund).is_open(self.now);
                self.agenda.note_refund(reservation, refund, is_open);
            }
        }
    }

    /// Purges idempotency records before reservations, because the records refer to them.
    fn forget_what_is_due(&mut self) {
        while let Some(record) = self.memory.take_due(self.now) {
            self.forget(&record);
        }
        loop {
            let due = self.retained_until_now();
            if due.is_empty() {
                return;
            }
            self.warm_removals(&due);
            for slot in due {
                self.timers.release(slot);
                self.forget_reservation(slot);
            }
        }
    }

    /// Returns the first few reservations whose retention has ended.
    fn retained_until_now(&self) -> SmallVec<[Slot; AHEAD]> {
        let is_due = |&slot: &Slot| self.reservations.at(slot).kept_until() <= self.now;
        self.timers.retained().take(AHEAD).take_while(is_due).collect()
    }

    /// Removes a reservation, or retains it for another day if its saga is still open.
    fn forget_reservation(&mut self, slot: Slot) {
        let saga = self.sagas.find(self.reservations.at(slot).id);
        if saga.is_none_or(|saga| !saga.is_open(self.now)) {
            return self.remove_reservation(slot);
        }
        let kept_until = self.now.after(RETENTION);
        self.change_reservation(slot, |reservation| reservation.mark = kept_until.0);
        self.timers.retain(slot);
    }
}

impl Step<'_> {
    /// Times out the holds and payments due at `at`, in id order because slots differ between replicas.
    fn end_holds(&mut self, at: LogTime) {
        let id = |slot: Slot| self.shard.reservations.at(slot).id;
        let mut due = self.shard.timers.at(at).map(|slot| (id(slot), slot)).collect::<Vec<_>>();
        due.sort_unstable();
        for due in due.chunks(AHEAD) {
            self.shard.warm_ends(due.iter().map(|&(_, slot)| slot));
            due.iter().for_each(|&(_, slot)| self.end_by_time(at, slot));
        }
        self.shard.timers.clear(at);
    }

    /// Expires a hold, or lets the saga handle the timeout if a provider payment is in progress.
    fn end_by_time(&mut self, at: LogTime, slot: Slot) {
        let ends_at = self.shard.ends_at(slot);
        let sound = if ends_at == Some(at) { self.check_hold(slot) } else { Err(Broken) };
        self.shard.timers.disarm(at, slot);
        if ends_at.is_none() {
            return self.freeze(self.shard.reservations.at(slot).product);
        }
        if !self.run_out_of_time(at, slot, sound) {
            self.expire(slot, sound);
        }
    }

    fn turn_windows(&mut self, at: LogTime) {
        while let Some(product) = self.shard.products.take_window(at) {
            self.shard.products.change(product);
            self.emit_product(product);
        }
    }
}
