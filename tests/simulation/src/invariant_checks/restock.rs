//! Works out from a shard's events when sold units go back on sale. A unit goes back on sale at most once:
//! when it is returned, when its order is fully refunded with `restock` set, or when the capture of its
//! payment fails.

use std::collections::{BTreeMap, BTreeSet};

use engine::view::{OrderStatus, OrderView, RefundStatus};
use engine::{Event, EventPayload, OrderId, ProductId};

#[derive(Debug, Default)]
pub(super) struct RestockTracker {
    /// The number of units of each line that are back on sale.
    restocked_units: BTreeMap<(OrderId, ProductId), u32>,
    /// Orders that are restocked once they are fully refunded.
    restock_requested_orders: BTreeSet<OrderId>,
    /// Orders whose refund had `restock` set but failed, because the payment was already fully refunded. A
    /// shard on state machine version 1 does not restock such an order, but later versions do. Events do not
    /// reveal the version, so the tracker accepts either result.
    restock_optional_orders: BTreeSet<OrderId>,
}

impl RestockTracker {
    /// Returns the order and the units of each line that `event` puts back on sale, or `None` if the event
    /// restocks no order.
    pub(super) fn restocked_by_event<'a>(
        &mut self,
        event: &'a Event,
    ) -> Option<(&'a OrderView, Vec<(ProductId, u32)>)> {
        let (order, returned) = match &event.payload {
            EventPayload::Refund(refund) if refund.restock && refund.status == RefundStatus::Succeeded => {
                self.restock_requested_orders.insert(refund.order);
                return None;
            }
            EventPayload::Refund(refund)
                if refund.restock && refund.error.as_deref() == Some("charge_already_refunded") =>
            {
                self.restock_optional_orders.insert(refund.order);
                return None;
            }
            EventPayload::Return(view) => (&view.order, Some(view)),
            EventPayload::Order(order) if self.is_restock_due(order) => (&**order, None),
            _ => return None,
        };
        let lines =
            order.lines().into_iter().filter(|line| returned.is_none_or(|it| *it.product() == line.product));
        let lines = lines.map(|line| {
            let restocked = self.restocked_units.entry((order.id, line.product.clone())).or_default();
            // Count at most the line's units that are not restocked yet. If the shard restocks more, the
            // simulation's stock checks report the difference.
            let units = returned.map_or(u32::MAX, |it| it.quantity).min(line.quantity - *restocked);
            *restocked += units;
            (line.product, units)
        });
        Some((order, lines.collect()))
    }

    fn is_restock_due(&self, order: &OrderView) -> bool {
        let is_refunded = order.refunded_amount + *order.uncaptured_amount >= order.price.amount;
        let is_restock_requested = self.restock_requested_orders.contains(&order.id)
            || (self.restock_optional_orders.contains(&order.id)
                && order.lines().iter().all(|line| line.sold_units() == 0));
        order.status == OrderStatus::Cancelled || (is_refunded && is_restock_requested)
    }
}
