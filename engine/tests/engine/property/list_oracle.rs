//! Test oracle for the queries that list reservations and orders. It collects every id that appears in an
//! event, looks up each id individually, and compares the results with the lists.

use std::collections::BTreeSet;

use engine::record_lists::{self, ListFilter, ShardListIndex};
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{BuyerId, Event, EventPayload, OrderId, ProductId, Query, ReservationId, Shard, ShardResponse};
use proptest::prelude::*;

/// Incrementally updated lists, and every id that could appear in them.
#[derive(Default)]
pub(crate) struct ListOracle {
    shard_lists: Option<ShardListIndex>,
    reservations: BTreeSet<ReservationId>,
    orders: BTreeSet<OrderId>,
    products: BTreeSet<ProductId>,
    buyers: BTreeSet<BuyerId>,
    check_count: usize,
}

impl ListOracle {
    pub(crate) fn record_ids(&mut self, events: &[Event]) {
        for event in events {
            match &event.payload {
                EventPayload::Reservation(view) => {
                    self.reservations.insert(view.id);
                    self.products.insert(view.product.clone());
                    self.buyers.insert(view.buyer.clone());
                }
                EventPayload::Order(view) => drop(self.orders.insert(view.id)),
                _ => {}
            }
        }
    }

    /// Updates the lists and checks them with a filter that changes on each call.
    pub(crate) fn check(&mut self, shard: &Shard) -> Result<(), TestCaseError> {
        match &mut self.shard_lists {
            Some(shard_lists) => shard_lists.update(shard.snapshot()),
            None => self.shard_lists = Some(ShardListIndex::new(shard.snapshot())),
        }
        self.check_count += 1;
        let filter_choice = self.check_count;
        let product = self
            .products
            .iter()
            .cycle()
            .nth(filter_choice)
            .filter(|_| filter_choice.is_multiple_of(2))
            .cloned();
        let buyer = self
            .buyers
            .iter()
            .cycle()
            .nth(filter_choice)
            .filter(|_| filter_choice.is_multiple_of(3))
            .cloned();
        self.check_reservations(shard, product.clone(), buyer.clone())?;
        self.check_orders(shard, product, buyer)
    }

    fn check_reservations(
        &self,
        shard: &Shard,
        product: Option<ProductId>,
        buyer: Option<BuyerId>,
    ) -> Result<(), TestCaseError> {
        use ReservationStatus::{Cancelled, Expired, Held, Paid, Paying};
        let statuses = [None, Some(Held), Some(Paying), Some(Paid), Some(Expired), Some(Cancelled)];
        let filter =
            ListFilter { product, buyer, status: statuses[self.check_count % 6], ..ListFilter::default() };
        let mut expected: Vec<ReservationView> = Vec::new();
        for &id in &self.reservations {
            if let Ok(ShardResponse::Reservation(view)) = shard.query(&Query::Reservation(id, None)) {
                expected.push(*view);
            }
        }
        expected.retain(|view| matches_filter(&filter, &view.product, &view.buyer, view.status));
        expected.sort_by_key(|view| shard.reservation_cursor(view.id));
        prop_assert!(expected.is_sorted_by_key(|view| std::cmp::Reverse(view.created_at)));
        let mut listed = Vec::new();
        loop {
            let after = listed.last().map(|last: &ReservationView| shard.reservation_cursor(last.id));
            let page = record_lists::list_reservations(&self.shard_lists, &filter, after, 3);
            listed.extend(page.items);
            prop_assert_eq!(page.has_more, listed.len() < expected.len());
            if !page.has_more {
                break;
            }
        }
        prop_assert_eq!(listed, expected);
        Ok(())
    }

    fn check_orders(
        &self,
        shard: &Shard,
        product: Option<ProductId>,
        buyer: Option<BuyerId>,
    ) -> Result<(), TestCaseError> {
        use OrderStatus::{Cancelled, Confirmed, PartiallyRefunded, Refunded};
        let statuses = [None, Some(Confirmed), Some(PartiallyRefunded), Some(Refunded), Some(Cancelled)];
        let filter =
            ListFilter { product, buyer, status: statuses[self.check_count % 5], ..ListFilter::default() };
        let mut expected: Vec<OrderView> = Vec::new();
        for &id in &self.orders {
            if let Ok(ShardResponse::Order(view)) = shard.query(&Query::Order(id, None)) {
                expected.push(*view);
            }
        }
        expected.retain(|view| matches_filter(&filter, &view.product, &view.buyer, view.status));
        expected.sort_by_key(|view| shard.order_cursor(view.id));
        prop_assert_eq!(
            record_lists::list_orders(&self.shard_lists, &filter, None, usize::MAX).items,
            expected
        );
        Ok(())
    }
}

fn matches_filter<S: Copy + PartialEq>(
    filter: &ListFilter<S>,
    product: &ProductId,
    buyer: &BuyerId,
    status: S,
) -> bool {
    filter.product.as_ref().is_none_or(|wanted| wanted == product)
        && filter.buyer.as_ref().is_none_or(|wanted| wanted == buyer)
        && filter.status.is_none_or(|wanted| wanted == status)
}
