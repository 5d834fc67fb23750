//! Refund handling in the reference model, a simple shard implementation that tests compare with the engine.

use engine::command::Refund as RefundCommand;
use engine::saga::{PaymentTaskReport, ProviderResult};
use engine::view::{CaptureStatus, OrderStatus, RefundStatus};
use engine::{CommandSuccess, ConflictingStatus, InvalidField, OrderId, RefundId, Refusal};

use super::model_shard::ModelShard;
use super::records::{Order, OrderPayment, Refund};
use super::refusals::Refusals;

impl ModelShard {
    pub(crate) fn check_refund(
        &self,
        command: &RefundCommand,
        has_idempotency_key: bool,
        refusals: &mut Refusals,
    ) {
        let Some(order) = self.orders.get(&command.order) else { return refusals.add(Refusal::NotFound) };
        refusals.add_if(has_idempotency_key && !self.is_below_key_limit(&order.buyer), Refusal::TooManyKeys);
        let conflict = Refusal::Conflict(ConflictingStatus::Order(self.order_status(command.order)));
        refusals.add_if(self.refunds.contains_key(&command.id), conflict.clone());
        if self.has_nothing_to_refund(command.order) {
            return refusals.add(conflict);
        }
        let (refundable_amount, amount) =
            (self.refundable_amount(command.order), self.refund_amount(command));
        let is_too_much = amount > refundable_amount;
        let is_zero = amount == 0 && order.price.amount > 0;
        refusals.add_if(
            is_too_much || is_zero,
            Refusal::Invalid(InvalidField::Amount { expected: refundable_amount }),
        );
        let cannot_restock = command.restock && (amount != refundable_amount || order.is_restocked);
        refusals.add_if(cannot_restock, Refusal::Invalid(InvalidField::Restock));
    }

    /// Records a refund. It is pending if the order was paid through the payment provider. Otherwise it
    /// succeeds immediately.
    pub(crate) fn create_refund(&mut self, command: &RefundCommand) -> CommandSuccess {
        let amount = self.refund_amount(command);
        let order = self.orders.get_mut(&command.order).expect("existence was checked earlier");
        let is_provider_paid = matches!(order.payment, OrderPayment::Provider { .. });
        let status = if is_provider_paid { RefundStatus::Pending } else { RefundStatus::Succeeded };
        order.is_restocked |= command.restock && !is_provider_paid;
        if command.restock && !order.return_quantities.is_empty() {
            self.edge_cases.push("refund with restock after a return".into());
        }
        let refund = Refund {
            initially_requested_amount: (command.amount.is_none() && self.is_state_machine_v2)
                .then_some(amount),
            restock: command.restock,
            status,
            has_succeeded: !is_provider_paid,
            ..self.pending_refund(command.order, amount)
        };
        self.refunds.insert(command.id, refund);
        if is_provider_paid {
            CommandSuccess::RefundStarted(command.id)
        } else {
            CommandSuccess::Refunded(command.id)
        }
    }

    pub(crate) fn pending_refund(&self, order: OrderId, amount: u64) -> Refund {
        Refund {
            order,
            is_made_at_provider: false,
            initially_requested_amount: None,
            recent_webhook_event_ids: Vec::new(),
            received_event_count: 0,
            handled_event_count: 0,
            amount,
            restock: false,
            status: RefundStatus::Pending,
            has_succeeded: false,
            error: None,
            provider_refund_id: None,
            created_at: self.now,
        }
    }

    pub(crate) fn check_refund_report(
        &self,
        report: &PaymentTaskReport,
        id: RefundId,
        refusals: &mut Refusals,
    ) {
        let Some(refund) = self.refunds.get(&id) else { return refusals.add(Refusal::NotFound) };
        let order = &self.orders[&refund.order];
        let Some(capture) = capture_status_for_report(order, report) else {
            return refusals.add(Refusal::NotFound);
        };
        let is_valid = capture == CaptureStatus::Captured && is_valid_result(refund, &report.result);
        refusals
            .add_if(!is_valid, Refusal::Conflict(ConflictingStatus::Order(self.order_status(refund.order))));
    }

    pub(crate) fn apply_refund_report(&mut self, report: &PaymentTaskReport, id: RefundId) {
        let refund = self.refunds.get_mut(&id).expect("existence was checked earlier");
        let order = refund.order;
        refund.handled_event_count =
            refund.handled_event_count.max(report.last_seen_event.min(refund.received_event_count));
        let needs_provider_sync = match &report.result {
            ProviderResult::RefundCreated(_, provider_id) if refund.provider_refund_id.is_none() => {
                refund.provider_refund_id = Some(provider_id.clone());
                refund.initially_requested_amount.is_some_and(|remainder| remainder != refund.amount)
            }
            ProviderResult::RefundSucceeded(_) if refund.status == RefundStatus::Pending => {
                (refund.status, refund.has_succeeded) = (RefundStatus::Succeeded, true);
                self.restock_if_due(order);
                self.refunded_amount(order) > self.orders[&order].paid_amount
            }
            ProviderResult::RefundFailed(_, code) if refund.status != RefundStatus::Failed => {
                (refund.status, refund.error) = (RefundStatus::Failed, Some(code.clone()));
                refund.has_succeeded |= self.is_state_machine_v2 && &**code == "charge_already_refunded";
                true
            }
            ProviderResult::RefundReduced(_, amount) => {
                refund.amount = *amount;
                self.edge_cases.push("refund is reduced".into());
                true
            }
            _ => false,
        };
        if needs_provider_sync {
            self.request_sync(order);
        }
    }

    /// Puts a fully refunded order's units back on sale if one of its refunds asked for a restock. That
    /// refund must have succeeded at some time, or have found nothing left to refund.
    pub(crate) fn restock_if_due(&mut self, id: OrderId) {
        let is_restock_requested =
            self.refunds.values().any(|refund| refund.order == id && refund.restock && refund.has_succeeded);
        let is_due = is_restock_requested && self.refunded_amount(id) >= self.orders[&id].paid_amount;
        self.order_mut(id).is_restocked |= is_due;
    }

    /// Returns whether an order's units are back on sale although the buyer did not get all the money back.
    pub(crate) fn is_restocked_without_full_refund(&self, id: OrderId) -> bool {
        let order = &self.orders[&id];
        order.is_restocked
            && order.capture_status() == CaptureStatus::Captured
            && self.refundable_amount(id) > 0
            && !order.disputes.iter().any(|dispute| &*dispute.status == "lost")
    }

    fn refund_amount(&self, command: &RefundCommand) -> u64 {
        command.amount.unwrap_or(self.refundable_amount(command.order))
    }

    /// Returns whether the order is cancelled, or fully covered by succeeded and pending refunds. An order
    /// with a price of zero counts as covered only after its first refund.
    fn has_nothing_to_refund(&self, id: OrderId) -> bool {
        let is_final = matches!(self.order_status(id), OrderStatus::Refunded | OrderStatus::Cancelled);
        is_final || (self.orders[&id].price.amount > 0 && self.refundable_amount(id) == 0)
    }
}

/// Returns the order's capture status if `report` is about the payment attempt that paid for the order.
pub(crate) fn capture_status_for_report(order: &Order, report: &PaymentTaskReport) -> Option<CaptureStatus> {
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
        ProviderResult::RefundCreated(_, provider_id) => match &refund.provider_refund_id {
            Some(recorded) => recorded == provider_id,
            None => refund.status == RefundStatus::Pending,
        },
        ProviderResult::RefundSucceeded(_) => refund.status != RefundStatus::Failed,
        ProviderResult::RefundReduced(_, amount) => {
            let is_pending_without_provider_id =
                refund.status == RefundStatus::Pending && refund.provider_refund_id.is_none();
            refund.initially_requested_amount.is_some()
                && is_pending_without_provider_id
                && 0 < *amount
                && *amount < refund.amount
        }
        _ => true,
    }
}
