//! Erases a buyer's personal data in the reference model, the simple shard implementation that tests compare
//! with the real one.

use engine::view::{CaptureStatus, RefundStatus};
use engine::{
    BuyerId, CommandSuccess, ConflictingStatus, InvalidField, Metadata, ProductId, Refusal, ShardResponse,
};

use super::model_shard::ModelShard;
use super::records::{PaymentAttempt, PaymentStage};
use super::refusals::Refusals;

impl ModelShard {
    pub(crate) fn check_erasure(&self, buyer: &BuyerId, refusals: &mut Refusals) {
        refusals.add_if(buyer.is_erased(), Refusal::Invalid(InvalidField::Buyer));
        let conflicts = [
            (self.is_waiting_or_admitted(buyer), ConflictingStatus::BuyerIsWaiting),
            (!self.live_reservations(buyer, |_| true).is_empty(), ConflictingStatus::BuyerHasOpenHold),
            (self.has_open_payment(buyer), ConflictingStatus::BuyerHasOpenPayment),
            (self.has_units_counted_against_limit(buyer), ConflictingStatus::BuyerCountsAgainstLimit),
        ];
        conflicts.into_iter().for_each(|(applies, state)| refusals.add_if(applies, Refusal::Conflict(state)));
    }

    pub(crate) fn erase_buyer(&mut self, buyer: &BuyerId) {
        self.erase_entries(buyer);
        let mut edge_case_labels = Vec::new();
        let mut redact = |record_kind: &str, owner: &mut BuyerId, metadata: &mut Metadata| {
            if owner == buyer {
                (*owner, *metadata) = (BuyerId::erased(), Metadata::default());
                edge_case_labels.push(format!("erasure changes {record_kind}"));
            }
        };
        for hold in self.reservations.values_mut() {
            redact("a reservation", &mut hold.buyer, &mut hold.metadata);
        }
        for order in self.orders.values_mut() {
            redact("an order", &mut order.buyer, &mut order.metadata);
        }
        for archived in self.archive.orders.values_mut() {
            redact("an archived order", &mut archived.order.buyer, &mut archived.order.metadata);
            redact("an archived order", &mut archived.view.buyer, &mut archived.view.metadata.0);
        }
        for record in &mut self.idempotency_records {
            record.buyer.iter_mut().for_each(|owner| redact("a key", owner, &mut Metadata::default()));
            match &mut record.response {
                ShardResponse::Reservation(view) => {
                    redact("a response", &mut view.buyer, &mut view.metadata.0)
                }
                ShardResponse::Order(view) => redact("a response", &mut view.buyer, &mut view.metadata.0),
                ShardResponse::Return(view) => {
                    redact("a response", &mut view.order.buyer, &mut view.order.metadata.0)
                }
                _ => {}
            }
            match (&mut record.success, &record.response) {
                (CommandSuccess::Reservation(view), ShardResponse::Reservation(new)) => view.clone_from(new),
                (CommandSuccess::SyncRequested(view), ShardResponse::Order(new)) => view.clone_from(new),
                (CommandSuccess::Returned(view), ShardResponse::Return(new)) => view.clone_from(new),
                _ => {}
            }
        }
        self.edge_cases.extend(edge_case_labels);
        self.archive.change_count += 1;
    }

    /// Returns whether the model shard still needs the buyer's id for any purpose.
    pub(crate) fn references_buyer(&self, buyer: &BuyerId) -> bool {
        let mut buyers_in_responses =
            self.idempotency_records.iter().filter_map(|record| match &record.response {
                ShardResponse::Order(view) => Some(&view.buyer),
                ShardResponse::Return(view) => Some(&view.order.buyer),
                _ => None,
            });
        self.reservations.values().any(|hold| hold.buyer == *buyer)
            || self.orders.values().any(|order| order.buyer == *buyer)
            || self.buyer_units(buyer, |_| true) > 0
            || self.entries().iter().any(|(_, owner)| owner == buyer)
            || buyers_in_responses.any(|owner| owner == buyer)
    }

    fn has_open_payment(&self, buyer: &BuyerId) -> bool {
        let is_open = |payment: &PaymentAttempt| match payment.stage {
            PaymentStage::Captured => false,
            PaymentStage::Closed => {
                payment.received_event_count > payment.handled_event_count && payment.intent.is_some()
            }
            _ => true,
        };
        let holds = self.reservations.values().filter(|hold| hold.buyer == *buyer);
        let mut orders = self.orders.values().filter(|order| order.buyer == *buyer);
        let mut refunds = self.refunds.values().filter(|refund| self.orders[&refund.order].buyer == *buyer);
        holds.flat_map(|hold| &hold.payment_attempts).any(is_open)
            || orders.any(|order| order.capture_status() == CaptureStatus::Pending)
            || refunds.any(|refund| refund.status == RefundStatus::Pending)
    }

    /// Returns whether a sale that has not ended counts any of the buyer's units against a purchase limit.
    fn has_units_counted_against_limit(&self, buyer: &BuyerId) -> bool {
        self.products.iter().any(|(id, product)| {
            let has_ended = product.is_archived || product.terms.closes_at.is_some_and(|at| at <= self.now);
            let has_group_limit = product.terms.max_per_buyer_in_group.is_some();
            let is_counted =
                |other: &ProductId| other == id || (has_group_limit && other.group() == id.group());
            !has_ended && self.buyer_units(buyer, is_counted) > 0
        })
    }
}
