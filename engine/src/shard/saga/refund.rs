//! Handles provider results for refunds that an operator requested.
//!
//! Units are restocked only after the whole order is refunded. If a refund fails, the buyer keeps the goods,
//! so those units must not be sold again.

use super::{Heard, Unfit};
use crate::shard::step::Step;
use crate::state::Slot;
use crate::vocabulary::saga::{Finding, Report};
use crate::vocabulary::text::{DeclineCode, ProviderRefundId};
use crate::vocabulary::view::{Capture, RefundStatus};

impl Step<'_> {
    /// Applies a report to a provider refund. Reports are refused until the payment is captured.
    pub(in crate::shard) fn hear_of_refund(&mut self, slot: Slot, report: &Report) -> Heard {
        let order = self.shard.orders.at(self.shard.refunds.at(slot).order);
        if order.charge.as_ref().is_none_or(|charge| charge.capture != Capture::Captured) {
            return Err(Unfit);
        }
        match &report.finding {
            Finding::RefundMade(_, made) => self.refund_made(slot, made)?,
            Finding::RefundSucceeded(_) => self.refund_succeeded(slot)?,
            Finding::RefundFailed(_, code) => self.refund_failed(slot, code)?,
            Finding::RefundUnchanged(_) => {}
            _ => return Err(Unfit),
        }
        self.shard.change_refund(slot, |refund| {
            refund.payout.iter_mut().for_each(|payout| payout.notices.look(report.noticed));
        });
        Ok(())
    }

    fn refund_made(&mut self, slot: Slot, made: &ProviderRefundId) -> Heard {
        let payout = self.shard.refunds.at(slot).payout.as_ref().ok_or(Unfit)?;
        match &payout.made {
            Some(known) if known == made => Ok(()),
            None if payout.status == RefundStatus::Pending => {
                self.shard.change_refund(slot, |refund| {
                    refund.payout.iter_mut().for_each(|payout| payout.made = Some(made.clone()));
                });
                Ok(())
            }
            _ => Err(Unfit),
        }
    }

    /// A failure is final at the provider, so a success reported after one is stale.
    fn refund_succeeded(&mut self, slot: Slot) -> Heard {
        let refund = self.shard.refunds.at(slot);
        let order = refund.order;
        match refund.status() {
            RefundStatus::Succeeded => return Ok(()),
            RefundStatus::Failed => return Err(Unfit),
            RefundStatus::Pending => {}
        }
        self.end_refund(slot, RefundStatus::Succeeded, None);
        self.emit_order(order);
        Ok(())
    }

    /// A succeeded refund can still fail if the bank returns it. Restocked units stay on sale.
    fn refund_failed(&mut self, slot: Slot, code: &DeclineCode) -> Heard {
        let refund = self.shard.refunds.at(slot);
        let (order, status) = (refund.order, refund.status());
        if status == RefundStatus::Failed {
            return Ok(());
        }
        self.end_refund(slot, RefundStatus::Failed, Some(code));
        if status == RefundStatus::Succeeded {
            self.emit_order(order);
        }
        Ok(())
    }

    /// Sets or reverses a refund's final status and updates the order. The caller emits the order event.
    pub(super) fn end_refund(&mut self, slot: Slot, status: RefundStatus, error: Option<&DeclineCode>) {
        let refund = self.shard.refunds.at(slot);
        let (order, amount, before) = (refund.order, refund.amount, refund.status());
        let has_arrived = status == RefundStatus::Succeeded;
        let wants_restock = refund.restock && has_arrived;
        self.shard.change_refund(slot, |refund| {
            refund.payout.iter_mut().for_each(|payout| {
                payout.status = status;
                payout.error = error.cloned();
            });
        });
        self.shard.change_order(order, |order| {
            if let (RefundStatus::Pending, Some(charge)) = (before, &mut order.charge) {
                charge.refunding = charge.refunding.saturating_sub(amount);
            }
            order.charge.iter_mut().for_each(|charge| charge.restock |= wants_restock);
            match (before, status) {
                (_, RefundStatus::Succeeded) => order.refund(order.refunded.saturating_add(amount)),
                (RefundStatus::Succeeded, _) => order.refund(order.refunded.saturating_sub(amount)),
                _ => {}
            }
        });
        if has_arrived && self.is_to_be_restocked(order) {
            self.restock(order);
        }
        self.emit_refund(slot);
    }

    fn is_to_be_restocked(&self, order: Slot) -> bool {
        let order = self.shard.orders.at(order);
        order.refunded >= order.amount && order.charge.as_ref().is_some_and(|charge| charge.restock)
    }

    /// Restocks a refunded order. If the stock is inconsistent, freezes the product and leaves the units
    /// sold. The refund is recorded either way.
    fn restock(&mut self, order: Slot) {
        if self.shard.orders.at(order).restocked {
            return;
        }
        let product = self.shard.orders.at(order).product;
        let returned = self.return_units(order);
        if self.or_freeze(product, returned).is_ok() {
            self.shard.change_order(order, |order| order.restocked = true);
        }
    }
}
