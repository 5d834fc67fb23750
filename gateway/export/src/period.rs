//! Selects the orders of an export by their times.

use jiff::Timestamp;

#[derive(Clone, Copy)]
pub struct Period {
    pub(crate) since: Timestamp,
    /// Whether it also has older orders that were cleared in it, which an earlier packing list has left out.
    pub(crate) has_cleared_orders: bool,
}

impl Period {
    pub fn contains(self, created_at: Timestamp, cleared_at: Option<Timestamp>) -> bool {
        created_at >= self.since
            || (self.has_cleared_orders && cleared_at.is_some_and(|time| time >= self.since))
    }

    /// Returns whether it can have orders that are older than one created at this time.
    pub fn reaches_before(self, created_at: Timestamp) -> bool {
        created_at >= self.since || self.has_cleared_orders
    }
}
