//! Checks that no buyer exceeds a product's per-buyer limit. Units are counted from events, independently of
//! the shard's counters.

use std::collections::{BTreeMap, BTreeSet};

use engine::view::{ProductView, ReservationStatus};
use engine::{BuyerId, Event, EventPayload, ProductId, ReservationId};

use super::restock::RestockTracker;
use super::value_history::ValueHistory;

/// The history of held and purchased units per product and buyer.
#[derive(Debug, Default)]
pub(crate) struct BuyerLimitCheck {
    units_by_buyer: BTreeMap<(ProductId, BuyerId), ValueHistory<u64>>,
    /// The units that each reservation has added to `units_by_buyer`.
    units_by_reservation: BTreeMap<ReservationId, BTreeMap<ProductId, u32>>,
    restock_tracker: RestockTracker,
    /// Entries of `units_by_buyer` that changed since the last check.
    changed_keys: BTreeSet<(ProductId, BuyerId)>,
}

impl BuyerLimitCheck {
    /// Processes an event that was emitted by the Raft log entry at `log_index`.
    pub(super) fn on_event(&mut self, log_index: u64, event: &Event) {
        if let EventPayload::Reservation(view) = &event.payload {
            let has_ended = matches!(view.status, ReservationStatus::Expired | ReservationStatus::Cancelled);
            let lines = view
                .lines()
                .into_iter()
                .map(|line| (line.product, if has_ended { 0 } else { line.quantity }));
            let new = BTreeMap::from_iter(lines);
            let old = self.units_by_reservation.insert(view.id, new.clone()).unwrap_or_default();

            // An edit can remove a line.
            for product in BTreeSet::from_iter(old.keys().chain(new.keys())) {
                let units_in = |lines: &BTreeMap<ProductId, u32>| {
                    lines.get(product).map_or(0, |&units| i64::from(units))
                };
                self.add_units(log_index, product, &view.buyer, units_in(&new) - units_in(&old));
            }
        }
        if let Some((order, changes)) = self.restock_tracker.changes_by_event(event) {
            for change in changes.into_iter().filter(|change| change.kept != 0) {
                self.add_units(log_index, &change.product, &order.buyer, change.kept);
            }
        }
    }

    fn add_units(&mut self, log_index: u64, product: &ProductId, buyer: &BuyerId, delta: i64) {
        let key = (product.clone(), buyer.clone());
        let history = self.units_by_buyer.entry(key.clone()).or_default();
        if history.latest().is_none() {
            history.push(0, 0);
        }
        let before = history.latest().copied().unwrap_or(0);
        history.push(log_index, before.saturating_add_signed(delta));
        self.changed_keys.insert(key);
    }

    /// Checks the buyers whose units changed since the last call.
    pub(super) fn violations(&mut self, products: &[ProductView]) -> Vec<String> {
        let changed_keys = std::mem::take(&mut self.changed_keys);
        let violations = changed_keys.into_iter().filter_map(|(product, buyer)| {
            let limit = products.iter().find(|view| view.id == product)?.terms.max_per_buyer;
            let units = *self.units_of(&product, &buyer)?.latest()?;
            (units > u64::from(limit)).then(|| {
                format!("buyer limit (I12): {buyer} has {units} units of {product}, but the limit is {limit}")
            })
        });
        violations.collect()
    }

    /// Returns the history of a buyer's units of a product, or `None` if the buyer never had any.
    pub(super) fn units_of(&self, product: &ProductId, buyer: &BuyerId) -> Option<&ValueHistory<u64>> {
        self.units_by_buyer.get(&(product.clone(), buyer.clone()))
    }
}

#[cfg(test)]
mod tests {
    use engine::UnixMillis;
    use engine::view::ReservationView;

    use super::*;
    use crate::clients::SimCatalog;
    use crate::invariant_checks::fixtures::{reservation_event, sample_reservation};
    use crate::rng::SimRng;

    #[test]
    fn detects_exceeded_limit_and_ignores_released_units() {
        let mut put_command = SimCatalog::random(&SimRng::new(1), 1, false).products[0].put_command.clone();
        put_command.terms.max_per_buyer = 3;
        let product = ProductView {
            id: put_command.product,
            terms: put_command.terms,
            details: Default::default(),
            revision: 1,
            lane: Default::default(),
            status: engine::ProductStatus::Open,
            quota_room: Default::default(),
            stock: engine::Stock {
                total: 9,
                available: 5,
                held: 4,
                sold: 0,
                version: 1,
                ..Default::default()
            },
            own_terms: Default::default(),
            created_at: UnixMillis(1),
        };
        let mut check = BuyerLimitCheck::default();
        let mut count_violations_after = |index, number, status, quantity| {
            check.on_event(
                index,
                &reservation_event(1, ReservationView { quantity, ..sample_reservation(number, status) }),
            );
            check.violations(std::slice::from_ref(&product)).len()
        };
        assert_eq!(count_violations_after(1, 1, ReservationStatus::Held, 2), 0);
        assert_eq!(count_violations_after(2, 1, ReservationStatus::Expired, 2), 0);
        assert_eq!(count_violations_after(3, 2, ReservationStatus::Held, 2), 0);
        assert_eq!(
            count_violations_after(4, 2, ReservationStatus::Paid, 2),
            0,
            "a paid hold counts only once"
        );
        assert_eq!(count_violations_after(5, 3, ReservationStatus::Held, 2), 1);
        assert_eq!(count_violations_after(6, 3, ReservationStatus::Held, 1), 0, "an edit freed a unit");
        assert_eq!(count_violations_after(7, 3, ReservationStatus::Held, 2), 1, "an edit took it again");
    }
}
