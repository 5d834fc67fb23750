//! Sales statistics for each product. They are updated whenever a reservation or order changes. They are not
//! part of snapshots, or of the state hash that replicas compare.

use super::StorageSlot;
use super::order::Order;
use super::paged_slab::PagedSlab;
use crate::types::SalesStats;
use crate::types::archive::ArchiveFile;
use crate::types::view::{OrderStatus, ReservationStatus};

#[derive(Default)]
pub(crate) struct StatsByProduct {
    stats_by_slot: PagedSlab<TrackedStats>,
    changed_products: Vec<StorageSlot>,
}

#[derive(Clone, Default)]
struct TrackedStats {
    stats: SalesStats,
    /// Whether the statistics changed since the last [`StatsByProduct::take_changed`].
    is_changed: bool,
}

impl StatsByProduct {
    /// Counts a status change. `from` is `None` for a new reservation, and `to` is `None` for a purged one.
    pub(crate) fn record_reservation_transition(
        &mut self,
        product: StorageSlot,
        from: Option<ReservationStatus>,
        to: Option<ReservationStatus>,
    ) {
        if from == to {
            return;
        }
        let stats = self.stats_to_update(product);
        from.into_iter().for_each(|status| subtract_saturating(stats.reservation_count_mut(status), 1));
        to.into_iter().for_each(|status| *stats.reservation_count_mut(status) += 1);
    }

    /// Adds the order's status and amounts to its product's statistics.
    pub(crate) fn add_order(&mut self, order: &Order) {
        let stats = self.stats_to_update(order.product);
        *stats.order_count_mut(order.status) += 1;
        if order.status != OrderStatus::Cancelled {
            let revenue = stats.revenue_mut(order.currency);
            revenue.ordered_amount = revenue.ordered_amount.saturating_add(order.paid_amount());
            revenue.refunded_amount = revenue.refunded_amount.saturating_add(order.refunded_amount);
        }
    }

    /// Adds the totals of a file of archived orders to the statistics of `product`.
    pub(crate) fn add_archive_file(
        &mut self,
        product: StorageSlot,
        ArchiveFile { totals, currency, .. }: &ArchiveFile,
    ) {
        use OrderStatus::{Cancelled, Confirmed, PartiallyRefunded, Refunded};
        let stats = self.stats_to_update(product);
        for status in [Confirmed, PartiallyRefunded, Refunded, Cancelled] {
            *stats.order_count_mut(status) =
                stats.order_count(status).saturating_add(totals.order_count(Some(status)));
        }
        if totals.order_count(None) > totals.order_count(Some(Cancelled)) {
            let revenue = stats.revenue_mut(*currency);
            revenue.ordered_amount = revenue.ordered_amount.saturating_add(totals.ordered_amount);
            revenue.refunded_amount = revenue.refunded_amount.saturating_add(totals.refunded_amount);
        }
    }

    pub(crate) fn remove_order(&mut self, order: &Order) {
        let stats = self.stats_to_update(order.product);
        subtract_saturating(stats.order_count_mut(order.status), 1);
        if order.status != OrderStatus::Cancelled {
            let revenue = stats.revenue_mut(order.currency);
            subtract_saturating(&mut revenue.ordered_amount, order.paid_amount());
            subtract_saturating(&mut revenue.refunded_amount, order.refunded_amount);
        }
    }

    /// Returns the statistics that changed since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<(StorageSlot, SalesStats)> {
        let changed = std::mem::take(&mut self.changed_products);
        let take_stats = |slot| {
            let entry = self.stats_by_slot.at_mut(slot);
            entry.is_changed = false;
            (slot, entry.stats.clone())
        };
        changed.into_iter().map(take_stats).collect()
    }

    fn stats_to_update(&mut self, product: StorageSlot) -> &mut SalesStats {
        // Grow the table until it has an entry for `product`. Products are never removed, so every lower slot
        // also belongs to a product.
        while self.stats_by_slot.len() <= product as usize {
            self.stats_by_slot.insert(TrackedStats::default());
        }
        let entry = self.stats_by_slot.at_mut(product);
        if !std::mem::replace(&mut entry.is_changed, true) {
            self.changed_products.push(product);
        }
        &mut entry.stats
    }
}

/// Subtracts without going below 0, because statistics are informational and must never stop the shard.
fn subtract_saturating(count: &mut u64, amount: u64) {
    *count = count.saturating_sub(amount);
}
