//! Cancels a group's sale (ADR 34).
//!
//! The command only stops the sale and records the request. Ending a hold and refunding an order are steps that
//! each replica derives from its state at the end of a batch, so a new leader simply continues. While a step is
//! due, [`Shard::next_deadline`] makes the leader propose further batches.

use std::ops::Bound;

use super::Shard;
use super::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use super::shared::product::archive;
use super::shared::refund;
use crate::containers::StorageSlot;
use crate::state::orders::order::Order;
use crate::state::orders::saga::Saga;
use crate::state::products::cancellations::{Cancellation, RecordId};
use crate::types::archive::ArchiveFile;
use crate::types::cancellation::{AttentionReason, CancellationView};
use crate::types::command::Refund;
use crate::types::limits::CANCELLATION_STEPS_PER_BATCH;
use crate::types::operator::Activity;
use crate::types::view::{CaptureStatus, OrderStatus, OrderView, RefundStatus, ReservationStatus};
use crate::types::{EventPayload, Feature, GroupId, InvalidField, OrderId, RefundId, Refusal};

/// What an order of a cancelled sale needs next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OrderStep {
    /// It is refunded, or waits for the provider.
    Nothing,
    Announce,
    Refund,
    /// A refund waits for its first call to the provider.
    Send,
    Attention(AttentionReason),
}

pub(super) fn cancel_sale(ctx: &mut ApplyContext<'_>, group: &GroupId) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slots = ctx.shard.products.group_slots(group);
    let &first = slots.first().ok_or(Refusal::NotFound)?;
    if ctx.shard.products.at(first).lane_index() > 0 {
        return Err(Refusal::Invalid(InvalidField::Lanes));
    }
    ctx.check_idempotency_key_unused()?;
    let round = ctx.shard.cancellation_of(first).map_or(0, |cancellation| cancellation.round);
    ctx.shard.cancel_lists_of_group(group, first);
    ctx.shard.begin_cancellation_round(first, round.saturating_add(1));
    for slot in slots {
        let product = ctx.shard.products.at(slot);
        if !product.archived {
            archive(ctx, slot);
        } else if product.lane.is_some() {
            // The other lanes learn of the new round with the product's terms.
            ctx.shard.products.mark_for_lane_sync_mut(slot);
        }
    }
    OK_NO_RESPONSE
}

impl Shard {
    #[inline]
    pub(super) fn cancellation_of(&self, product: StorageSlot) -> Option<&Cancellation> {
        self.sale_of(product).cancellation.as_deref()
    }

    /// Starts `round` for the product's group, unless it has started. The first round scans all reservations and
    /// orders.
    pub(super) fn begin_cancellation_round(&mut self, product: StorageSlot, round: u32) {
        let old = self.cancellation_of(product).cloned();
        let product = self.products.at(product);
        let (number, Ok(group)) = (product.group_number, product.id.group().parse()) else { return };
        let first = Cancellation { group, cancelled_at: self.now, round: 0, activity: None };
        let old = old.unwrap_or(first);
        if round <= old.round {
            return;
        }
        self.sales.set_cancellation(number, Cancellation { round, ..old }, &mut self.digest);
        match self.cancellations.work.get(&number) {
            Some(work) => {
                let orders = work.attention.keys().map(|&id| (number, RecordId::Order(id)));
                self.cancellations.changed.extend(orders);
            }
            None => self.index_cancellations(|group_number| group_number == number),
        }
    }

    /// Names the operator who first cancelled the sale.
    pub(super) fn attribute_cancellation(&mut self, group: &GroupId, activity: &Activity) {
        let Some(sale) = self.sales.find(group) else { return };
        if let Some(old) = sale.cancellation.as_deref().filter(|cancellation| cancellation.round == 1) {
            let new = Cancellation { activity: Some(activity.clone()), ..old.clone() };
            self.sales.set_cancellation(sale.number, new, &mut self.digest);
        }
    }

    /// Builds the index of the cancelled groups that `is_new` selects by number.
    pub(crate) fn index_cancellations(&mut self, is_new: impl Fn(u32) -> bool) {
        let numbers =
            self.sales.snapshot().slots_where(|sale| sale.cancellation.is_some() && is_new(sale.number));
        if numbers.is_empty() {
            return;
        }
        for &number in numbers.iter() {
            self.cancellations.work.entry(number).or_default();
        }
        let reservations = self.reservations.snapshot();
        let orders = self.orders.snapshot();
        let holds = reservations.iter().filter(|hold| hold.status.is_live());
        let holds = holds.map(|hold| (hold.product_slot, RecordId::Hold(hold.id)));
        for (product, record) in
            holds.chain(orders.iter().map(|order| (order.product, RecordId::Order(order.id))))
        {
            let number = self.products.at(product).group_number;
            if numbers.binary_search(&number).is_ok() {
                self.reindex_for_cancellation(number, record);
            }
        }
        for number in numbers {
            self.update_readiness(number);
        }
    }

    /// Notes that a hold or an order has changed, in case its sale is cancelled.
    #[inline]
    pub(super) fn note_change(&mut self, product: StorageSlot, record: RecordId) {
        if !self.cancellations.work.is_empty() && self.cancellation_of(product).is_some() {
            self.cancellations.changed.push((self.products.at(product).group_number, record));
        }
    }

    pub(super) fn note_order_change(&mut self, slot: StorageSlot) {
        let order = self.orders.at(slot);
        self.note_change(order.product, RecordId::Order(order.id));
    }

    fn reindex_changed_records(&mut self) {
        while let Some((number, record)) = self.cancellations.changed.pop() {
            self.reindex_for_cancellation(number, record);
            self.update_readiness(number);
        }
    }

    fn reindex_for_cancellation(&mut self, group_number: u32, record: RecordId) {
        match record {
            RecordId::Hold(id) => {
                let is_due = self.reservations.find(id).is_some_and(|slot| self.can_end_hold(slot));
                let holds = &mut self.cancellations.work.entry(group_number).or_default().due_holds;
                _ = if is_due { holds.insert(id) } else { holds.remove(&id) };
            }
            RecordId::Order(id) => {
                let step = self.orders.find(id).map_or(OrderStep::Nothing, |slot| self.next_order_step(slot));
                let work = self.cancellations.work.entry(group_number).or_default();
                work.unannounced.remove(&id);
                work.due_refunds.remove(&id);
                work.sending.remove(&id);
                work.attention.remove(&id);
                match step {
                    OrderStep::Nothing => {}
                    OrderStep::Announce => _ = work.unannounced.insert(id),
                    OrderStep::Refund => _ = work.due_refunds.insert(id),
                    OrderStep::Send => _ = work.sending.insert(id),
                    OrderStep::Attention(reason) => _ = work.attention.insert(id, reason),
                }
            }
        }
    }

    fn update_readiness(&mut self, group_number: u32) {
        let cancellations = &mut self.cancellations;
        let (Some(record), Some(work)) =
            (&self.sales.at(group_number).cancellation, cancellations.work.get(&group_number))
        else {
            return;
        };
        if work.next().is_some() {
            cancellations.ready.insert(record.group.clone(), group_number);
        } else {
            cancellations.ready.remove(&record.group);
        }
    }

    /// Returns `false` for a reservation that has ended, or whose payment the provider is already undoing.
    fn can_end_hold(&self, slot: StorageSlot) -> bool {
        let hold = self.reservations.at(slot);
        let attempt = self.sagas.find(hold.id).and_then(|saga| saga.attempts.last());
        match hold.status {
            ReservationStatus::Paying => attempt.is_none_or(|attempt| attempt.can_be_authorized()),
            status => status == ReservationStatus::Held,
        }
    }

    fn next_order_step(&self, slot: StorageSlot) -> OrderStep {
        let order = self.orders.at(slot);
        #[cfg(feature = "injected-bugs")]
        if crate::injected_bugs::is_active(crate::injected_bugs::Bug::RemainderNotRefunded)
            && order.status == OrderStatus::PartiallyRefunded
        {
            return OrderStep::Nothing;
        }

        let round = self.cancellation_of(order.product).map_or(0, |cancellation| cancellation.round);
        let is_capture_pending = order.capture_status() == CaptureStatus::Pending;
        let Some(history) = order.optional.history().filter(|history| history.is_cancellation_announced)
        else {
            // The announcement precedes the capture, whose event would otherwise cause a shipment.
            let is_due =
                order.can_be_withdrawn() && (!is_capture_pending || self.has(Feature::UnpaidCancellations));
            return if is_due { OrderStep::Announce } else { OrderStep::Nothing };
        };

        let refunds = self.refunds.iter_for_order(slot, None).map(|slot| self.refunds.at(slot));
        let pending = refunds.filter_map(|refund| refund.provider_refund.as_deref());
        let is_unsent =
            pending.filter(|it| it.status == RefundStatus::Pending).map(|it| it.id.is_none()).max();
        let is_disputed = order.disputes().iter().any(|dispute| dispute.is_open() || dispute.is_lost());

        match is_unsent {
            _ if !order.can_be_withdrawn() || is_capture_pending => OrderStep::Nothing,
            Some(true) => OrderStep::Send,
            // A pending refund can take days.
            Some(false) => OrderStep::Nothing,
            None if is_disputed => OrderStep::Attention(AttentionReason::Disputed),
            None if order.provider_payment.is_none()
                && order.refundable_amount() > 0
                && !self.waives(order) =>
            {
                OrderStep::Attention(AttentionReason::PaidExternally)
            }
            // A sync can show that less is left to refund, or that a failed refund was not needed.
            None if order.pending_sync_request().is_some() => OrderStep::Nothing,
            None if history.refund_round < round => OrderStep::Refund,
            None => OrderStep::Attention(AttentionReason::RefundFailed),
        }
    }

    /// Nothing was collected for such an order, so nothing is owed.
    fn waives(&self, order: &Order) -> bool {
        self.has(Feature::UnpaidCancellations) && order.uncollected_amount() > 0
    }

    pub(super) fn has_due_cancellation_step(&self) -> bool {
        !self.cancellations.ready.is_empty() && !self.is_paused()
    }

    /// Iterates over the archive files with orders that a cancellation must refund. The leader restores them.
    pub fn archive_files_to_refund(&self) -> impl Iterator<Item = &ArchiveFile> {
        let files = self.archive_manifest.files().filter(|_| !self.cancellations.work.is_empty());
        files.map(|file| &**file).filter(|file| {
            let unrefunded = [OrderStatus::Confirmed, OrderStatus::PartiallyRefunded];
            unrefunded.into_iter().any(|status| file.totals.order_count(Some(status)) > 0)
                && self
                    .products
                    .slot_of(&file.product)
                    .is_some_and(|slot| self.cancellation_of(slot).is_some())
        })
    }

    pub(super) fn cancellation_view(&self, group: &GroupId) -> Option<CancellationView> {
        let slots = self.products.group_slots(group);
        let number = self.sales.find(group)?.number;
        let mut stats = self.stats.sum(&slots);
        if self.has(Feature::UnpaidCancellations) {
            for currency in Vec::from_iter(stats.revenues().iter().map(|revenue| revenue.currency)) {
                let uncollected =
                    slots.iter().map(|&slot| self.orders.sale_index.uncollected_amount(slot, currency));
                let revenue = stats.revenue_mut(currency);
                revenue.ordered_amount = uncollected.fold(revenue.ordered_amount, u64::saturating_sub);
            }
        }
        Some(CancellationView {
            cancelled_at: self
                .sales
                .at(number)
                .cancellation
                .as_ref()
                .map(|cancellation| cancellation.cancelled_at),
            stats,
            attention_count: self
                .cancellations
                .work
                .get(&number)
                .map_or(0, |work| work.attention.len() as u64),
        })
    }

    pub(super) fn orders_needing_attention(
        &self,
        group: &GroupId,
        after: Option<OrderId>,
        limit: u8,
    ) -> Option<Vec<(AttentionReason, OrderView)>> {
        let number = self.sales.find(group)?.number;
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let listed =
            self.cancellations.work.get(&number).into_iter().flat_map(|work| work.attention.range(range));
        let views =
            listed.filter_map(|(&id, &reason)| Some((reason, self.order_view(self.orders.find(id)?))));
        Some(views.take(limit.into()).collect())
    }
}

impl ApplyContext<'_> {
    /// Takes a batch's share of the due steps.
    pub(super) fn run_cancellation_steps(&mut self) {
        self.shard.reindex_changed_records();
        for _ in 0..CANCELLATION_STEPS_PER_BATCH {
            let shard = &*self.shard;
            let group = shard.cancellations.ready.values().next().filter(|_| !shard.is_paused());
            match group.and_then(|number| shard.cancellations.work.get(number)?.next()) {
                Some(RecordId::Hold(id)) => {
                    if let Some(slot) = shard.reservations.find(id) {
                        self.end_cancelled_hold(slot);
                    }
                }
                Some(RecordId::Order(id)) => {
                    if let Some(slot) = shard.orders.find(id) {
                        self.take_order_step(slot);
                    }
                }
                None => return,
            }
            self.shard.reindex_changed_records();
        }
    }

    fn end_cancelled_hold(&mut self, slot: StorageSlot) {
        let hold = self.shard.reservations.at(slot);
        let status = hold.status;
        let product = hold.product_slot;
        let hold_check = self.check_hold_invariants(slot);
        match (status, self.shard.sagas.find(hold.id).map(Saga::last_attempt_number)) {
            (ReservationStatus::Paying, Some(attempt)) => self.cancel_payment(slot, attempt),
            // The merchant may have the money by now. Shops already refund a payment that finds its hold expired.
            (ReservationStatus::Paying, None) => self.expire_hold(slot, hold_check),
            _ => {
                if hold_check.and_then(|()| self.free_held_units(slot)).is_err() {
                    self.freeze_product(product);
                }
                self.end_hold(slot, ReservationStatus::Cancelled);
            }
        }
    }

    fn take_order_step(&mut self, slot: StorageSlot) {
        let order = self.shard.orders.at(slot);
        let Some(cancellation) = self.shard.cancellation_of(order.product) else { return };
        let is_waived = self.shard.waives(order);
        let order = order.id;
        let round = cancellation.round;

        if self.shard.next_order_step(slot) == OrderStep::Announce {
            let activity = cancellation.activity.clone();
            self.shard.change_order(slot, |order| {
                order.optional.change_history(|history| {
                    history.is_cancellation_announced = true;
                    if let Some(activity) = activity {
                        history.record(activity);
                    }
                });
            });
            return self.emit(|shard| EventPayload::SaleCancellation(Box::new(shard.order_view(slot))));
        }

        self.shard.change_order(slot, |order| {
            order.optional.change_history(|history| {
                history.refund_round = round;
                history.is_waived.0 |= is_waived;
            })
        });

        // A cluster that is restored from a backup gets other ids, and the provider limits it to what is left.
        let seed = order.random_bits().wrapping_add(self.shard.restore_id());
        let mut ids =
            (0..).map(|offset| RefundId::new(self.shard.id, self.now().0, seed.wrapping_add(offset)));
        let id = ids.find(|&id| self.shard.refunds.find(id).is_none()).unwrap_or_default();
        let command = Refund {
            id,
            order,
            amount: None,
            restock: false,
            lines: Default::default(),
            extension: Default::default(),
        };
        // After a refusal the order is listed, as after a failure at the provider. A new refund ends `refund_failed`.
        _ = self.announcing_marks(slot, |ctx| refund::run(ctx, &command));
    }
}
