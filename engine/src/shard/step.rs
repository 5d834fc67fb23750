//! The context in which a command or timer is applied.

use super::Shard;
use crate::state::memory::{Act, Record};
use crate::state::{Broken, NONE, Slot};
use crate::vocabulary::event::{Event, Fact};
use crate::vocabulary::idempotency::Fingerprint;
use crate::vocabulary::limits::{KEYS_PER_SHARD_OF_OPERATORS, RETENTION};
use crate::vocabulary::outcome::Done;
use crate::vocabulary::refusal::Refusal;
use crate::vocabulary::time::LogTime;

/// The shard being mutated, the optional event sink, and per-command state.
pub(crate) struct Step<'a> {
    pub(crate) shard: &'a mut Shard,
    pub(crate) events: Option<&'a mut Vec<Event>>,
    /// The command's idempotency key.
    pub(crate) key: Option<Fingerprint>,
    /// Whether the key was already used for a different request.
    pub(crate) key_is_taken: bool,
    /// The keyed hash of the attempt's buyer, if prefetching already computed it.
    pub(crate) buyer_hash: Option<u64>,
    /// The number of reservation events emitted so far.
    pub(crate) told_of_reservations: u32,
}

/// The object that a command's idempotency record refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum About {
    /// A reservation. The record counts against its buyer's key limit.
    Reservation(Slot),
    /// A refund. The record counts against the key limit of the order's buyer.
    Refund(Slot),
    /// An operator or internal command. The whole result is stored.
    Operation,
}

/// A command handler's result and its target, or a refusal.
pub(crate) type Effect = Result<(Done, About), Refusal>;

impl<'a> Step<'a> {
    pub(crate) fn new(shard: &'a mut Shard, events: Option<&'a mut Vec<Event>>) -> Step<'a> {
        Step { shard, events, key: None, key_is_taken: false, buyer_hash: None, told_of_reservations: 0 }
    }

    pub(crate) fn now(&self) -> LogTime {
        self.shard.now
    }

    /// Emits an event. The payload is built only if the caller or an outbox consumer needs it.
    pub(crate) fn emit(&mut self, fact: impl FnOnce(&Shard) -> Fact) {
        self.shard.sequence += 1;
        let is_kept = self.shard.outbox.has_consumers();
        if self.events.is_none() && !is_kept {
            return;
        }
        let event = Event { sequence: self.shard.sequence, at: self.shard.now, fact: fact(self.shard) };
        if is_kept {
            self.shard.keep_event(&event);
        }
        if let Some(events) = &mut self.events {
            events.push(event);
        }
    }

    /// Refuses a new key if the buyer has reached the key limit. Commands that a buyer can repeat
    /// indefinitely check this. Commands that end or complete a hold do not.
    pub(crate) fn key_fits_buyer(&self, buyer: Option<Slot>) -> Result<(), Refusal> {
        self.shard.key_fits_buyer(self.key.is_some(), buyer)
    }

    /// Refuses a new key if the operators have reached their shared key limit.
    pub(crate) fn key_fits_operators(&self) -> Result<(), Refusal> {
        let is_full = self.shard.memory.of_operators() >= KEYS_PER_SHARD_OF_OPERATORS;
        if self.key.is_some() && is_full { Err(Refusal::TooManyKeys) } else { Ok(()) }
    }

    /// Refuses a key that was already used for a different request.
    pub(crate) fn key_is_free(&self) -> Result<(), Refusal> {
        if self.key_is_taken { Err(Refusal::KeyReused) } else { Ok(()) }
    }

    /// Takes a product off sale after an invariant violation.
    pub(crate) fn freeze(&mut self, product: Slot) {
        if !self.shard.products.at(product).frozen {
            self.shard.products.change(product).frozen = true;
            self.emit_product(product);
        }
    }

    /// Refuses the command if the product is frozen.
    pub(crate) fn not_frozen(&self, product: Slot) -> Result<(), Refusal> {
        if self.shard.products.at(product).frozen { Err(Refusal::SalePaused) } else { Ok(()) }
    }

    /// Freezes the product and refuses the command if `result` is an invariant violation.
    pub(crate) fn or_freeze<T>(&mut self, product: Slot, found: Result<T, Broken>) -> Result<T, Refusal> {
        found.map_err(|Broken| {
            self.freeze(product);
            Refusal::SalePaused
        })
    }

    pub(crate) fn emit_product(&mut self, product: Slot) {
        self.emit(|shard| Fact::Product(Box::new(shard.products.at(product).view(shard.now))));
    }

    pub(crate) fn emit_reservation(&mut self, slot: Slot) {
        self.told_of_reservations += 1;
        self.emit(|shard| Fact::Reservation(Box::new(shard.reservation_view(slot))));
    }

    pub(crate) fn emit_order(&mut self, slot: Slot) {
        self.emit(|shard| Fact::Order(Box::new(shard.order_view(slot))));
    }

    pub(crate) fn emit_refund(&mut self, slot: Slot) {
        self.emit(|shard| Fact::Refund(Box::new(shard.refund_view(slot))));
    }

    /// Stores the result under the command's idempotency key. A buyer at the key limit can still end or
    /// confirm a hold, but the result is not stored. A retry then finds the reservation already in its new
    /// state.
    pub(crate) fn remember(&mut self, done: &Done, about: About) {
        let Some(key) = self.key else { return };
        let (owner, subject) = match about {
            About::Reservation(slot) => (self.shard.reservations.at(slot).buyer, slot),
            About::Refund(slot) => {
                let order = self.shard.refunds.at(slot).order;
                (self.shard.orders.at(order).buyer, slot)
            }
            About::Operation => (NONE, self.shard.memory.keep(done.clone())),
        };
        if owner != NONE && self.key_fits_buyer(Some(owner)).is_err() {
            return;
        }
        if let About::Reservation(slot) = about {
            self.keep_longer(slot);
        }
        let record = Record { key, at: self.shard.now, subject, owner, act: act(done) };
        self.shard.add_record(record);
    }

    /// Retains a final reservation for at least as long as an idempotency record created now.
    pub(crate) fn keep_longer(&mut self, slot: Slot) {
        let kept_until = self.shard.now.after(RETENTION);
        let reservation = self.shard.reservations.at(slot);
        if reservation.status.is_live() || reservation.kept_until() == kept_until {
            return;
        }
        self.shard.change_reservation(slot, |reservation| reservation.mark = kept_until.0);
        self.shard.timers.retain(slot);
    }
}

fn act(done: &Done) -> Act {
    match done {
        Done::Internal | Done::Product { .. } | Done::Adjusted(_) | Done::Group(_) => Act::Kept,
        Done::Reserved(_) => Act::Reserved,
        Done::Ordered(_) => Act::Ordered,
        Done::Cancelled(_) => Act::Cancelled,
        Done::CheckedOut { .. } => Act::CheckedOut,
        Done::Confirmed(_) => Act::Confirmed,
        Done::Released(_) => Act::Released,
        Done::ReleasedToExpired(_) => Act::ReleasedToExpired,
        Done::Refunded(_) => Act::Refunded,
        Done::PaymentBegun { attempt, .. } => Act::PaymentBegun(*attempt),
        Done::RefundBegun(_) => Act::RefundBegun,
    }
}
