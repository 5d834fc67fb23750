//! Takes and frees the units of all lines of a reservation or an order. Most have one line.

use smallvec::SmallVec;

use super::Shard;
use super::context::ApplyContext;
use crate::containers::StorageSlot;
use crate::state::InvariantViolation;
use crate::state::orders::order::Order;
use crate::state::products::stock::{self, StockCounter};
use crate::state::reservation::Reservation;
use crate::types::Feature;
use crate::types::view::ReservationStatus;

/// The product and the units of each line.
pub(crate) type Lines = SmallVec<(StorageSlot, u32), 4>;

impl Shard {
    #[inline]
    pub(crate) fn held_lines(&self, hold: &Reservation) -> Lines {
        let mut lines: Lines = SmallVec::from([(hold.product_slot, hold.quantity)]);
        for line in hold.optional.more_lines() {
            lines.extend(self.products.slot_of(&line.product).map(|product| (product, line.quantity)));
        }
        lines
    }

    /// Returns the units that the buyer still has, which may be none.
    pub(crate) fn sold_lines(&self, order: &Order) -> Lines {
        let mut lines: Lines = SmallVec::from([(order.product, order.sold_units())]);
        for line in order.more_lines() {
            lines.extend(self.products.slot_of(&line.product).map(|product| (product, line.sold_units())));
        }
        lines
    }

    /// If the reservation is being paid, applies `op` to the paying units of its products.
    pub(crate) fn count_paying_units(&mut self, slot: StorageSlot, op: fn(u64, u64) -> u64) {
        let hold = self.reservations.at(slot);
        if hold.status == ReservationStatus::Paying {
            self.stats.count_paying_units(&self.held_lines(hold), op);
        }
    }

    /// Returns whether a product protects its payments, and too few of its units exist for this hold beside those
    /// that are sold or being paid.
    pub(crate) fn lacks_units_to_pay(&self, hold: &Reservation) -> bool {
        self.held_lines(hold).iter().any(|&(product, units)| {
            let stock = &self.products.at(product).stock;
            let unsold = stock.held.saturating_sub(stock.shortfall());
            stock.extension.protects_payments && self.stats.paying_units(product) + u64::from(units) > unsold
        })
    }

    /// Counts units against the buyer's limits.
    #[inline]
    pub(crate) fn add_buyer_units(&mut self, buyer: StorageSlot, lines: &[(StorageSlot, u32)]) {
        for &(product, units) in lines.iter().filter(|(_, units)| *units > 0) {
            self.buyers.add_units(buyer, self.purchase_limit_key(product), units);
        }
    }

    pub(crate) fn remove_buyer_units(&mut self, buyer: StorageSlot, lines: &[(StorageSlot, u32)]) {
        self.change_times.note_buyer(self.buyers.hash(buyer));
        for &(product, units) in lines {
            self.buyers.remove_units(buyer, self.purchase_limit_key(product), units);
        }
    }
}

impl ApplyContext<'_> {
    /// Moves the units of all lines, or of none. The caller must freeze the first product on an error.
    #[inline(always)]
    pub(crate) fn move_units(
        &mut self,
        lines: &[(StorageSlot, u32)],
        from: StockCounter,
        to: StockCounter,
    ) -> Result<(), InvariantViolation> {
        // Try the later lines on copies, so that a failure cannot leave a cart half moved. The first line needs no
        // trial, because nothing has moved yet if it fails.
        for &(product, units) in lines.iter().skip(1) {
            let mut copy = self.shard.products.at(product).stock;
            stock::move_units(&mut copy, from, to, units).inspect_err(|_| self.freeze_product(product))?;
        }

        let shard = &mut *self.shard;
        for &(product, units) in lines {
            if to == StockCounter::Available {
                shard.note_room(product);
            }
            shard.products.move_units(product, from, to, units)?;
            if shard.products.at(product).quota_room.is_some() {
                shard.quotas.move_units((product, units), from, to, &mut shard.products);
            }
        }

        // A waitlist makes its offers from the products' copies of their room, so these must not lag. Older
        // rules update them after every move. All lines are in one group.
        if shard.quotas.has_lagging_products()
            && (!shard.has(Feature::HoldRuns)
                || lines.first().is_some_and(|line| shard.has_waitlists(line.0)))
        {
            shard.quotas.update_products(&mut shard.products);
        }
        Ok(())
    }
}
