//! Per-product sales statistics: reservation counts, order counts and revenue.

use bincode::{Decode, Encode};

use super::money::Currency;
use super::view::{OrderStatus, ReservationStatus};

/// A product's sales statistics. They are derived from its reservations and orders, so they are equal across
/// replicas and restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SalesStats {
    reservation_counts: [u64; 5],
    order_counts: [u64; 4],
    revenues: Vec<Revenue>,
}

/// Order revenue in one currency. Amounts are in the smallest currency unit, such as cents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Revenue {
    pub currency: Currency,
    /// The total price of all orders that were not cancelled.
    pub ordered_amount: u64,
    /// The refunded part of `ordered_amount`.
    pub refunded_amount: u64,
}

impl SalesStats {
    /// Returns the number of reservations in `status`. Paid, expired and cancelled ones are counted until
    /// they are purged after a day.
    pub fn reservation_count(&self, status: ReservationStatus) -> u64 {
        self.reservation_counts[status as usize]
    }

    /// Returns the number of orders in `status`, including orders that were moved to archive files.
    pub fn order_count(&self, status: OrderStatus) -> u64 {
        self.order_counts[status as usize]
    }

    /// Returns the revenue for each currency that has orders, sorted by currency.
    pub fn revenues(&self) -> &[Revenue] {
        &self.revenues
    }

    /// Adds another product's statistics.
    pub fn add(&mut self, other: &SalesStats) {
        let counts = self.reservation_counts.iter_mut().chain(&mut self.order_counts);
        let other_counts = other.reservation_counts.iter().chain(&other.order_counts);
        for (count, other) in counts.zip(other_counts) {
            *count = count.saturating_add(*other);
        }
        self.add_revenues(&other.revenues);
    }

    pub fn add_revenues(&mut self, revenues: &[Revenue]) {
        for &Revenue { currency, ordered_amount, refunded_amount } in revenues {
            let revenue = self.revenue_mut(currency);
            revenue.ordered_amount = revenue.ordered_amount.saturating_add(ordered_amount);
            revenue.refunded_amount = revenue.refunded_amount.saturating_add(refunded_amount);
        }
    }

    pub(crate) fn reservation_count_mut(&mut self, status: ReservationStatus) -> &mut u64 {
        &mut self.reservation_counts[status as usize]
    }

    pub(crate) fn order_count_mut(&mut self, status: OrderStatus) -> &mut u64 {
        &mut self.order_counts[status as usize]
    }

    /// Returns or creates the entry for `currency`. A product has several entries only if its currency
    /// changed.
    pub(crate) fn revenue_mut(&mut self, currency: Currency) -> &mut Revenue {
        // Keep the entries sorted, so that replicas agree on their order. A replica that loads a snapshot may
        // encounter the currencies in a different order.
        let index = self.revenues.binary_search_by_key(&currency, |revenue| revenue.currency);
        let index = index.unwrap_or_else(|index| {
            self.revenues.insert(index, Revenue { currency, ordered_amount: 0, refunded_amount: 0 });
            index
        });
        &mut self.revenues[index]
    }
}
