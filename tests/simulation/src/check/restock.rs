//! Derives from events when sold units go back on sale. Each unit of an order does so at most once: through a
//! return, a full refund with restocking, or a failed capture.

use std::collections::{BTreeMap, BTreeSet};

use engine::view::{OrderStatus, OrderView, RefundStatus};
use engine::{Event, EventPayload, OrderId};

#[derive(Debug, Default)]
pub(super) struct Restocks {
    /// The units of each order that are back on sale.
    restocked: BTreeMap<OrderId, u32>,
    /// Orders that are restocked once they are fully refunded.
    requested: BTreeSet<OrderId>,
    /// Orders for which a refund with restocking found the charge already fully refunded. These orders are
    /// restocked too, except under state machine version 1. Events do not reveal the version, so either
    /// result is accepted.
    allowed: BTreeSet<OrderId>,
}

impl Restocks {
    /// Returns the order and the number of its units that `event` puts back on sale, or `None` if the event
    /// restocks no order.
    pub(super) fn on_event<'a>(&mut self, event: &'a Event) -> Option<(&'a OrderView, u32)> {
        let (order, units_max) = match &event.payload {
            EventPayload::Refund(refund) if refund.restock && refund.status == RefundStatus::Succeeded => {
                self.requested.insert(refund.order);
                return None;
            }
            EventPayload::Refund(refund)
                if refund.restock && refund.error.as_deref() == Some("charge_already_refunded") =>
            {
                self.allowed.insert(refund.order);
                return None;
            }
            EventPayload::Return(view) => (&view.order, view.quantity),
            EventPayload::Order(order) if self.is_due(order) => (&**order, order.quantity),
            _ => return None,
        };
        let restocked = self.restocked.entry(order.id).or_default();
        // Count at most the order's remaining units. If the shard frees more, its stock counts will differ
        // from the expected counts, and the other checks report that.
        let units = units_max.min(order.quantity - *restocked);
        *restocked += units;
        Some((order, units))
    }

    fn is_due(&self, order: &OrderView) -> bool {
        let is_refunded = order.refunded + *order.uncaptured >= order.price.amount;
        let is_wanted = self.requested.contains(&order.id)
            || (self.allowed.contains(&order.id) && *order.returned == order.quantity);
        order.status == OrderStatus::Cancelled || (is_refunded && is_wanted)
    }
}
