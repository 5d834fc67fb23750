//! Checks a shard's sales statistics against a recount of every reservation and order.

use std::collections::BTreeMap;

use engine::record_lists::{self, ListFilter, ShardListIndex};
use engine::view::{OrderStatus, ReservationStatus};
use engine::{ProductId, SalesStats, Shard};
use proptest::prelude::*;

const RESERVATION_STATUSES: [ReservationStatus; 5] = [
    ReservationStatus::Held,
    ReservationStatus::Paying,
    ReservationStatus::Paid,
    ReservationStatus::Expired,
    ReservationStatus::Cancelled,
];
const ORDER_STATUSES: [OrderStatus; 4] =
    [OrderStatus::Confirmed, OrderStatus::PartiallyRefunded, OrderStatus::Refunded, OrderStatus::Cancelled];

/// The latest statistics that the shard reported for each product.
#[derive(Default)]
pub(crate) struct SalesStatsChecker(BTreeMap<ProductId, SalesStats>);

impl SalesStatsChecker {
    /// Collects the changed statistics, then compares every product's statistics with a recount.
    pub(crate) fn check(&mut self, shard: &mut Shard) -> Result<(), TestCaseError> {
        self.0.extend(shard.take_changed_stats());
        prop_assert!(shard.take_changed_stats().is_empty());
        let shard_lists = ShardListIndex::new(shard.snapshot());
        let reservations =
            record_lists::list_reservations([&shard_lists], &ListFilter::default(), None, usize::MAX).items;
        let orders =
            record_lists::list_orders([&shard_lists], &ListFilter::default(), None, usize::MAX).items;
        for product in shard.products().map(|view| view.id) {
            let stats = self.0.get(&product).cloned().unwrap_or_default();
            for status in RESERVATION_STATUSES {
                let is_match =
                    |view: &&engine::view::ReservationView| view.product == product && view.status == status;
                let count = reservations.iter().filter(is_match).count() as u64;
                prop_assert_eq!(stats.reservation_count(status), count, "{} {:?}", product, status);
            }
            let orders: Vec<_> = orders.iter().filter(|view| view.product == product).collect();
            for status in ORDER_STATUSES {
                let count = orders.iter().filter(|view| view.status == status).count() as u64;
                prop_assert_eq!(stats.order_count(status), count, "{} {:?}", product, status);
            }
            let uncancelled_orders = orders.iter().filter(|view| view.status != OrderStatus::Cancelled);
            let expected_revenue = uncancelled_orders.fold((0, 0), |(ordered, refunded), view| {
                (ordered + view.price.amount - *view.uncaptured_amount, refunded + view.refunded_amount)
            });
            let revenue =
                stats.revenues().iter().map(|revenue| (revenue.ordered_amount, revenue.refunded_amount));
            prop_assert_eq!(
                revenue.fold((0, 0), |sum, item| (sum.0 + item.0, sum.1 + item.1)),
                expected_revenue
            );
        }
        Ok(())
    }
}
