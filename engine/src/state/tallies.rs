//! Sales statistics per product, updated as reservations and orders change. They are derived from the records
//! and are not part of snapshots or the state hash.

use super::Slot;
use super::order::Order;
use super::pages::Pages;
use crate::vocabulary::tally::Tally;
use crate::vocabulary::view::{OrderStatus, ReservationStatus};

/// The statistics of each product, indexed by product slot.
#[derive(Default)]
pub(crate) struct Tallies {
    pages: Pages<Kept>,
    changed: Vec<Slot>,
}

#[derive(Clone, Default)]
struct Kept {
    tally: Tally,
    /// Whether the statistics changed since the last [`StatsByProduct::take_changed`].
    changed: bool,
}

impl Tallies {
    /// Counts a status change. `from` is `None` for a new reservation, and `to` for a purged one.
    pub(crate) fn move_reservation(
        &mut self,
        product: Slot,
        from: Option<ReservationStatus>,
        to: Option<ReservationStatus>,
    ) {
        if from == to {
            return;
        }
        let tally = self.change(product);
        from.into_iter().for_each(|status| take(tally.reservation_mut(status), 1));
        to.into_iter().for_each(|status| *tally.reservation_mut(status) += 1);
    }

    /// Adds an order's current values.
    pub(crate) fn add_order(&mut self, order: &Order) {
        let tally = self.change(order.product);
        *tally.order_mut(order.status) += 1;
        if order.status != OrderStatus::Cancelled {
            let revenue = tally.revenue(order.currency);
            revenue.ordered = revenue.ordered.saturating_add(order.amount);
            revenue.refunded = revenue.refunded.saturating_add(order.refunded);
        }
    }

    /// Reverts [`StatsByProduct::add_order`].
    pub(crate) fn take_order(&mut self, order: &Order) {
        let tally = self.change(order.product);
        take(tally.order_mut(order.status), 1);
        if order.status != OrderStatus::Cancelled {
            let revenue = tally.revenue(order.currency);
            take(&mut revenue.ordered, order.amount);
            take(&mut revenue.refunded, order.refunded);
        }
    }

    /// Returns the statistics that changed since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<(Slot, Tally)> {
        let changed = std::mem::take(&mut self.changed);
        let tally = |slot| {
            let kept = self.pages.at_mut(slot);
            kept.changed = false;
            (slot, kept.tally.clone())
        };
        changed.into_iter().map(tally).collect()
    }

    fn change(&mut self, product: Slot) -> &mut Tally {
        // Products are never removed, so their slots have no gaps.
        while self.pages.len() <= product as usize {
            self.pages.insert(Kept::default());
        }
        let kept = self.pages.at_mut(product);
        if !std::mem::replace(&mut kept.changed, true) {
            self.changed.push(product);
        }
        &mut kept.tally
    }
}

/// Saturates, because statistics are informational and must never stop the shard.
fn take(count: &mut u64, less: u64) {
    *count = count.saturating_sub(less);
}
