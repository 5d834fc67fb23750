//! Per-product sales statistics: reservation counts, order counts and revenue.

use bincode::{Decode, Encode};

use super::money::Currency;
use super::view::{OrderStatus, ReservationStatus};

/// A product's sales statistics. They are derived from its reservations and orders, so they are equal across
/// replicas and restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SalesStats {
    reservations: [u64; 5],
    orders: [u64; 4],
    revenues: Vec<Revenue>,
}

/// Order revenue in one currency, in minor units.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Revenue {
    pub currency: Currency,
    /// The total price of all orders that were not cancelled.
    pub ordered: u64,
    /// The refunded part of `ordered`.
    pub refunded: u64,
}

impl SalesStats {
    /// Returns the number of reservations in `status`. Paid, expired and cancelled ones are counted until
    /// they are purged after a day.
    pub fn reservations(&self, status: ReservationStatus) -> u64 {
        self.reservations[status as usize]
    }

    /// Returns the number of orders in `status`. Archived orders are included.
    pub fn orders(&self, status: OrderStatus) -> u64 {
        self.orders[status as usize]
    }

    /// Returns the revenue for each currency that has orders, sorted by currency.
    pub fn revenues(&self) -> &[Revenue] {
        &self.revenues
    }

    /// Adds another product's statistics.
    pub fn add(&mut self, other: &SalesStats) {
        let counts = self.reservations.iter_mut().chain(&mut self.orders);
        let other_counts = other.reservations.iter().chain(&other.orders);
        counts.zip(other_counts).for_each(|(count, other)| *count = count.saturating_add(*other));
        for &Revenue { currency, ordered, refunded } in &other.revenues {
            let revenue = self.revenue_mut(currency);
            revenue.ordered = revenue.ordered.saturating_add(ordered);
            revenue.refunded = revenue.refunded.saturating_add(refunded);
        }
    }

    pub(crate) fn reservations_mut(&mut self, status: ReservationStatus) -> &mut u64 {
        &mut self.reservations[status as usize]
    }

    pub(crate) fn orders_mut(&mut self, status: OrderStatus) -> &mut u64 {
        &mut self.orders[status as usize]
    }

    /// Returns or creates the entry for `currency`. A product has several entries only if its currency
    /// changed.
    pub(crate) fn revenue_mut(&mut self, currency: Currency) -> &mut Revenue {
        // Sorted, because a replica that loads a snapshot does not count the orders in creation order.
        let index = self.revenues.binary_search_by_key(&currency, |revenue| revenue.currency);
        let index = index.unwrap_or_else(|index| {
            self.revenues.insert(index, Revenue { currency, ordered: 0, refunded: 0 });
            index
        });
        &mut self.revenues[index]
    }
}
