//! Checks that a cancelled sale takes no more orders, and that each of its orders is refunded or listed for the
//! operator. The comparison with the provider's ledger shows that none is refunded twice.

use std::collections::{BTreeMap, BTreeSet};

use engine::cancellation::AttentionReason;
use engine::view::{CaptureStatus, OrderStatus, OrderView, RefundStatus};
use engine::{ApplyOutcome, Command, EventPayload, OrderId, Query, ShardId, ShardResponse};

use super::checker::InvariantChecker;
use super::reference_shard::LogEntryEffects;
use crate::timeline::RunTimeline;

#[derive(Debug, Default)]
pub(super) struct CancellationCheck {
    /// The cancelled groups, with the shard that took the command. Other lanes stop selling a little later.
    pub(super) groups: BTreeMap<String, ShardId>,
    known_orders: BTreeSet<OrderId>,
    announced_orders: BTreeSet<OrderId>,
    orders_with_failed_refund: BTreeSet<OrderId>,
}

impl CancellationCheck {
    pub(super) fn check_entry(
        &mut self,
        shard: ShardId,
        effects: &LogEntryEffects<'_>,
        timeline: &RunTimeline,
    ) -> Vec<String> {
        let mut violations = Vec::new();
        for event in &effects.events {
            match &event.payload {
                EventPayload::Order(order)
                    if self.known_orders.insert(order.id)
                        && self.groups.get(order.product.group()) == Some(&shard) =>
                {
                    violations.push(format!("cancellation (I23): a cancelled sale took {order:?}"));
                }
                EventPayload::SaleCancellation(order) if !self.announced_orders.insert(order.id) => {
                    violations.push(format!("cancellation (I23): announced twice for {order:?}"));
                }
                EventPayload::Refund(refund) if refund.status == RefundStatus::Failed => {
                    self.orders_with_failed_refund.insert(refund.order);
                }
                _ => {}
            }
        }
        let applied = effects.batch.proposals.iter().zip(&effects.outcomes);
        for (proposal, _) in applied.filter(|(_, outcome)| matches!(outcome, ApplyOutcome::Done(_))) {
            match proposal.command.unrecorded() {
                Command::CancelSale(group) => _ = self.groups.insert(group.to_string(), shard),
                Command::RestoreOrder(restore)
                    if self.groups.contains_key(restore.order.view().product.group()) =>
                {
                    timeline.increment("cancellations: archived orders restored");
                }
                _ => {}
            }
        }
        violations
    }
}

impl InvariantChecker {
    /// Describes the orders of cancelled sales that are neither refunded nor listed for a true reason.
    pub(crate) fn unfinished_cancellations(&self) -> Vec<String> {
        let check = &self.cancellation_check;
        let violations = self.orders_of_cancelled_sales().filter_map(|order| {
            let reason = self.listed_reason(order);
            let is_justified = |reason| match reason {
                AttentionReason::Disputed => order.dispute.is_some(),
                AttentionReason::PaidExternally => order.capture == CaptureStatus::External,
                AttentionReason::RefundFailed => check.orders_with_failed_refund.contains(&order.id),
            };
            let is_finished = match order.status {
                OrderStatus::Refunded | OrderStatus::Cancelled => reason.is_none(),
                _ => reason.is_some_and(is_justified) && check.announced_orders.contains(&order.id),
            };
            (!is_finished)
                .then(|| format!("cancellation (I23): unfinished, and listed as {reason:?}: {order:?}"))
        });
        violations.collect()
    }

    pub(crate) fn count_cancelled_orders(&self, timeline: &RunTimeline) {
        let announced = &self.cancellation_check.announced_orders;
        for order in self.orders_of_cancelled_sales().filter(|order| announced.contains(&order.id)) {
            match (order.status, order.capture) {
                (OrderStatus::Refunded, CaptureStatus::Captured) => {
                    timeline.increment("cancellations: orders refunded by the provider");
                }
                (OrderStatus::Refunded, _) => {}
                _ => timeline.increment("cancellations: orders listed"),
            }
        }
    }

    fn orders_of_cancelled_sales(&self) -> impl Iterator<Item = &OrderView> {
        let groups = &self.cancellation_check.groups;
        self.payment_check.orders.values().filter(|order| groups.contains_key(order.product.group()))
    }

    fn listed_reason(&self, order: &OrderView) -> Option<AttentionReason> {
        // The page that starts just before the order.
        let after = Some(OrderId((u128::from_be_bytes(order.id.0) - 1).to_be_bytes()));
        let query =
            Query::OrdersNeedingAttention { group: order.product.group().parse().ok()?, after, limit: 1 };
        match self.reference_shard(order.id.shard()).state().query(&query) {
            Ok(ShardResponse::OrdersNeedingAttention(page)) => {
                page.first().filter(|(_, listed)| listed.id == order.id).map(|&(reason, _)| reason)
            }
            _ => None,
        }
    }
}
