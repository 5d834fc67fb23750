//! Models payment syncs in the reference model. A sync reads an order's captured amount, refunds and disputes
//! from the payment provider. Commands request a sync, and a later report delivers what it read.

use engine::command::PaymentChanged;
use engine::saga::{ObservedPayment, ObservedRefund, PaymentTaskReport};
use engine::view::{CaptureStatus, RefundStatus};
use engine::{ConflictingStatus, EventPayload, OrderId, RefundId, Refusal};

use super::model_shard::ModelShard;
use super::payment_reports::insert_recent_event;
use super::records::{Order, OrderPayment, Refund};
use super::refunds::capture_status_for_report;
use super::refusals::Refusals;

/// A refund and its id. A refund made directly at the provider has no id until a sync records it.
type SyncedRefund = (Option<RefundId>, Refund);

impl ModelShard {
    pub(crate) fn order_mut(&mut self, id: OrderId) -> &mut Order {
        self.orders.get_mut(&id).expect("the record exists")
    }

    pub(crate) fn request_sync(&mut self, order: OrderId) {
        self.order_mut(order).sync_request_count += u64::from(self.is_state_machine_v2);
    }

    /// Returns the orders that wait for a sync, each with the number of syncs requested for it so far.
    pub(crate) fn pending_syncs(&self) -> Vec<(OrderId, u64)> {
        let captured =
            self.orders.iter().filter(|(_, order)| order.capture_status() == CaptureStatus::Captured);
        let pending =
            captured.filter(|(_, order)| order.sync_request_count > order.answered_sync_request_count);
        pending.map(|(&id, order)| (id, order.sync_request_count)).collect()
    }

    pub(crate) fn order_of_webhook_event(&self, event: &PaymentChanged) -> Option<OrderId> {
        let is_match = |order: &Order| {
            order.reservation == event.reservation
                && matches!(&order.payment, OrderPayment::Provider { intent, .. } if *intent == event.intent)
        };
        self.orders.iter().find(|(_, order)| is_match(order)).map(|(&id, _)| id)
    }

    pub(crate) fn check_sync_request(&self, id: Option<OrderId>, refusals: &mut Refusals) {
        let Some((&id, order)) = id.and_then(|id| self.orders.get_key_value(&id)) else {
            return refusals.add(Refusal::NotFound);
        };
        let has_payment = matches!(order.capture_status(), CaptureStatus::Pending | CaptureStatus::Captured);
        refusals.add_if(
            !has_payment,
            Refusal::Conflict(ConflictingStatus::NoProviderPayment(self.order_status(id))),
        );
    }

    pub(crate) fn apply_payment_changed(&mut self, event: &PaymentChanged) {
        let order = self.order_of_webhook_event(event).expect("existence was checked earlier");
        if insert_recent_event(&mut self.order_mut(order).recent_webhook_event_ids, &event.event) {
            self.request_sync(order);
        } else {
            self.edge_cases.push("duplicate event about an order".into());
        }
    }

    pub(crate) fn check_sync_report(
        &self,
        report: &PaymentTaskReport,
        payment: &ObservedPayment,
        refusals: &mut Refusals,
    ) {
        let order = self
            .orders
            .get(&payment.order)
            .filter(|order| capture_status_for_report(order, report).is_some());
        let Some(order) = order else { return refusals.add(Refusal::NotFound) };
        let covers_request =
            report.last_seen_event.min(order.sync_request_count) > order.answered_sync_request_count;
        let paid_amount = payment.captured_amount.min(order.price.amount);
        let refunds = self.synced_refunds(report, payment);
        let succeeded = refunds.iter().filter(|(_, refund)| refund.status == RefundStatus::Succeeded);
        let refunds_fit_payment =
            paid_amount > 0 && succeeded.map(|(_, refund)| refund.amount).sum::<u64>() <= paid_amount;
        let is_valid =
            order.capture_status() == CaptureStatus::Captured && covers_request && refunds_fit_payment;
        refusals
            .add_if(!is_valid, Refusal::Conflict(ConflictingStatus::Order(self.order_status(payment.order))));
    }

    pub(crate) fn apply_sync_report(&mut self, report: &PaymentTaskReport, payment: &ObservedPayment) {
        let mut has_new_failure = false;
        for (id, refund) in self.synced_refunds(report, payment) {
            match id.map(|id| &self.refunds[&id]) {
                None => self.edge_cases.push(format!("outside refund is {:?}", refund.status)),
                Some(old) => {
                    has_new_failure |=
                        old.status != RefundStatus::Failed && refund.status == RefundStatus::Failed;
                    self.edge_cases.extend(refund_change_label(old, &refund));
                }
            }
            let id = id.unwrap_or_else(|| self.discovered_refund_id(&refund));
            self.refunds.insert(id, refund);
        }
        let order = self.order_mut(payment.order);
        order.paid_amount = payment.captured_amount.min(order.price.amount);
        order.answered_sync_request_count = report.last_seen_event.min(order.sync_request_count);
        // If this report shows a new refund failure while another sync is pending, request one more. The
        // pending sync may have read the provider before the refund failed.
        order.sync_request_count +=
            u64::from(has_new_failure && order.answered_sync_request_count < order.sync_request_count);
        for dispute in &payment.disputes {
            match order.disputes.iter_mut().find(|recorded| recorded.id == dispute.id) {
                Some(recorded) => *recorded = dispute.clone(),
                None => order.disputes.push(dispute.clone()),
            }
        }
        self.edge_cases
            .extend(payment.disputes.iter().map(|dispute| format!("dispute is {}", dispute.status)));
        self.restock_if_due(payment.order);
    }

    /// Returns all refunds of the order as they will be once the sync's report is applied.
    fn synced_refunds(&self, report: &PaymentTaskReport, payment: &ObservedPayment) -> Vec<SyncedRefund> {
        let covers_all_requests = report.last_seen_event >= self.orders[&payment.order].sync_request_count;
        let recorded = self.refunds.iter().filter(|(_, refund)| refund.order == payment.order);
        let mut refunds: Vec<SyncedRefund> =
            recorded.map(|(&id, refund)| (Some(id), refund.clone())).collect();
        for observed in &payment.refunds {
            let has_provider_id = |refund: &Refund| refund.provider_refund_id.as_ref() == Some(&observed.id);
            // Undo a wrong link between a failed refund and this provider refund. A sync that started after
            // the latest sync request is newer than any recorded failure. If such a sync shows the provider
            // refund as not failed, then the failure belonged to a different refund request.
            if covers_all_requests && observed.status != RefundStatus::Failed {
                let refunds_requested_here =
                    refunds.iter_mut().map(|(_, refund)| refund).filter(|refund| !refund.is_made_at_provider);
                refunds_requested_here
                    .filter(|refund| has_provider_id(refund) && refund.status == RefundStatus::Failed)
                    .for_each(|refund| refund.provider_refund_id = None);
            }
            let is_matching_unlinked_refund = |(id, refund): &SyncedRefund| {
                *id == observed.own_refund_id
                    && refund.provider_refund_id.is_none()
                    && refund.status != RefundStatus::Failed
            };
            let index = refunds.iter().position(|(_, refund)| has_provider_id(refund));
            let index =
                index.or_else(|| refunds.iter().position(is_matching_unlinked_refund)).unwrap_or_else(|| {
                    let refund = Refund {
                        is_made_at_provider: true,
                        ..self.pending_refund(payment.order, observed.amount)
                    };
                    refunds.push((None, refund));
                    refunds.len() - 1
                });
            update_from_observed(&mut refunds[index].1, observed);
        }
        refunds
    }

    /// Returns the id for a refund that was made directly at the provider and that a sync has just
    /// discovered. The engine generates that id, so the model takes it from the engine's events. Returns a
    /// default id if no event matches.
    fn discovered_refund_id(&self, refund: &Refund) -> RefundId {
        let mut unrecorded_refunds = self.engine_events.iter().filter_map(|payload| match payload {
            EventPayload::Refund(view) if !self.refunds.contains_key(&view.id) => Some(view),
            _ => None,
        });
        let published = unrecorded_refunds
            .find(|view| (view.price.amount, view.status) == (refund.amount, refund.status));
        published.map(|view| view.id).unwrap_or_default()
    }
}

/// Copies the provider's values to a refund. The status only moves forward in the order pending, succeeded,
/// failed.
fn update_from_observed(refund: &mut Refund, observed: &ObservedRefund) {
    let statuses = [RefundStatus::Pending, RefundStatus::Succeeded, RefundStatus::Failed];
    let rank = |status| statuses.iter().position(|&known| known == status);
    (refund.provider_refund_id, refund.amount) = (Some(observed.id.clone()), observed.amount);
    if rank(observed.status) > rank(refund.status) {
        (refund.status, refund.error) = (observed.status, observed.error.clone());
        refund.has_succeeded |= observed.status == RefundStatus::Succeeded;
    }
}

/// Describes how a sync changed a recorded refund, for the test's statistics on which edge cases it reached.
fn refund_change_label(old: &Refund, new: &Refund) -> Option<String> {
    let labels = [
        (old.amount != new.amount, "changes the amount of a refund".into()),
        (
            old.provider_refund_id.is_some() && new.provider_refund_id.is_none(),
            "denies the failure of a refund".into(),
        ),
        (old.status != new.status, format!("moves a refund from {:?} to {:?}", old.status, new.status)),
    ];
    labels.into_iter().find(|(applies, _)| *applies).map(|(_, label): (bool, String)| format!("sync {label}"))
}
