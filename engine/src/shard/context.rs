//! The context in which a shard applies a command or timer.

use super::Shard;
use crate::codec::{self, OmittedIfDefault};
use crate::containers::{NO_SLOT, StorageSlot};
use crate::state::InvariantViolation;
use crate::state::idempotency::{IdempotencyRecord, ResultKind};
use crate::types::command::Reserve;
use crate::types::limits::{OPERATOR_IDEMPOTENCY_KEYS_PER_SHARD, RECORD_RETENTION};
use crate::types::marks::OrderMarks;
use crate::types::{
    CommandSuccess, Event, EventBlock, EventPayload, Feature, IdempotencyFingerprint, Refusal, UnixMillis,
};

pub(crate) struct ApplyContext<'a> {
    pub(crate) shard: &'a mut Shard,
    pub(crate) events: Option<&'a mut Vec<Event>>,
    /// The fingerprint of the command's idempotency key, if it has a key.
    pub(crate) idempotency_key: Option<IdempotencyFingerprint>,
    /// Whether the key was already used for a different request.
    pub(crate) is_key_reused: bool,
    /// The keyed hash of the buyer's id. It is set only for a reservation request whose buyer was prefetched
    /// into the CPU cache, and saves hashing the id again.
    pub(crate) buyer_hash: Option<u64>,
    /// The number of reservation events emitted so far.
    pub(crate) reservation_event_count: u32,
    /// The marks in the latest event of the order that [`ApplyContext::announcing_marks`] watches.
    pub(crate) announced_marks: (OrderMarks, bool),
}

/// The object that a command's idempotency record refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdempotencyTarget {
    /// A reservation. The record counts against the buyer's limit on idempotency keys.
    Reservation(StorageSlot),
    /// A refund. The record counts against the key limit of the order's buyer.
    Refund(StorageSlot),
    /// A buyer's entry in an access list. The record stores the whole result, and counts against the key
    /// limit of the buyer in this slot.
    Buyer(StorageSlot),
    /// An operator's command or an internal command. The record stores the whole result.
    Admin,
}

/// A command handler's result together with the object that the result refers to, or a refusal.
pub(crate) type HandlerResult = Result<(CommandSuccess, IdempotencyTarget), Refusal>;

/// The result of a successful command that has no response.
pub(crate) const OK_NO_RESPONSE: HandlerResult = Ok((CommandSuccess::NoResponse, IdempotencyTarget::Admin));

impl<'a> ApplyContext<'a> {
    pub(crate) fn new(shard: &'a mut Shard, events: Option<&'a mut Vec<Event>>) -> ApplyContext<'a> {
        ApplyContext {
            shard,
            events,
            idempotency_key: None,
            is_key_reused: false,
            buyer_hash: None,
            reservation_event_count: 0,
            announced_marks: Default::default(),
        }
    }

    pub(crate) fn now(&self) -> UnixMillis {
        self.shard.now
    }

    /// Emits an event. The payload is built only if the caller or an event consumer needs it.
    pub(crate) fn emit(&mut self, payload: impl FnOnce(&Shard) -> EventPayload) {
        self.shard.event_sequence += 1;
        // Events are stored only if there are consumers. State machine version 2 also skips the events that
        // are already on disk (up to `journaled_through`). Version 1 cannot skip them, because it keeps its
        // events in the outbox, which must be the same on every replica.
        let should_store = self.shard.outbox.has_consumers()
            && (self.shard.event_sequence > self.shard.journaled_through
                || !self.shard.has(Feature::Journal));
        if self.events.is_none() && !should_store {
            return;
        }
        let event = newest_event(self.shard, payload(self.shard));
        if should_store {
            EventBlock::append(&mut self.shard.event_blocks, &event);
            if !self.shard.has(Feature::Journal) {
                self.shard.outbox.append(&event, &mut self.shard.digest);
            }
        }
        if let Some(events) = &mut self.events {
            events.push(event);
        }
    }

    /// Refuses a new idempotency key if the buyer has too many recorded keys. Only the commands that a buyer
    /// can repeat indefinitely call this check, so a buyer at the limit can still cancel, confirm or abandon
    /// a purchase.
    pub(crate) fn check_buyer_idempotency_key_limit(
        &self,
        buyer: Option<StorageSlot>,
    ) -> Result<(), Refusal> {
        self.shard.check_buyer_idempotency_key_limit(self.idempotency_key.is_some(), buyer)
    }

    /// Refuses a new idempotency key if the shard has reached its limit on keys for operator commands.
    pub(crate) fn check_operator_idempotency_key_limit(&self) -> Result<(), Refusal> {
        let is_full = self.shard.idempotency.operator_key_count() >= OPERATOR_IDEMPOTENCY_KEYS_PER_SHARD;
        if self.idempotency_key.is_some() && is_full { Err(Refusal::TooManyKeys) } else { Ok(()) }
    }

    pub(crate) fn check_idempotency_key_unused(&self) -> Result<(), Refusal> {
        if self.is_key_reused { Err(Refusal::KeyReused) } else { Ok(()) }
    }

    /// Takes a product off sale after an invariant violation.
    pub(crate) fn freeze_product(&mut self, product_slot: StorageSlot) {
        if !self.shard.products.at(product_slot).frozen {
            self.shard.products.mark_changed_mut(product_slot).frozen = true;
            self.emit_product_event(product_slot);
        }
    }

    pub(crate) fn check_not_frozen(&self, product_slot: StorageSlot) -> Result<(), Refusal> {
        if self.shard.products.at(product_slot).frozen { Err(Refusal::SalePaused) } else { Ok(()) }
    }

    /// Freezes the product and refuses the command if `result` is an invariant violation.
    pub(crate) fn freeze_on_violation<T>(
        &mut self,
        product_slot: StorageSlot,
        result: Result<T, InvariantViolation>,
    ) -> Result<T, Refusal> {
        result.map_err(|InvariantViolation| {
            self.freeze_product(product_slot);
            Refusal::SalePaused
        })
    }

    /// Emits a product event. If the product's stock is split over several shards (lanes), only lane 0 emits
    /// the event, so that consumers see one product.
    pub(crate) fn emit_product_event(&mut self, product_slot: StorageSlot) {
        if self.shard.products.at(product_slot).lane_index() == 0 {
            self.shard.quotas.update_products(&mut self.shard.products);
            self.emit(|shard| {
                EventPayload::Product(Box::new(shard.products.at(product_slot).view_across_lanes(shard.now)))
            });
        }
    }

    pub(crate) fn emit_reservation_event(&mut self, slot: StorageSlot) {
        self.reservation_event_count += 1;
        self.emit(|shard| EventPayload::Reservation(Box::new(shard.reservation_view(slot))));
    }

    /// Like [`ApplyContext::emit_reservation_event`], for the hold that `command` has just created. The journal gets
    /// the event of a hold without details without a view.
    ///
    /// `is_repeat` means that the previous event is that of a hold with the same product, quantity and time.
    pub(crate) fn emit_new_hold_event(&mut self, slot: StorageSlot, command: &Reserve, is_repeat: bool) {
        const RESERVATION_PAYLOAD: u8 = 2;
        const NONE: u8 = 0;
        let is_journaled = self.shard.has(Feature::Journal)
            && self.shard.outbox.has_consumers()
            && self.shard.event_sequence >= self.shard.journaled_through;
        if !is_journaled || (!is_repeat && self.shard.reservations.at(slot).optional.details().is_some()) {
            return self.emit_reservation_event(slot);
        }

        self.reservation_event_count += 1;
        self.shard.event_sequence += 1;
        let Shard { event_sequence, now, .. } = *self.shard;
        let full_event = |shard: &Shard| {
            newest_event(shard, EventPayload::Reservation(Box::new(shard.reservation_view(slot))))
        };
        if let Some(events) = &mut self.events {
            events.push(full_event(self.shard));
        }
        if is_repeat && EventBlock::append_repeat(&mut self.shard.event_blocks, event_sequence, command) {
            return;
        }

        let hold = self.shard.reservations.at(slot);
        let event = (
            (event_sequence, now, OmittedIfDefault(self.shard.event_id_offset()), RESERVATION_PAYLOAD),
            (hold.id, &command.product, &command.buyer, hold.quantity, hold.price()),
            (
                &command.metadata,
                &command.reference,
                hold.status,
                hold.created_at,
                hold.expires_at(),
                [NONE; 3],
            ),
        );
        debug_assert_eq!(codec::encode(&event), codec::encode(&full_event(self.shard)));
        EventBlock::append_encoding(&mut self.shard.event_blocks, event_sequence, now, &event);
    }

    pub(crate) fn emit_order_event(&mut self, slot: StorageSlot) {
        self.announced_marks = self.shard.order_marks(slot);
        self.emit(|shard| EventPayload::Order(Box::new(shard.order_view(slot))));
    }

    pub(crate) fn emit_refund_event(&mut self, slot: StorageSlot) {
        self.emit(|shard| EventPayload::Refund(Box::new(shard.refund_view(slot))));
    }

    /// Stores the result under the command's idempotency key, unless the buyer has too many keys. At that
    /// limit, only `Cancel`, `Confirm`, `AbandonCheckout`, `AbandonPayment` and `Leave` can succeed. These
    /// are safe without a record, because a retry finds its object already changed.
    pub(crate) fn record_result(&mut self, success: &CommandSuccess, target: IdempotencyTarget) {
        let Some(key_fingerprint) = self.idempotency_key else { return };
        let (buyer_slot, subject) = match target {
            IdempotencyTarget::Reservation(slot) => (self.shard.reservations.at(slot).buyer_slot, slot),
            IdempotencyTarget::Refund(slot) => {
                let order = self.shard.refunds.at(slot).order;
                (self.shard.orders.at(order).buyer, slot)
            }
            IdempotencyTarget::Buyer(slot) => (slot, NO_SLOT),
            IdempotencyTarget::Admin => (NO_SLOT, NO_SLOT),
        };
        if buyer_slot != NO_SLOT && self.check_buyer_idempotency_key_limit(Some(buyer_slot)).is_err() {
            return;
        }

        let kind = result_kind(success);
        // A new hold is live, so it has no retention yet.
        if let IdempotencyTarget::Reservation(slot) = target
            && kind != ResultKind::Reserved
        {
            self.extend_retention(slot);
        }

        let subject = if kind == ResultKind::StoredInFull {
            self.shard.idempotency.store_result(success.clone())
        } else {
            subject
        };
        let record = IdempotencyRecord {
            key_fingerprint,
            created_at: self.shard.now,
            subject,
            owner: buyer_slot,
            kind,
        };
        self.shard.add_idempotency_record(record);
    }

    /// Keeps a paid, expired or cancelled reservation for at least as long as an idempotency record created
    /// now. Does nothing if the reservation is `Held` or `Paying`.
    pub(crate) fn extend_retention(&mut self, slot: StorageSlot) {
        let retained_until = self.shard.now.after(RECORD_RETENTION);
        let reservation = self.shard.reservations.at(slot);
        if reservation.status.is_live() || reservation.retained_until() == retained_until {
            return;
        }
        self.shard
            .change_reservation(slot, |reservation| reservation.sequence_or_purge_time = retained_until.0);
        self.shard.timers.start_retention(slot);
    }
}

fn newest_event(shard: &Shard, payload: EventPayload) -> Event {
    Event {
        sequence: shard.event_sequence,
        occurred_at: shard.now,
        restore_id: OmittedIfDefault(shard.event_id_offset()),
        payload,
    }
}

fn result_kind(success: &CommandSuccess) -> ResultKind {
    match success {
        CommandSuccess::NoResponse
        | CommandSuccess::Product { .. }
        | CommandSuccess::Adjusted(_)
        | CommandSuccess::Group(_)
        | CommandSuccess::Reservation(_)
        | CommandSuccess::Returned(_)
        | CommandSuccess::SyncRequested(_)
        | CommandSuccess::Access(_)
        | CommandSuccess::Sale(_)
        | CommandSuccess::Order(_)
        | CommandSuccess::SignIn(_)
        | CommandSuccess::Quota(_)
        | CommandSuccess::CodeChange(_)
        | CommandSuccess::Gate(_)
        | CommandSuccess::GatePlace(_)
        | CommandSuccess::Account(_)
        | CommandSuccess::Entry(_) => ResultKind::StoredInFull,
        CommandSuccess::Reserved(_) => ResultKind::Reserved,
        CommandSuccess::Ordered(_) => ResultKind::Ordered,
        CommandSuccess::Cancelled(_) => ResultKind::Cancelled,
        CommandSuccess::CheckedOut { .. } => ResultKind::CheckedOut,
        CommandSuccess::Confirmed(_) => ResultKind::Confirmed,
        CommandSuccess::CheckoutAbandoned(_) => ResultKind::CheckoutAbandoned,
        CommandSuccess::CheckoutAbandonedAndExpired(_) => ResultKind::CheckoutAbandonedAndExpired,
        CommandSuccess::Refunded(_) => ResultKind::Refunded,
        CommandSuccess::PaymentStarted { attempt, .. } => ResultKind::PaymentStarted(*attempt),
        CommandSuccess::RefundStarted(_) => ResultKind::RefundStarted,
    }
}
