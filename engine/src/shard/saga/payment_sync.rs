//! Updates an order from a fresh read of its payment at the payment provider. Such a read is called a sync.
//! It finds refunds made in the provider's dashboard and disputes opened by the buyer's bank.
//!
//! Repeated or reordered provider events do no harm, because an event only requests a sync. Syncs and the
//! results of refund calls can also be applied in any order, because refunds are matched by the provider's
//! refund id and their status only advances.
//!
//! A sync follows every refund failure that is recorded, because the refund may exist anyway: an earlier
//! leader's call may have failed while another call created the refund. The failure has no provider id that
//! would reveal this. If the sync shows that the refund has not failed, the original record stays failed. The
//! refund then gets a new record, as if it had been made directly at the provider.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{InvalidTransition, TransitionResult};
use crate::containers::{StorageSlot, hashing};
use crate::shard::context::ApplyContext;
use crate::state::orders::order::Order;
use crate::state::orders::refund::{ProviderRefund, Refund, RefundOrigin};
use crate::types::limits::DISPUTES_PER_ORDER_MAX;
use crate::types::marks::PaymentMarks;
use crate::types::saga::{ObservedPayment, ObservedRefund};
use crate::types::view::{CaptureStatus, Dispute, DisputeView, RefundStatus};
use crate::types::{EventPayload, Feature, RefundId};

/// A refund as read from the provider, and the local records that it updates.
struct RefundUpdate<'a> {
    observed: &'a ObservedRefund,
    /// The existing record of the refund.
    record_slot: Option<StorageSlot>,
    /// A failed record that has the provider id of this refund, although this refund has not failed.
    mislinked_slot: Option<StorageSlot>,
    /// The recorded or the observed status, whichever is later in the order pending, succeeded, failed.
    status: RefundStatus,
}

/// Returns whether a read that started after `last_covered_request` answers a request that is still open.
fn awaits_sync(order: &Order, last_covered_request: u64) -> bool {
    let changes = order.changes_at_provider();
    order.capture_status() == CaptureStatus::Captured
        && changes
            .is_some_and(|changes| changes.sync_requests.poll_covers_pending_event(last_covered_request))
}

impl ApplyContext<'_> {
    /// Requests a read of the order's payment. Does nothing under state machine version 1, which has no
    /// syncs.
    pub(in crate::shard) fn request_payment_sync(&mut self, order_slot: StorageSlot) {
        if self.shard.has(Feature::PaymentSync) {
            self.shard.change_provider_payment(order_slot, |payment| {
                payment.changes_at_provider_mut().sync_requests.increment()
            });
        }
    }

    /// Applies `payment`, as read from the provider. Sync requests are numbered, and `last_covered_request`
    /// is the last one made before the read started.
    pub(in crate::shard) fn apply_payment_sync(
        &mut self,
        order_slot: StorageSlot,
        payment: &ObservedPayment,
        marks: &PaymentMarks,
        last_covered_request: u64,
    ) -> TransitionResult {
        let order = self.shard.orders.at(order_slot);
        let order_total = order.amount;
        let order_state_before =
            (order.status, order.refunded_amount, order.restocked, self.shard.sold_lines(order));
        let covers_all_requests =
            order.pending_sync_request().is_some_and(|request| last_covered_request >= request);
        let captured_amount = payment.captured_amount.min(order_total);
        let updates = self.match_refunds(order_slot, &payment.refunds, covers_all_requests);

        // Among other checks, reject a read whose refunds add up to more than was captured. The provider
        // never allows that, so the read is out of date: one of its refunds has since failed and been
        // replaced.
        if !awaits_sync(order, last_covered_request)
            || captured_amount == 0
            || self.refunded_amount_after(order_slot, &updates) > captured_amount
        {
            return Err(InvalidTransition);
        }

        self.shard.change_provider_payment(order_slot, |stored_payment| {
            let changes_at_provider = stored_payment.changes_at_provider_mut();
            changes_at_provider.uncaptured_amount = order_total - captured_amount;
            changes_at_provider.sync_requests.mark_polled(last_covered_request);

            // A review's event requests a sync, so an older read may only have missed the review.
            if covers_all_requests && marks.open_review.is_none() {
                stored_payment.marks.close_review();
            }
            stored_payment.marks.merge(marks);
        });

        // Apply failures first. Otherwise the order could briefly appear fully refunded, which would wrongly
        // put its units back on sale.
        let (failures, other_updates): (Vec<_>, Vec<_>) =
            updates.iter().partition(|update| update.status == RefundStatus::Failed);
        let is_new_failure = |update: &&RefundUpdate<'_>| {
            update
                .record_slot
                .is_some_and(|slot| self.shard.refunds.at(slot).status() != RefundStatus::Failed)
        };
        if !covers_all_requests && failures.iter().any(is_new_failure) {
            // Every newly recorded failure must be followed by another read. A sync is already pending, but
            // its read may have finished before these refunds failed, so request a new one.
            self.request_payment_sync(order_slot);
        }

        for update in failures.into_iter().chain(other_updates) {
            self.update_refund(order_slot, update);
        }
        self.shard.change_order(order_slot, |order| order.set_refunded_amount(order.refunded_amount));
        self.restock_if_due(order_slot);
        self.shard.return_code_use_if_refunded(order_slot);

        let order = self.shard.orders.at(order_slot);
        if (order.status, order.refunded_amount, order.restocked, self.shard.sold_lines(order))
            != order_state_before
        {
            self.emit_order_event(order_slot);
        }

        for dispute in payment.disputes.iter() {
            self.update_dispute(order_slot, dispute);
        }
        if payment.disputes.len() > DISPUTES_PER_ORDER_MAX && self.shard.has(Feature::UrgentDisputes) {
            self.keep_most_urgent_disputes(order_slot, &payment.disputes);
        }
        Ok(())
    }

    /// Marks an order whose payment a live key will never be able to read, and stops trying.
    pub(in crate::shard) fn end_sync_of_test_payment(
        &mut self,
        order_slot: StorageSlot,
        last_covered_request: u64,
    ) -> TransitionResult {
        if !awaits_sync(self.shard.orders.at(order_slot), last_covered_request) {
            return Err(InvalidTransition);
        }
        self.shard.change_provider_payment(order_slot, |payment| {
            payment.marks.is_test_mode = true;
            payment.changes_at_provider_mut().sync_requests.mark_polled(last_covered_request);
        });
        Ok(())
    }

    /// Pairs each observed refund with the record that has the same provider id. Failing that, uses the
    /// record that requested the refund and has no provider id yet. `covers_all_requests` means that the read
    /// started after the latest sync request, and thus after every recorded failure.
    fn match_refunds<'a>(
        &self,
        order_slot: StorageSlot,
        observed: &'a [ObservedRefund],
        covers_all_requests: bool,
    ) -> Vec<RefundUpdate<'a>> {
        let mut by_provider_id = BTreeMap::new();
        let mut unlinked_by_refund_id = BTreeMap::new();
        for slot in self.shard.refunds.iter_for_order(order_slot, None) {
            let refund = self.shard.refunds.at(slot);
            if let Some(id) = refund.provider_refund.as_ref().and_then(|provider| provider.id.as_ref()) {
                by_provider_id.insert(id, slot);
            } else if !refund.failed_before_creation() {
                unlinked_by_refund_id.insert(refund.id, slot);
            }
        }

        let mut seen_provider_ids = BTreeSet::new();
        let distinct = observed.iter().filter(|observed| seen_provider_ids.insert(&observed.id));
        let update = |observed: &'a ObservedRefund| {
            let slot = by_provider_id
                .get(&observed.id)
                .copied()
                .or_else(|| unlinked_by_refund_id.remove(&observed.own_refund_id?));

            let mislinked_slot = slot.filter(|&slot| {
                let refund = self.shard.refunds.at(slot);
                covers_all_requests
                    && observed.status != RefundStatus::Failed
                    && refund.status() == RefundStatus::Failed
                    && refund.origin() != RefundOrigin::AtProvider
            });
            let record_slot = slot.filter(|_| mislinked_slot.is_none());

            let status = match (record_slot.map(|slot| self.shard.refunds.at(slot).status()), observed.status)
            {
                (Some(recorded @ RefundStatus::Failed), _) | (Some(recorded), RefundStatus::Pending) => {
                    recorded
                }
                (_, observed) => observed,
            };
            RefundUpdate { observed, record_slot, mislinked_slot, status }
        };

        distinct.map(update).collect()
    }

    /// Returns the order's refunded amount once `updates` are applied.
    fn refunded_amount_after(&self, order_slot: StorageSlot, updates: &[RefundUpdate<'_>]) -> u64 {
        let recorded = updates.iter().filter_map(|update| Some(self.shard.refunds.at(update.record_slot?)));
        let replaced_amounts =
            recorded.filter(|refund| refund.status() == RefundStatus::Succeeded).map(|refund| refund.amount);
        let succeeded = updates.iter().filter(|update| update.status == RefundStatus::Succeeded);
        let unaffected_amount =
            replaced_amounts.fold(self.shard.orders.at(order_slot).refunded_amount, u64::saturating_sub);
        succeeded.map(|update| update.observed.amount).fold(unaffected_amount, u64::saturating_add)
    }

    fn update_refund(&mut self, order_slot: StorageSlot, update: &RefundUpdate<'_>) {
        let &RefundUpdate { observed, record_slot, mislinked_slot, status } = update;
        if let Some(failed) = mislinked_slot {
            self.change_provider_refund(failed, |refund| refund.id = None);
        }
        let is_new = record_slot.is_none();
        let slot = record_slot.unwrap_or_else(|| self.add_refund_made_at_provider(order_slot, observed));
        let refund = self.shard.refunds.at(slot);
        let old_status = refund.status();
        let is_resized = refund.amount != observed.amount;
        self.change_provider_refund(slot, |refund| refund.id = Some(observed.id.clone()));
        if is_resized {
            self.set_refund_amount(slot, observed.amount);
        }
        if status != old_status {
            self.finish_refund(
                slot,
                status,
                observed.error.as_ref().filter(|_| status == RefundStatus::Failed),
            );
        } else if is_new || is_resized {
            self.emit_refund_event(slot);
        }
    }

    /// Adds a pending record for a refund that was made at the provider. The record's id is derived from the
    /// provider's refund id, because a replicated state machine cannot use randomness.
    fn add_refund_made_at_provider(
        &mut self,
        order_slot: StorageSlot,
        observed: &ObservedRefund,
    ) -> StorageSlot {
        let created_at = self.now();
        let amount = observed.amount;
        let hash = hashing::hash_text(&self.shard.hash_key.unwrap_or_default(), &observed.id);
        let mut ids =
            (0..).map(|offset| RefundId::new(self.shard.id, created_at.0, hash.wrapping_add(offset)));
        let id = ids.find(|&id| self.shard.refunds.find(id).is_none()).unwrap_or_default();
        self.add_pending_amount(order_slot, amount, &[]);
        let provider_refund = Some(Box::new(ProviderRefund::new(RefundOrigin::AtProvider)));
        self.shard.add_refund(Refund {
            id,
            created_at,
            amount,
            order: order_slot,
            lines: Vec::new(),
            restock_options: Default::default(),
            wants_restock: false,
            provider_refund,
        })
    }

    fn update_dispute(&mut self, order_slot: StorageSlot, dispute: &Dispute) {
        let disputes = self.shard.orders.at(order_slot).disputes();
        let index = disputes.iter().position(|known| known.id == dispute.id).unwrap_or(disputes.len());
        if disputes.get(index) == Some(dispute) || index >= DISPUTES_PER_ORDER_MAX {
            return;
        }
        self.shard.change_provider_payment(order_slot, |payment| {
            let disputes = &mut payment.changes_at_provider_mut().disputes;
            match disputes.get_mut(index) {
                Some(known) => *known = dispute.clone(),
                None => disputes.push(dispute.clone()),
            }
        });
        self.emit_dispute_event(order_slot, dispute);
    }

    /// Chooses among more disputes than an order can record: the newest, and then the open, lost and other ones.
    /// An open dispute therefore always raises its alarm and stops a cancellation's refund.
    fn keep_most_urgent_disputes(&mut self, order_slot: StorageSlot, observed: &[Dispute]) {
        let mut ranked = Vec::from_iter(observed.iter().enumerate());
        ranked.sort_by_key(|&(index, it)| {
            Reverse((index + 1 == observed.len(), it.is_open(), it.is_lost(), index))
        });
        ranked.truncate(DISPUTES_PER_ORDER_MAX);
        ranked.sort_by_key(|&(index, _)| index);
        let kept = Vec::from_iter(ranked.into_iter().map(|(_, dispute)| dispute.clone()));
        let known = self.shard.orders.at(order_slot).disputes().to_vec();
        self.shard.change_provider_payment(order_slot, |payment| {
            payment.changes_at_provider_mut().disputes.clone_from(&kept)
        });
        for dispute in kept.iter().filter(|dispute| !known.contains(dispute)) {
            self.emit_dispute_event(order_slot, dispute);
        }
    }

    fn emit_dispute_event(&mut self, order_slot: StorageSlot, dispute: &Dispute) {
        self.emit(|shard| {
            EventPayload::Dispute(Box::new(DisputeView {
                dispute: dispute.clone(),
                order: shard.order_view(order_slot),
            }))
        });
    }
}
