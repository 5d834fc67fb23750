//! Checks that stock is never oversold and that no unit is created or lost. Units are counted from events,
//! independently of the shard's counters.

use std::collections::BTreeMap;

use engine::cart::Line;
use engine::view::{ProductView, ReservationStatus, ReservationView};
use engine::{Event, EventPayload, ProductId, ProductStatus, ReservationId, Stock};

use super::restock::RestockTracker;

/// Held and sold units per product, derived from events.
#[derive(Debug, Default)]
pub(crate) struct InventoryCheck {
    /// The latest status and lines of each reservation.
    reservations: BTreeMap<ReservationId, (ReservationStatus, Vec<Line>)>,
    restocks: RestockTracker,
    unit_counts_by_product: BTreeMap<ProductId, UnitCounts>,
}

#[derive(Debug, Default)]
struct UnitCounts {
    held: u64,
    /// Part of `held`.
    paying: u64,
    sold: u64,
    /// The units that exist, while the product protects its payments.
    protected_total: Option<u64>,
}

impl InventoryCheck {
    /// Processes `events`, then checks the stock of `changed_products`.
    pub(crate) fn process_and_find_violations(
        &mut self,
        events: &[Event],
        changed_products: &[ProductView],
    ) -> Vec<String> {
        let mut violations = Vec::new();
        for event in events {
            if let EventPayload::Reservation(view) = &event.payload {
                violations.extend(self.on_payment_change(view));
                violations.extend(self.on_reservation(view));
            }
            if let EventPayload::Adjustment(adjustment) = &event.payload {
                self.note_protection(&adjustment.product, &adjustment.stock);
            }
            for change in self.restocks.changes_by_event(event).into_iter().flat_map(|it| it.1) {
                let sold = &mut self.unit_counts_by_product.entry(change.product).or_default().sold;
                *sold = sold.strict_add_signed(change.sold);
            }
        }

        for view in changed_products {
            self.note_protection(&view.id, &view.stock);
        }
        violations.extend(changed_products.iter().filter_map(|view| self.check_product(view)));
        violations
    }

    fn note_protection(&mut self, product: &ProductId, stock: &Stock) {
        self.unit_counts_by_product.entry(product.clone()).or_default().protected_total =
            stock.extension.protects_payments.then(|| stock.counted_total());
    }

    /// Counts the units that are being paid, and checks that a new payment is for units that exist.
    fn on_payment_change(&mut self, view: &ReservationView) -> Option<String> {
        let was_paying = self.reservations.get(&view.id).is_some_and(|it| it.0 == ReservationStatus::Paying);
        if was_paying == (view.status == ReservationStatus::Paying) {
            return None;
        }

        let mut violation = None;
        for line in view.lines() {
            let counts = self.counts_of(&line);
            if was_paying {
                counts.paying -= u64::from(line.quantity);
                continue;
            }

            counts.paying += u64::from(line.quantity);
            if counts.protected_total.is_some_and(|total| counts.paying + counts.sold > total) {
                violation = Some(format!(
                    "stock counts (I1): reservation {} pays for missing units of {}: {counts:?}",
                    view.id, line.product
                ));
            }
        }
        violation
    }

    fn on_reservation(&mut self, view: &ReservationView) -> Option<String> {
        let previous = self.reservations.insert(view.id, (view.status, view.lines()));
        match &previous {
            Some((ReservationStatus::Held | ReservationStatus::Paying, lines)) => {
                lines.iter().for_each(|line| self.counts_of(line).held -= u64::from(line.quantity));
            }
            // Another event for a reservation that is already paid changes no counts. Its units were counted
            // as sold before, and a refund or return may have restocked them since.
            Some((ReservationStatus::Paid, _)) if view.status == ReservationStatus::Paid => return None,
            _ => {}
        }
        for line in view.lines() {
            let (counts, units) = (self.counts_of(&line), u64::from(line.quantity));
            match view.status {
                ReservationStatus::Held | ReservationStatus::Paying => counts.held += units,
                ReservationStatus::Paid => counts.sold += units,
                ReservationStatus::Expired | ReservationStatus::Cancelled => {}
            }
        }
        let previous_final_status = previous
            .map(|(status, _)| status)
            .filter(|previous| !previous.is_live() && *previous != view.status);
        previous_final_status.map(|previous| {
            format!(
                "final status (I6): reservation {} changed from final status {previous:?} to {:?}",
                view.id, view.status
            )
        })
    }

    fn counts_of(&mut self, line: &Line) -> &mut UnitCounts {
        self.unit_counts_by_product.entry(line.product.clone()).or_default()
    }

    /// Returns a product's held and sold units.
    pub(super) fn taken_units(&self, product: &ProductId) -> u64 {
        self.unit_counts_by_product.get(product).map_or(0, |counts| counts.held + counts.sold)
    }

    fn check_product(&self, view: &ProductView) -> Option<String> {
        let zero = UnitCounts::default();
        let counts = self.unit_counts_by_product.get(&view.id).unwrap_or(&zero);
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
        self.reservations.iter().filter(|(_, (status, _))| status.is_live()).map(|(id, _)| *id)
    }
}
