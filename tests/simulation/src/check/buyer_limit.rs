//! Checks that no buyer exceeds a product's per-buyer limit (I12). Units are counted from reservation and
//! order events, independently of the shard's counters.

use std::collections::{BTreeMap, BTreeSet};

use engine::view::{OrderStatus, OrderView, ProductView, RefundStatus, ReservationStatus, ReservationView};
use engine::{BuyerId, Event, EventPayload, OrderId, ProductId, ReservationId};

use super::versions::Versions;

/// The history of held and purchased units per product and buyer.
#[derive(Debug, Default)]
pub(crate) struct BuyerLimitCheck {
    units: BTreeMap<(ProductId, BuyerId), Versions<u64>>,
    /// Reservations whose units count towards the limit.
    counted: BTreeSet<ReservationId>,
    /// Orders that will be restocked once fully refunded. `restocked` holds those that have been.
    restocking: BTreeSet<OrderId>,
    restocked: BTreeSet<OrderId>,
    /// Entries of `units` that changed since the last check.
    touched: BTreeSet<(ProductId, BuyerId)>,
}

impl BuyerLimitCheck {
    /// Processes an event of the entry at `index`.
    pub(super) fn on_event(&mut self, index: u64, event: &Event) {
        match &event.payload {
            EventPayload::Reservation(view) => self.on_reservation(index, view),
            EventPayload::Order(view) => self.on_order(index, view),
            EventPayload::Refund(view) if view.restock && view.status == RefundStatus::Succeeded => {
                self.restocking.insert(view.order);
            }
            _ => {}
        }
    }

    fn on_reservation(&mut self, index: u64, view: &ReservationView) {
        let should_count = !matches!(view.status, ReservationStatus::Expired | ReservationStatus::Cancelled);
        let has_changed =
            if should_count { self.counted.insert(view.id) } else { self.counted.remove(&view.id) };
        if has_changed {
            self.update_units(index, (&view.product, &view.buyer), view.quantity, should_count);
        }
    }

    /// Releases an order's units when it restocks. Until then, purchased units count towards the limit.
    fn on_order(&mut self, index: u64, order: &OrderView) {
        let is_reversed = order.status == OrderStatus::Cancelled || order.refunded >= order.price.amount;
        let restocks = order.status == OrderStatus::Cancelled || self.restocking.contains(&order.id);
        if is_reversed && restocks && self.restocked.insert(order.id) {
            self.update_units(index, (&order.product, &order.buyer), order.quantity, false);
        }
    }

    fn update_units(
        &mut self,
        index: u64,
        (product, buyer): (&ProductId, &BuyerId),
        quantity: u32,
        is_increase: bool,
    ) {
        let key = (product.clone(), buyer.clone());
        let versions = self.units.entry(key.clone()).or_default();
        if versions.latest().is_none() {
            versions.push(0, 0);
        }
        let before = versions.latest().copied().unwrap_or(0);
        let quantity = u64::from(quantity);
        let units = if is_increase { before + quantity } else { before.saturating_sub(quantity) };
        versions.push(index, units);
        self.touched.insert(key);
    }

    /// Checks the buyers whose units changed since the last call.
    pub(super) fn violations(&mut self, products: &[ProductView]) -> Vec<String> {
        let touched = std::mem::take(&mut self.touched);
        let violations = touched.into_iter().filter_map(|(product, buyer)| {
            let limit = products.iter().find(|view| view.id == product)?.terms.max_per_buyer;
            let units = *self.units_of(&product, &buyer)?.latest()?;
            (units > u64::from(limit)).then(|| {
                format!("buyer limit (I12): {buyer} has {units} units of {product}, but the limit is {limit}")
            })
        });
        violations.collect()
    }

    /// Returns the history of a buyer's units of a product, or `None` if the buyer never had any.
    pub(super) fn units_of(&self, product: &ProductId, buyer: &BuyerId) -> Option<&Versions<u64>> {
        self.units.get(&(product.clone(), buyer.clone()))
    }
}

#[cfg(test)]
mod tests {
    use engine::{LogTime, Money, ShardId};

    use super::*;
    use crate::clients::SimCatalog;
    use crate::rng::SimRng;

    fn reservation_event(number: u64, status: ReservationStatus) -> Event {
        let id = ReservationId::new(ShardId(0), 1, number);
        let view = ReservationView {
            id,
            product: "thing0.a".parse().expect("valid product id"),
            buyer: "ann".parse().expect("valid buyer id"),
            quantity: 2,
            price: Money { amount: 200, currency: "usd".parse().expect("valid currency") },
            metadata: Default::default(),
            reference: None,
            status,
            created_at: LogTime(1),
            expires_at: LogTime(2),
            order: None,
            pay_by: None,
            payment: None,
        };
        Event { sequence: 1, occurred_at: LogTime(1), payload: EventPayload::Reservation(Box::new(view)) }
    }

    #[test]
    fn detects_exceeded_limit_and_ignores_released_units() {
        let mut put = SimCatalog::random(&SimRng::new(1), 1, false).products[0].put.clone();
        put.terms.max_per_buyer = 3;
        let product = ProductView {
            id: put.product,
            terms: put.terms,
            details: Default::default(),
            revision: 1,
            status: engine::ProductStatus::Open,
            stock: engine::Stock { total: 9, available: 5, held: 4, sold: 0, version: 1 },
            created_at: LogTime(1),
        };
        let mut check = BuyerLimitCheck::default();
        let mut violations = |index, number, status| {
            check.on_event(index, &reservation_event(number, status));
            check.violations(std::slice::from_ref(&product)).len()
        };
        assert_eq!(violations(1, 1, ReservationStatus::Held), 0);
        assert_eq!(violations(2, 1, ReservationStatus::Expired), 0);
        assert_eq!(violations(3, 2, ReservationStatus::Held), 0);
        assert_eq!(violations(4, 2, ReservationStatus::Paid), 0, "a paid hold counts only once");
        assert_eq!(violations(5, 3, ReservationStatus::Held), 1);
    }
}
