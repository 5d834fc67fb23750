//! Handles the payment provider's results for refunds that an operator requested.
//!
//! Units are restocked only after their refund has succeeded. If a refund fails, the buyer keeps the goods,
//! so those units must not be sold again.

use super::{InvalidTransition, TransitionResult};
use crate::containers::StorageSlot;
use crate::shard::context::ApplyContext;
use crate::state::orders::refund::{ProviderRefund, RefundOrigin};
use crate::types::marks::PAID_IN_TEST_MODE_CODE;
use crate::types::saga::{PaymentTaskReport, ProviderResult};
use crate::types::view::{CaptureStatus, RefundStatus};
use crate::types::{Feature, ProductId, ProviderErrorCode, ProviderRefundId};

/// The provider's error code for a refund of a payment that is already fully refunded.
const ALREADY_REFUNDED_CODE: &str = "charge_already_refunded";

impl ApplyContext<'_> {
    /// Applies a provider call's result to a refund. Refuses the result until the payment is captured.
    pub(in crate::shard) fn apply_refund_report(
        &mut self,
        refund_slot: StorageSlot,
        report: &PaymentTaskReport,
    ) -> TransitionResult {
        let order = self.shard.orders.at(self.shard.refunds.at(refund_slot).order);
        if order
            .provider_payment
            .as_ref()
            .is_none_or(|payment| payment.capture_status != CaptureStatus::Captured)
        {
            return Err(InvalidTransition);
        }
        match &report.result {
            ProviderResult::RefundCreated(_, id) => self.on_refund_created(refund_slot, id)?,
            ProviderResult::RefundSucceeded(_) => self.on_refund_succeeded(refund_slot)?,
            ProviderResult::RefundFailed(_, code) => self.on_refund_failed(refund_slot, code),
            ProviderResult::RefundUnknown(_) => self.on_refund_unknown(refund_slot)?,
            ProviderResult::RefundReduced(_, amount) => self.on_refund_reduced(refund_slot, *amount)?,
            ProviderResult::RefundUnchanged(_) => {}
            _ => return Err(InvalidTransition),
        }
        self.change_provider_refund(refund_slot, |refund| {
            refund.event_counter.mark_polled(report.last_seen_event)
        });
        Ok(())
    }

    fn on_refund_created(&mut self, refund_slot: StorageSlot, id: &ProviderRefundId) -> TransitionResult {
        let provider_refund =
            self.shard.refunds.at(refund_slot).provider_refund.as_ref().ok_or(InvalidTransition)?;
        match &provider_refund.id {
            Some(recorded_id) if recorded_id == id => Ok(()),
            None if provider_refund.status == RefundStatus::Pending => {
                self.change_provider_refund(refund_slot, |refund| refund.id = Some(id.clone()));
                // If the refund's amount was lowered, an earlier Raft leader may already have sent the
                // original amount to the provider. Reread the payment from the provider to learn the real
                // amount.
                let refund = self.shard.refunds.at(refund_slot);
                if refund.is_reduced() {
                    self.request_payment_sync(refund.order);
                }
                Ok(())
            }
            _ => Err(InvalidTransition),
        }
    }

    /// Records that a refund succeeded. Refuses a success that is reported after a failure: a failure is
    /// final at the provider, so such a report is stale.
    fn on_refund_succeeded(&mut self, refund_slot: StorageSlot) -> TransitionResult {
        let refund = self.shard.refunds.at(refund_slot);
        let order_slot = refund.order;
        match refund.status() {
            RefundStatus::Succeeded => return Ok(()),
            RefundStatus::Failed => return Err(InvalidTransition),
            RefundStatus::Pending => {}
        }
        self.finish_refund(refund_slot, RefundStatus::Succeeded, None);
        self.emit_order_event(order_slot);
        let refunded = self.shard.orders.at(order_slot).refunded_amount;
        let paid = self.shard.orders.at(order_slot).paid_amount();
        if refunded > paid {
            // The provider never refunds more than was paid, so another refund that is recorded as succeeded
            // must have failed since. Reread the payment to find that refund.
            self.request_payment_sync(order_slot);
        }
        Ok(())
    }

    /// Records that a refund failed. Even a succeeded refund can fail, if the bank returns it. Units that
    /// were already restocked stay on sale.
    pub(in crate::shard) fn on_refund_failed(&mut self, refund_slot: StorageSlot, code: &ProviderErrorCode) {
        let refund = self.shard.refunds.at(refund_slot);
        let order_slot = refund.order;
        let status = refund.status();
        if status == RefundStatus::Failed {
            return;
        }
        self.finish_refund(refund_slot, RefundStatus::Failed, Some(code));
        if status == RefundStatus::Succeeded {
            self.emit_order_event(order_slot);
        }
        // The operator asked for a restock, but the order was already fully refunded at the provider. Keep
        // the request, so that the order is restocked once that full refund is read from the provider.
        if self.shard.has(Feature::PaymentSync)
            && self.shard.refunds.at(refund_slot).restocks_whole_order()
            && **code == *ALREADY_REFUNDED_CODE
        {
            self.shard.change_provider_payment(order_slot, |payment| payment.wants_restock = true);
        }
        // Reread the payment for two reasons. A refund usually fails because of another refund or a dispute
        // that is not recorded yet. Also, after a leader change both leaders may have sent this refund, and
        // the provider may have rejected the old leader's request but accepted the new leader's.
        self.request_payment_sync(order_slot);
    }

    /// Stops sending a refund. The record must outlast the leader and the idempotency key, which both know that the
    /// provider may still make it.
    fn on_refund_unknown(&mut self, refund_slot: StorageSlot) -> TransitionResult {
        let refund = self.shard.refunds.at(refund_slot);
        if !refund.provider_refund.as_ref().is_some_and(|provider| provider.awaits_creation()) {
            return Err(InvalidTransition);
        }

        if !refund.is_outcome_unknown() {
            self.change_provider_refund(refund_slot, |refund| refund.outcome.is_unknown = true);
            self.emit_refund_event(refund_slot);
        }
        Ok(())
    }

    /// Lowers a refund to `amount`. This happens when the operator asked to refund everything that remains,
    /// and the provider has less left than the shard had recorded.
    fn on_refund_reduced(&mut self, refund_slot: StorageSlot, amount: u64) -> TransitionResult {
        let refund = self.shard.refunds.at(refund_slot);
        // Another amount has another idempotency key, so it would be a second request.
        let may_be_sent = !refund.is_outcome_unknown()
            && refund.provider_refund.as_ref().is_some_and(|provider| provider.awaits_creation());
        let is_remainder = matches!(refund.origin(), RefundOrigin::Remainder(_));
        if !may_be_sent || !is_remainder || !(1..refund.amount).contains(&amount) {
            return Err(InvalidTransition);
        }
        self.request_payment_sync(refund.order);
        self.set_refund_amount(refund_slot, amount);
        self.emit_refund_event(refund_slot);
        Ok(())
    }

    /// Changes a refund's amount and the order's totals.
    pub(super) fn set_refund_amount(&mut self, refund_slot: StorageSlot, amount: u64) {
        let refund = self.shard.refunds.at(refund_slot);
        let order_slot = refund.order;
        let old_amount = refund.amount;
        let status = refund.status();
        let adjust = |sum: u64| sum.saturating_sub(old_amount).saturating_add(amount);
        self.shard.change_refund(refund_slot, |refund| refund.amount = amount);
        match status {
            RefundStatus::Pending => self.shard.change_provider_payment(order_slot, |payment| {
                payment.pending_refund_amount = adjust(payment.pending_refund_amount)
            }),
            RefundStatus::Succeeded => self
                .shard
                .change_order(order_slot, |order| order.set_refunded_amount(adjust(order.refunded_amount))),
            RefundStatus::Failed => {}
        }
    }

    /// Sets or reverses a refund's final status and updates the order. The caller emits the order event.
    pub(super) fn finish_refund(
        &mut self,
        refund_slot: StorageSlot,
        status: RefundStatus,
        error: Option<&ProviderErrorCode>,
    ) {
        let refund = self.shard.refunds.at(refund_slot);
        let order_slot = refund.order;
        let amount = refund.amount;
        let old_status = refund.status();
        let has_succeeded = status == RefundStatus::Succeeded;
        let wants_restock = refund.restocks_whole_order() && has_succeeded;
        let has_lines = !refund.lines.is_empty();

        // This comes first, so that the order is not free to ship between the steps below.
        if status == RefundStatus::Failed && error.is_none_or(|code| **code != *PAID_IN_TEST_MODE_CODE) {
            self.record_failed_amount(order_slot, amount);
        }
        self.change_provider_refund(refund_slot, |refund| {
            refund.status = status;
            refund.error = error.cloned();
        });
        self.update_refunded_lines(refund_slot);

        self.shard.change_order(order_slot, |order| {
            if let (RefundStatus::Pending, Some(payment)) = (old_status, &mut order.provider_payment) {
                payment.pending_refund_amount = payment.pending_refund_amount.saturating_sub(amount);
            }
            if let Some(payment) = &mut order.provider_payment {
                payment.wants_restock |= wants_restock;
            }
            match (old_status, status) {
                (_, RefundStatus::Succeeded) => {
                    order.set_refunded_amount(order.refunded_amount.saturating_add(amount))
                }
                (RefundStatus::Succeeded, _) => {
                    order.set_refunded_amount(order.refunded_amount.saturating_sub(amount))
                }
                _ => {}
            }
        });

        if has_succeeded {
            self.restock_if_due(order_slot);
            self.shard.return_code_use_if_refunded(order_slot);
        } else if has_lines {
            self.emit_line_change(order_slot);
        }
        self.emit_refund_event(refund_slot);
    }

    fn record_failed_amount(&mut self, order_slot: StorageSlot, amount: u64) {
        if self.shard.has(Feature::Clearances) {
            let total = self.shard.orders.at(order_slot).unpaid_refund_amount().saturating_add(amount);
            self.shard.change_provider_payment(order_slot, |payment| {
                payment.marks.shipping_mut().failed_refund_amount = Some(total)
            });
        }
    }

    /// Deducts a new refund from the refundable amount. It makes up for a failed refund only if it repeats that one or
    /// leaves too little to do so, because a refund of something else leaves the buyer without the first amount.
    pub(in crate::shard) fn add_pending_amount(
        &mut self,
        order_slot: StorageSlot,
        amount: u64,
        lines: &[(ProductId, u32)],
    ) {
        let shard = &mut *self.shard;
        let order = shard.orders.at(order_slot);
        let failed_amount =
            order.provider_payment.as_ref().and_then(|payment| payment.marks.shipping().failed_refund_amount);
        let still_owed = failed_amount.map(|failed_amount| {
            let mut earlier =
                shard.refunds.iter_for_order(order_slot, None).map(|slot| shard.refunds.at(slot));
            let is_repeat = earlier.any(|it| {
                it.status() == RefundStatus::Failed
                    && it.lines == lines
                    && (!lines.is_empty() || it.amount == amount)
            });
            let owed = if is_repeat { failed_amount.saturating_sub(amount) } else { failed_amount };
            owed.min(order.refundable_amount().saturating_sub(amount))
        });

        shard.change_provider_payment(order_slot, |payment| {
            payment.pending_refund_amount = payment.pending_refund_amount.saturating_add(amount);
            if still_owed.is_some() {
                payment.marks.shipping_mut().failed_refund_amount = still_owed;
            }
        });
    }

    pub(in crate::shard) fn change_provider_refund(
        &mut self,
        refund_slot: StorageSlot,
        change: impl FnOnce(&mut ProviderRefund),
    ) {
        self.shard.change_refund(refund_slot, |refund| {
            if let Some(provider_refund) = refund.provider_refund.as_deref_mut() {
                change(provider_refund);
                provider_refund.outcome.is_unknown &= provider_refund.awaits_creation();
            }
        });
    }

    /// Restocks an order if it is fully refunded and one of its refunds asked for a restock. If the stock
    /// counts are inconsistent, freezes the product and leaves the units sold.
    pub(super) fn restock_if_due(&mut self, order_slot: StorageSlot) {
        let order = self.shard.orders.at(order_slot);
        let is_restock_requested =
            order.provider_payment.as_ref().is_some_and(|payment| payment.wants_restock);
        if !is_restock_requested || order.restocked || order.refunded_amount < order.paid_amount() {
            return;
        }
        let product_slot = order.product;
        let result = self.restock_remaining_units(order_slot);
        let is_restocked = self.freeze_on_violation(product_slot, result).is_ok();
        self.shard.change_order(order_slot, |order| order.restocked = is_restocked);
    }
}
