//! Selects the orders, units and refunds of an export by their times.

use api_model::OrderJson;
use jiff::Timestamp;

/// From `since` until just before `before`, so that adjacent periods have nothing in common.
#[derive(Clone, Copy, Default)]
pub struct Period {
    pub since: Option<Timestamp>,
    pub before: Option<Timestamp>,
    /// Whether it also has older orders that were cleared or exchanged in it, whose units an earlier packing list lacks.
    pub(crate) has_older_orders: bool,
}

impl Period {
    pub fn new(since: Option<Timestamp>, before: Option<Timestamp>) -> Result<Period, &'static str> {
        if since.zip(before).is_some_and(|(since, before)| before <= since) {
            return Err(
                "the period ends before it starts; a date alone is the start of that day, so name the next one",
            );
        }
        Ok(Period { since, before, has_older_orders: false })
    }

    pub fn has_time(self, time: Timestamp) -> bool {
        Some(time) >= self.since && self.before.is_none_or(|before| time < before)
    }

    /// `changed_at` has the times at which the order was cleared or exchanged.
    pub fn has_order(self, created_at: Timestamp, mut changed_at: impl Iterator<Item = Timestamp>) -> bool {
        self.has_time(created_at) || (self.has_older_orders && changed_at.any(|time| self.has_time(time)))
    }

    /// Returns whether it can have orders that are older than one created at this time.
    pub fn reaches_before(self, created_at: Timestamp) -> bool {
        Some(created_at) >= self.since || self.has_older_orders
    }

    /// Returns whether an earlier list had the product, and the period has exchanged it away and back. That may only
    /// have undone a mistake.
    pub(crate) fn may_repeat(self, order: &OrderJson, product_id: &str) -> bool {
        self.since.is_some_and(|since| {
            let mut recent = order.exchanges.iter().filter(|exchange| is_from(since, &exchange.created_at));
            !became_due_from(since, order) && recent.any(|exchange| exchange.from_product_id == product_id)
        })
    }

    /// Returns the units to ship of the line at `index` that became due in the period.
    pub(crate) fn units_to_ship(self, order: &OrderJson, index: usize) -> u32 {
        let due_from = |time: Timestamp| units_due_from(time, order, index);
        let since = self.since.map_or_else(|| order.quantity_to_ship(index), due_from);
        since.saturating_sub(self.before.map_or(0, due_from))
    }
}

/// A time that cannot be read counts as recent, so that no unit is lost.
fn is_from(start: Timestamp, time: &str) -> bool {
    time.parse().ok().is_none_or(|time: Timestamp| time >= start)
}

fn became_due_from(start: Timestamp, order: &OrderJson) -> bool {
    is_from(start, order.cleared_at.as_ref().unwrap_or(&order.created_at))
}

fn units_due_from(start: Timestamp, order: &OrderJson, index: usize) -> u32 {
    let units = order.quantity_to_ship(index);
    if became_due_from(start, order) {
        return units;
    }

    // An exchange takes the units that the buyer has received before those that are still to ship.
    let line = &order.lines[index];
    let recent = || order.exchanges.iter().filter(|exchange| is_from(start, &exchange.created_at));
    let new_units = recent().filter(|it| it.to_product_id == line.product_id).map(|it| it.quantity).sum();
    units.min(new_units)
}
