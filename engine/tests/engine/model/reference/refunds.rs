//! Refunds.

use engine::command::Refund as RefundCommand;
use engine::saga::{ProviderResult, TaskReport};
use engine::view::{CaptureStatus, OrderStatus, RefundStatus};
use engine::{ConflictState, Done, Field, OrderId, RefundId, Refusal};

use super::records::{Order, OrderPayment, Refund};
use super::refusals::Refusals;
use super::shop::Shop;

impl Shop {
    pub(crate) fn check_refund(&self, command: &RefundCommand, has_key: bool, refusals: &mut Refusals) {
        let Some(order) = self.orders.get(&command.order) else { return refusals.add(Refusal::NotFound) };
        refusals.add_if(has_key && !self.is_below_key_limit(&order.buyer), Refusal::TooManyKeys);
        let conflict = Refusal::Conflict(ConflictState::Order(self.order_status(command.order)));
        refusals.add_if(self.refunds.contains_key(&command.id), conflict.clone());
        if self.has_nothing_to_refund(command.order) {
            return refusals.add(conflict);
        }
        let (expected, amount) = (self.refundable(command.order), self.refund_amount(command));
        let is_too_much = amount > expected;
        let is_zero = amount == 0 && order.price.amount > 0;
        refusals.add_if(is_too_much || is_zero, Refusal::Invalid(Field::Amount { expected }));
        let cannot_restock = command.restock && (amount != expected || order.is_restocked);
        refusals.add_if(cannot_restock, Refusal::Invalid(Field::Restock));
    }

    /// Records an external refund as succeeded, or a provider refund as pending.
    pub(crate) fn refund(&mut self, command: &RefundCommand) -> Done {
        let amount = self.refund_amount(command);
        let order = self.orders.get_mut(&command.order).expect("existence was checked earlier");
        let is_provider_paid = matches!(order.payment, OrderPayment::Provider { .. });
        let status = if is_provider_paid { RefundStatus::Pending } else { RefundStatus::Succeeded };
        order.is_restocked |= command.restock && !is_provider_paid;
        let refund = Refund {
            order: command.order,
            amount,
            restock: command.restock,
            status,
            has_succeeded: !is_provider_paid,
            error: None,
            provider_id: None,
            created_at: self.now,
        };
        self.refunds.insert(command.id, refund);
        if is_provider_paid { Done::RefundStarted(command.id) } else { Done::Refunded(command.id) }
    }

    pub(crate) fn check_refund_report(&self, report: &TaskReport, id: RefundId, refusals: &mut Refusals) {
        let Some(refund) = self.refunds.get(&id) else { return refusals.add(Refusal::NotFound) };
        let order = &self.orders[&refund.order];
        let Some(capture) = matching_capture(order, report) else { return refusals.add(Refusal::NotFound) };
        let is_valid = capture == CaptureStatus::Captured && is_valid_result(refund, &report.result);
        refusals.add_if(!is_valid, Refusal::Conflict(ConflictState::Order(self.order_status(refund.order))));
    }

    pub(crate) fn apply_refund_report(&mut self, result: &ProviderResult, id: RefundId) {
        let refund = self.refunds.get_mut(&id).expect("existence was checked earlier");
        match result {
            ProviderResult::RefundCreated(_, provider_id) => refund.provider_id = Some(provider_id.clone()),
            ProviderResult::RefundSucceeded(_) => {
                (refund.status, refund.has_succeeded) = (RefundStatus::Succeeded, true);
            }
            ProviderResult::RefundFailed(_, code) if refund.status != RefundStatus::Failed => {
                (refund.status, refund.error) = (RefundStatus::Failed, Some(code.clone()));
            }
            _ => {}
        }
        let (order_id, has_succeeded) = (refund.order, matches!(result, ProviderResult::RefundSucceeded(_)));
        let wants_restock = refund.restock && refund.status == RefundStatus::Succeeded;
        let refunded = self.refunded(order_id);
        let order = self.orders.get_mut(&order_id).expect("the record exists");
        order.wants_restock |= wants_restock;
        order.is_restocked |= has_succeeded && order.wants_restock && refunded >= order.price.amount;
    }

    fn refund_amount(&self, command: &RefundCommand) -> u64 {
        command.amount.unwrap_or(self.refundable(command.order))
    }

    /// Returns whether the order is cancelled, or fully covered by succeeded and pending refunds. A free
    /// order can be refunded once.
    fn has_nothing_to_refund(&self, id: OrderId) -> bool {
        let is_final = matches!(self.order_status(id), OrderStatus::Refunded | OrderStatus::Cancelled);
        is_final || (self.orders[&id].price.amount > 0 && self.refundable(id) == 0)
    }
}

/// Returns the order's capture status if the report names the payment attempt that paid for it.
fn matching_capture(order: &Order, report: &TaskReport) -> Option<CaptureStatus> {
    match order.payment {
        OrderPayment::Provider { attempt, capture, .. } => {
            (attempt == report.attempt && order.reservation == report.reservation).then_some(capture)
        }
        _ => None,
    }
}

/// Returns whether `result` is valid for the refund. A failure is final, but a succeeded refund can still
/// fail.
fn is_valid_result(refund: &Refund, result: &ProviderResult) -> bool {
    match result {
        ProviderResult::RefundCreated(_, provider_id) => match &refund.provider_id {
            Some(recorded) => recorded == provider_id,
            None => refund.status == RefundStatus::Pending,
        },
        ProviderResult::RefundSucceeded(_) => refund.status != RefundStatus::Failed,
        _ => true,
    }
}
