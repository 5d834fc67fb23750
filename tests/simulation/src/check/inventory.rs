//! Checks that stock is never oversold (I1) and no unit is created or lost (I2). Units are counted from
//! events, independently of the shard's counters.

use std::collections::BTreeMap;

use engine::view::{
    OrderStatus, OrderView, ProductView, RefundStatus, RefundView, ReservationStatus, ReservationView,
};
use engine::{Event, EventPayload, OrderId, ProductId, ProductStatus, ReservationId};

/// Held and sold units per product, derived from reservation, order and refund events.
#[derive(Debug, Default)]
pub(crate) struct InventoryCheck {
    reservations: BTreeMap<ReservationId, ReservationStatus>,
    /// Orders that will be restocked once fully refunded, and whether each has been.
    restocking: BTreeMap<OrderId, bool>,
    products: BTreeMap<ProductId, UnitCounts>,
}

#[derive(Debug, Default)]
struct UnitCounts {
    held: u64,
    sold: u64,
}

impl InventoryCheck {
    /// Processes `events`, then checks the stock of `changed_products`.
    pub(crate) fn violations(&mut self, events: &[Event], changed_products: &[ProductView]) -> Vec<String> {
        let mut violations = Vec::new();
        for event in events {
            match &event.payload {
                EventPayload::Reservation(view) => violations.extend(self.on_reservation(view)),
                EventPayload::Refund(view) => self.on_refund(view),
                EventPayload::Order(view) => self.on_order(view),
                EventPayload::Product(_) | EventPayload::Adjustment(_) => {}
            }
        }
        violations.extend(changed_products.iter().filter_map(|view| self.check_product(view)));
        violations
    }

    fn on_reservation(&mut self, view: &ReservationView) -> Option<String> {
        let counts = self.products.entry(view.product.clone()).or_default();
        let units = u64::from(view.quantity);
        let previous = self.reservations.insert(view.id, view.status);
        match previous {
            Some(ReservationStatus::Held | ReservationStatus::Paying) => counts.held -= units,
            Some(ReservationStatus::Paid) => counts.sold -= units,
            _ => {}
        }
        match view.status {
            ReservationStatus::Held | ReservationStatus::Paying => counts.held += units,
            ReservationStatus::Paid => counts.sold += units,
            ReservationStatus::Expired | ReservationStatus::Cancelled => {}
        }
        let final_status = previous.filter(|previous| !previous.is_live() && *previous != view.status);
        final_status.map(|previous| {
            format!(
                "final status (I6): reservation {} changed from final status {previous:?} to {:?}",
                view.id, view.status
            )
        })
    }

    /// Marks the order for restocking if a successful refund requests it.
    fn on_refund(&mut self, refund: &RefundView) {
        if refund.restock && refund.status == RefundStatus::Succeeded {
            self.restocking.entry(refund.order).or_insert(false);
        }
    }

    /// Restocks an order's units once: after a full refund with restocking, or after a failed capture cancels
    /// the order.
    fn on_order(&mut self, order: &OrderView) {
        if order.status == OrderStatus::Cancelled {
            self.restocking.entry(order.id).or_insert(false);
        }
        let is_reversed = order.status == OrderStatus::Cancelled || order.refunded >= order.price.amount;
        let Some(is_restocked) =
            self.restocking.get_mut(&order.id).filter(|is_restocked| is_reversed && !**is_restocked)
        else {
            return;
        };
        *is_restocked = true;
        self.products.entry(order.product.clone()).or_default().sold -= u64::from(order.quantity);
    }

    fn check_product(&self, view: &ProductView) -> Option<String> {
        let zero = UnitCounts::default();
        let counts = self.products.get(&view.id).unwrap_or(&zero);
        let stock = view.stock;
        if view.status == ProductStatus::Frozen {
            return Some(format!("unit conservation (I2): product {} is frozen: {stock:?}", view.id));
        }
        let is_oversold = counts.held + counts.sold > stock.total;
        let adds_up = stock.available + stock.held + stock.sold == stock.total;
        let matches_events = stock.held == counts.held && stock.sold == counts.sold;
        (is_oversold || !adds_up || !matches_events).then(|| {
            format!(
                "stock counts (I1, I2): product {} has {stock:?}, but its reservations add up to {counts:?}",
                view.id
            )
        })
    }

    /// Returns the reservations that are not in a final status.
    pub(crate) fn live_reservations(&self) -> impl Iterator<Item = ReservationId> + '_ {
        self.reservations.iter().filter(|(_, status)| status.is_live()).map(|(id, _)| *id)
    }
}
