//! Adds, updates and removes a shard's records, such as reservations, orders and refunds. Each change also
//! updates the state hash (`digest`), the sales statistics and the index of pending payment provider calls.

use super::Shard;
use crate::containers::{NO_SLOT, StorageSlot};
use crate::state::buyers::purchase_limit_usage::UsageKey;
use crate::state::idempotency::{IdempotencyRecord, ResultKind, ResultObjectKind, digest_of_result};
use crate::state::orders::archive::ArchivedPurchaseUnits;
use crate::state::orders::order::{Order, ProviderPayment};
use crate::state::orders::payment_provider_events::{RecentEventHashes, digest_of_cursor};
use crate::state::orders::refund::Refund;
use crate::state::orders::saga::{PaymentAttempt, Saga};
use crate::state::products::cancellations::RecordId;
use crate::state::reservation::Reservation;
use crate::state::state_hash;
use crate::state::state_hash::cas_value_digest;
use crate::state::timers::TimerKey;
use crate::types::command::CasRegister;
use crate::types::{AccountName, Feature, ReservationId, UnixMillis};

impl Shard {
    /// Returns the key under which a buyer's units of `product` are counted against the per-buyer limits.
    #[inline(always)]
    pub(crate) fn purchase_limit_key(&self, product: StorageSlot) -> UsageKey {
        UsageKey { group: self.products.at(product).group_number, product }
    }

    pub(crate) fn add_reservation(&mut self, reservation: Reservation) -> StorageSlot {
        self.buyers.add_ref(reservation.buyer_slot);
        self.digest.add(self.reservation_digest(&reservation));
        self.stats.record_reservation_transition(reservation.product_slot, None, Some(reservation.status));
        self.note_change(reservation.product_slot, RecordId::Hold(reservation.id));
        self.reservations.add(reservation)
    }

    pub(crate) fn change_reservation(&mut self, slot: StorageSlot, change: impl FnOnce(&mut Reservation)) {
        let before = self.reservations.at(slot);
        let old_digest = self.reservation_digest(before);
        let old_status = before.status;
        change(self.reservations.at_mut(slot));
        let after = self.reservations.at(slot);
        self.digest.replace(old_digest, self.reservation_digest(after));
        self.stats.record_reservation_transition(after.product_slot, Some(old_status), Some(after.status));
        self.note_change(after.product_slot, RecordId::Hold(after.id));
    }

    /// Adds a payment attempt to the saga of a held reservation, and returns the attempt's number.
    pub(crate) fn add_payment_attempt(&mut self, slot: StorageSlot, attempt: PaymentAttempt) -> u8 {
        let reservation = self.reservations.at(slot).id;
        if self.sagas.find(reservation).is_some() {
            self.change_saga(slot, |saga| saga.attempts.push(attempt));
        } else {
            self.add_saga(Saga {
                reservation,
                attempts: vec![attempt],
                seen_events: RecentEventHashes::default(),
            });
        }
        self.sagas.find(reservation).map_or(0, Saga::last_attempt_number)
    }

    pub(crate) fn add_saga(&mut self, saga: Saga) {
        self.digest.add(saga.digest());
        let reservation = saga.reservation;
        self.sagas.add(saga);
        self.index_saga_tasks(reservation);
    }

    /// Updates a reservation's saga, and re-arms the reservation's timer if its deadline changed.
    pub(crate) fn change_saga(&mut self, slot: StorageSlot, change: impl FnOnce(&mut Saga)) {
        let id = self.reservations.at(slot).id;
        let old_deadline = self.reservation_deadline(slot);
        let Some(before) = self.sagas.update(id, change) else { return };
        if let Some(saga) = self.sagas.find(id) {
            self.digest.replace(before.digest(), saga.digest());
        }
        self.index_saga_tasks(id);
        self.note_change(self.reservations.at(slot).product_slot, RecordId::Hold(id));
        let new_deadline = self.reservation_deadline(slot);
        if new_deadline != old_deadline {
            if let Some(deadline) = old_deadline {
                self.disarm_timer(deadline, slot);
            }
            if let Some(deadline) = new_deadline {
                self.arm_timer(deadline, slot);
            }
        }
    }

    /// Records in `pending_payment_tasks` whether the saga still needs calls to the payment provider, and
    /// when the polling of its succeeded refunds ends. Such refunds are polled because they can still fail at
    /// the bank.
    fn index_saga_tasks(&mut self, reservation: ReservationId) {
        let Some(saga) = self.sagas.find(reservation) else { return };
        self.pending_payment_tasks.update_payment_saga(reservation, saga.is_open(self.now));
        let expiries = saga.open_until_times().filter(|until| *until != UnixMillis::NEVER);
        for until in expiries {
            self.pending_payment_tasks.add_refund_poll_expiry(reservation, until);
        }
    }

    fn index_refund_task(&mut self, slot: StorageSlot) {
        let refund = self.refunds.at(slot);
        let reservation = self.orders.at(refund.order).reservation;
        self.pending_payment_tasks.update_refund(reservation, slot, refund.is_open(self.now));
        self.pending_payment_tasks.update_unknown_refund(slot, refund.is_outcome_unknown());
        let expiry = refund.open_until().filter(|until| *until != UnixMillis::NEVER);
        if let Some(until) = expiry {
            self.pending_payment_tasks.add_refund_poll_expiry(reservation, until);
        }
    }

    pub(crate) fn arm_timer(&mut self, deadline: UnixMillis, slot: StorageSlot) {
        self.timers.arm(TimerKey { deadline, created_at: self.reservations.at(slot).created_at }, slot);
    }

    pub(crate) fn disarm_timer(&mut self, deadline: UnixMillis, slot: StorageSlot) {
        self.timers.disarm(TimerKey { deadline, created_at: self.reservations.at(slot).created_at }, slot);
    }

    /// Returns when a `Held` or `Paying` reservation times out, or `None` for any other status.
    pub(crate) fn reservation_deadline(&self, slot: StorageSlot) -> Option<UnixMillis> {
        self.deadline_of_reservation(self.reservations.at(slot))
    }

    /// Like [`Shard::reservation_deadline`], for a reservation that may not be stored yet.
    pub(crate) fn deadline_of_reservation(&self, reservation: &Reservation) -> Option<UnixMillis> {
        let release_by = reservation.release_by();
        reservation.deadline(|| {
            let saga = self.sagas.find(reservation.id)?;
            let deadline = saga.deadline(release_by);
            Some(
                saga.attempts.last().map_or(deadline, |payment| self.postpone_if_restored(payment, deadline)),
            )
        })
    }

    pub(crate) fn remove_reservation_and_saga(&mut self, slot: StorageSlot) {
        if let Some(reservation) = self.reservations.remove(slot) {
            if let Some(saga) = self.sagas.remove(reservation.id) {
                self.digest.subtract(saga.digest());
                self.pending_payment_tasks.update_payment_saga(reservation.id, false);
            }
            self.digest.subtract(self.reservation_digest(&reservation));
            self.stats.record_reservation_transition(
                reservation.product_slot,
                Some(reservation.status),
                None,
            );
            self.buyers.remove_ref(reservation.buyer_slot);
        }
    }

    pub(crate) fn add_order(&mut self, order: Order) -> StorageSlot {
        self.buyers.add_ref(order.buyer);
        self.digest.add(self.order_digest(&order));
        self.stats.add_order(&order, &self.products);
        self.note_change(order.product, RecordId::Order(order.id));
        self.orders.add(order)
    }

    pub(crate) fn change_order(&mut self, slot: StorageSlot, change: impl FnOnce(&mut Order)) {
        let old_part = self.part_in_report(slot);
        let was_held_back = self.has(Feature::Clearances) && !self.orders.at(slot).is_free_to_ship();
        let now = self.now;
        self.edit_order_record(slot, |order| {
            change(order);
            if was_held_back
                && order.is_free_to_ship()
                && let Some(payment) = &mut order.provider_payment
            {
                payment.marks.shipping_mut().clearance = payment.marks.shipping().clearance.granted(now);
            }
        });
        self.count_order_change(slot, &old_part);
    }

    /// Like [`Shard::change_order`], without counting the change in reports or granting a clearance. The snapshot loader
    /// needs that, because it builds an order in steps, and the stored totals already include the whole order.
    pub(crate) fn edit_order_record(&mut self, slot: StorageSlot, change: impl FnOnce(&mut Order)) {
        let old_digest = self.order_digest(self.orders.at(slot));
        let old_sync_request = self.orders.at(slot).pending_sync_request();
        self.stats.remove_order(self.orders.at(slot), &self.products);
        self.orders.change(slot, change);
        self.note_order_change(slot);
        self.stats.add_order(self.orders.at(slot), &self.products);
        let new_digest = self.order_digest(self.orders.at(slot));
        self.digest.replace(old_digest, new_digest);
        let order = self.orders.at(slot);
        if old_sync_request.or(order.pending_sync_request()).is_some() {
            self.pending_payment_tasks.update_order_sync(
                order.reservation,
                slot,
                order.pending_sync_request().is_some(),
            );
        }
    }

    /// Removes an order that was archived, and its refunds. The sales statistics keep counting the order.
    pub(crate) fn remove_order_and_refunds(&mut self, slot: StorageSlot) {
        let Some(order) = self.orders.remove(slot) else { return };
        for refund in self.refunds.iter_for_order(slot, None).collect::<Vec<_>>() {
            self.digest.subtract(self.refunds.remove(refund).map_or(0, |refund| refund.digest(order.id)));
        }
        self.digest.subtract(self.order_digest(&order));
        self.buyers.remove_ref(order.buyer);
    }

    /// Sets how many units of `product` the buyer has in orders that were moved to archive files. Those units
    /// still count against the per-buyer purchase limits.
    pub(crate) fn set_archived_units(&mut self, buyer: StorageSlot, product: StorageSlot, units: u32) {
        let old = ArchivedPurchaseUnits { buyer, product, units: self.archived_units.get(buyer, product) };
        if old.units == units {
            return;
        }
        let new = ArchivedPurchaseUnits { units, ..old };
        let product_hash = self.products.at(product).id_hash;
        let buyer_hash = self.buyers.hash(buyer);
        let usage_key = self.purchase_limit_key(product);
        self.archived_units.set(new);
        if new.units > 0 {
            self.digest.add(new.digest(product_hash, buyer_hash));
            self.buyers.add_units(buyer, usage_key, new.units);
            self.buyers.add_ref(buyer);
        }
        if old.units > 0 {
            self.digest.subtract(old.digest(product_hash, buyer_hash));
            self.buyers.remove_units(buyer, usage_key, old.units);
            self.buyers.remove_ref(buyer);
        }
    }

    /// Updates an order's provider payment, if it has one.
    pub(crate) fn change_provider_payment(
        &mut self,
        order: StorageSlot,
        change: impl FnOnce(&mut ProviderPayment),
    ) {
        self.change_order(order, |order| {
            if let Some(payment) = order.provider_payment.as_deref_mut() {
                change(payment);
            }
        });
    }

    /// Records that the payment provider's events for `account` have been handled up to the time `cursor`.
    pub(crate) fn set_provider_cursor(&mut self, account: AccountName, cursor: UnixMillis) {
        let old_digest = self.payment_event_cursor(&account).map_or(0, |old| digest_of_cursor(&account, old));
        self.digest.replace(old_digest, digest_of_cursor(&account, cursor));
        self.payment_event_cursors.insert(account, cursor);
    }

    /// Replaces the shard's compare-and-set value. The `node` crate stores the cluster layout in this value,
    /// and the engine does not interpret it.
    pub(crate) fn set_cas_value(&mut self, cas_value: CasRegister) {
        self.digest.replace(cas_value_digest(&self.cas_register), cas_value_digest(&cas_value));
        self.cas_register = cas_value;
    }

    pub(crate) fn add_refund(&mut self, refund: Refund) -> StorageSlot {
        let order = self.orders.at(refund.order);
        self.digest.add(refund.digest(order.id));
        let is_provider_refund = refund.provider_refund.is_some();
        self.note_order_change(refund.order);
        let slot = self.refunds.add(refund);
        if is_provider_refund {
            self.index_refund_task(slot);
        }
        slot
    }

    pub(crate) fn change_refund(&mut self, slot: StorageSlot, change: impl FnOnce(&mut Refund)) {
        let order_id = self.orders.at(self.refunds.at(slot).order).id;
        let old_digest = self.refunds.at(slot).digest(order_id);
        change(self.refunds.at_mut(slot));
        self.digest.replace(old_digest, self.refunds.at(slot).digest(order_id));
        self.note_order_change(self.refunds.at(slot).order);
        self.index_refund_task(slot);
    }

    pub(crate) fn add_idempotency_record(&mut self, record: IdempotencyRecord) {
        self.digest.add(self.idempotency_digest(&record));
        if record.owner != NO_SLOT {
            self.buyers.add_idempotency_ref(record.owner);
        }
        self.idempotency.add(record);
    }

    /// Cleans up after an expired idempotency record that was just removed from `self.idempotency`. Updates
    /// the state hash, and releases the stored result and the buyer that the record refers to.
    pub(crate) fn release_idempotency_record(&mut self, record: &IdempotencyRecord) {
        self.digest.subtract(self.idempotency_digest(record));
        if record.kind == ResultKind::StoredInFull {
            self.idempotency.remove_result(record.subject);
        }
        if record.owner != NO_SLOT {
            if self.check_buyer_idempotency_key_limit(true, Some(record.owner)).is_err() {
                self.change_times.note_buyer(self.buyers.hash(record.owner));
            }
            self.buyers.remove_idempotency_ref(record.owner);
        }
    }

    pub(crate) fn idempotency_digest(&self, record: &IdempotencyRecord) -> u64 {
        let result_object_digest = match record.kind.subject_kind() {
            ResultObjectKind::StoredResult => {
                self.idempotency.stored_result(record.subject).map_or(0, digest_of_result)
            }
            ResultObjectKind::Refund => state_hash::id_digest(self.refunds.at(record.subject).id.0),
            ResultObjectKind::Reservation => state_hash::id_digest(self.reservations.at(record.subject).id.0),
        };
        let owner_hash = if record.owner == NO_SLOT { 0 } else { self.buyers.hash(record.owner) };
        record.digest(result_object_digest, owner_hash)
    }

    #[inline(always)]
    fn reservation_digest(&self, reservation: &Reservation) -> u64 {
        let product_hash = self.products.at(reservation.product_slot).id_hash;
        reservation.digest(product_hash, self.buyers.hash(reservation.buyer_slot))
    }

    fn order_digest(&self, order: &Order) -> u64 {
        order.digest(self.products.at(order.product).id_hash, self.buyers.hash(order.buyer))
    }
}
