//! Works out from a shard's events when sold units go back on sale. A unit goes back on sale at most once:
//! when it is returned, when it or its whole order is refunded with `restock` set, or when the capture of its
//! payment fails. It also follows exchanges, which move units between products.

use std::collections::{BTreeMap, BTreeSet};

use engine::exchange::Exchange;
use engine::view::{OrderStatus, OrderView, RefundStatus, RefundView};
use engine::{Event, EventPayload, OrderId, ProductId, RefundId};

#[derive(Debug, Default)]
pub(super) struct RestockTracker {
    ordered_units: BTreeMap<(OrderId, ProductId), u32>,
    /// The number of units of each line that are back on sale.
    restocked_units: BTreeMap<(OrderId, ProductId), u32>,
    /// Orders that are restocked once they are fully refunded.
    restock_requested_orders: BTreeSet<OrderId>,
    /// Orders whose refund had `restock` set but failed, because the payment was already fully refunded. A
    /// shard on state machine version 1 does not restock such an order, but later versions do. Events do not
    /// reveal the version, so the tracker accepts either result.
    restock_optional_orders: BTreeSet<OrderId>,
    /// The refunds of lines that have succeeded, and not failed since.
    line_refunds: BTreeMap<RefundId, RefundView>,
    /// What those have restocked since their order's last event.
    unreported_units: BTreeMap<(OrderId, ProductId), u32>,
    /// What they have also restocked if a refund without restock stands for a return.
    optional_units: BTreeMap<(OrderId, ProductId), u32>,
    exchanges: BTreeMap<OrderId, Vec<Exchange>>,
    /// The units of the current return that belong to exchanges.
    exchanged_returns: u32,
}

/// What an event does to a product's sold units, and to those that count against the buyer's limit.
pub(super) struct UnitChange {
    pub(super) product: ProductId,
    pub(super) sold: i64,
    pub(super) kept: i64,
}

impl RestockTracker {
    /// Returns `None` if the event has no order.
    pub(super) fn changes_by_event<'a>(
        &mut self,
        event: &'a Event,
    ) -> Option<(&'a OrderView, Vec<UnitChange>)> {
        let mut changes = match &event.payload {
            EventPayload::Return(view) => self.follow_exchanges(&view.order),
            EventPayload::OrderCorrection(order) => self.follow_exchanges(order),
            _ => Vec::new(),
        };

        let (order, lines) = self.restocked_by_event(event)?;
        for (product, units) in lines {
            changes.push(UnitChange { product, sold: -i64::from(units), kept: -i64::from(units) });
        }
        Some((order, changes))
    }

    fn follow_exchanges(&mut self, order: &OrderView) -> Vec<UnitChange> {
        let known = self.exchanges.insert(order.id, order.extension.exchanges.clone()).unwrap_or_default();
        let mut changes = Vec::new();
        self.exchanged_returns = 0;
        for (old, new) in known.iter().zip(&order.extension.exchanges) {
            let units = new.returned_units - old.returned_units;
            self.exchanged_returns += units;
            changes.push(UnitChange { product: new.from.clone(), sold: -i64::from(units), kept: 0 });
        }

        for exchange in &order.extension.exchanges[known.len()..] {
            // The exchange takes over the returns that its line no longer shows.
            let left =
                order.lines().iter().find(|it| it.product == exchange.from).map_or(0, |it| it.returned_units);
            let restocked = self.restocked_units.insert((order.id, exchange.from.clone()), left).unwrap_or(0);
            let earlier = i64::from(restocked) - i64::from(left);

            let [quantity, returned] = [exchange.quantity, exchange.returned_units].map(i64::from);
            changes.push(UnitChange {
                product: exchange.from.clone(),
                sold: earlier - returned,
                kept: earlier - quantity,
            });
            changes.push(UnitChange { product: exchange.to.clone(), sold: quantity, kept: quantity });
        }
        changes
    }

    /// Returns the order and the units of each line that `event` puts back on sale, or `None` if the event
    /// has no order.
    fn restocked_by_event<'a>(&mut self, event: &'a Event) -> Option<(&'a OrderView, Vec<(ProductId, u32)>)> {
        let (order, returned) = match &event.payload {
            EventPayload::Refund(refund) if !refund.lines.is_empty() => {
                self.on_line_refund(refund);
                return None;
            }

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
            EventPayload::Order(order) | EventPayload::OrderCorrection(order) => (&**order, None),
            _ => return None,
        };
        let restocks_all = matches!(event.payload, EventPayload::Order(_)) && self.is_restock_due(order);
        let lines = order.lines().into_iter().map(|line| {
            let key = (order.id, line.product.clone());
            self.ordered_units.insert(key.clone(), line.quantity);
            let unreported = self.unreported_units.remove(&key).unwrap_or(0);
            let optional = self.optional_units.remove(&key).unwrap_or(0);
            let restocked = self.restocked_units.entry(key).or_default();
            let returned = returned
                .filter(|it| *it.product() == line.product)
                .map_or(0, |it| it.quantity - self.exchanged_returns);
            let returned = returned + optional.min(line.returned_units.saturating_sub(*restocked + returned));
            // Count at most the line's units that are not restocked yet. If the shard restocks more, the
            // simulation's stock checks report the difference.
            let units = if restocks_all { u32::MAX } else { returned }.min(line.quantity - *restocked);
            *restocked += units;
            (line.product, units + unreported)
        });
        Some((order, lines.filter(|&(_, units)| units > 0).collect()))
    }

    fn on_line_refund(&mut self, refund: &RefundView) {
        if refund.status != RefundStatus::Succeeded {
            self.line_refunds.remove(&refund.id);
            return;
        }
        if self.line_refunds.insert(refund.id, refund.clone()).is_some() || !refund.restock {
            return;
        }
        for (product, quantity) in refund.lines.iter() {
            let refunded = |restock| -> u32 {
                let refunds =
                    self.line_refunds.values().filter(|it| it.order == refund.order && it.restock == restock);
                refunds
                    .flat_map(|it| it.lines.iter())
                    .filter(|(id, _)| id == product)
                    .map(|(_, units)| units)
                    .sum()
            };
            let key = (refund.order, product.clone());
            let restocked = self.restocked_units.entry(key.clone()).or_default();
            let units = if let Some(exact) = refund.extension.exact_units_of(&refund.lines, product) {
                exact.min(self.ordered_units[&key] - *restocked)
            } else {
                let units = refunded(true).saturating_sub(*restocked).min(*quantity);
                *self.optional_units.entry(key.clone()).or_default() += refunded(false).min(quantity - units);
                units
            };
            *restocked += units;
            *self.unreported_units.entry(key).or_default() += units;
        }
    }

    fn is_restock_due(&self, order: &OrderView) -> bool {
        let is_refunded = order.refunded_amount + *order.uncaptured_amount >= order.price.amount;
        let is_restock_requested = self.restock_requested_orders.contains(&order.id)
            || (self.restock_optional_orders.contains(&order.id)
                && order.lines().iter().all(|line| line.sold_units() == 0));
        order.status == OrderStatus::Cancelled || (is_refunded && is_restock_requested)
    }
}
