//! A test oracle that recounts each product's stock from a shard's events alone.

use std::collections::{BTreeMap, BTreeSet};

use engine::view::{OrderStatus, RefundStatus, ReservationView};
use engine::{Event, EventPayload, OrderId, ProductId, ReservationId, Shard};
use proptest::prelude::*;

/// The state reconstructed from events.
#[derive(Default)]
pub(crate) struct StockOracle {
    last_sequence: u64,
    reservations: BTreeMap<ReservationId, ReservationView>,
    /// The product of each order and the units that its buyer still has.
    product_and_units_by_order: BTreeMap<OrderId, (ProductId, u64)>,
    /// The orders whose units go back on sale once the order is fully refunded.
    orders_to_restock: BTreeSet<OrderId>,
    adjustment_totals: BTreeMap<ProductId, i64>,
}

impl StockOracle {
    pub(crate) fn record(&mut self, events: &[Event]) {
        for event in events {
            // The first event seen here is number 6, because the test setup emits five events when it creates
            // the products.
            assert_eq!(
                event.sequence,
                self.last_sequence.max(5) + 1,
                "event sequence numbers should have no gaps"
            );
            self.last_sequence = event.sequence;
            match &event.payload {
                EventPayload::Product(_)
                | EventPayload::Withdrawal(_)
                | EventPayload::OrderCorrection(_)
                | EventPayload::SaleCancellation(_)
                | EventPayload::WaitCancellation(..)
                | EventPayload::ConfirmationRequest(_)
                | EventPayload::Loss(_) => {}
                EventPayload::Adjustment(view) => {
                    *self.adjustment_totals.entry(view.product.clone()).or_default() += view.delta
                }
                EventPayload::Reservation(view) => {
                    self.reservations.insert(view.id, (**view).clone());
                }
                EventPayload::Order(view) => {
                    let units = u64::from(view.quantity);
                    let (_, units) = self
                        .product_and_units_by_order
                        .entry(view.id)
                        .or_insert((view.product.clone(), units));
                    let is_restocked =
                        view.status == OrderStatus::Refunded && self.orders_to_restock.contains(&view.id);
                    if view.status == OrderStatus::Cancelled || is_restocked {
                        *units = 0;
                    }
                }
                EventPayload::Refund(view) if view.restock && view.status == RefundStatus::Succeeded => {
                    self.orders_to_restock.insert(view.order);
                }
                EventPayload::Return(view) => {
                    self.product_and_units_by_order
                        .entry(view.order.id)
                        .and_modify(|(_, units)| *units -= u64::from(view.quantity));
                }
                EventPayload::Refund(_)
                | EventPayload::Dispute(_)
                | EventPayload::Erasure(_)
                | EventPayload::Access(_) => {}
            }
        }
    }

    pub(crate) fn check(&self, shard: &Shard) -> Result<(), TestCaseError> {
        for view in shard.products() {
            let held = self
                .reservations
                .values()
                .filter(|reservation| reservation.product == view.id && reservation.status.is_live());
            let held = held.map(|reservation| u64::from(reservation.quantity)).sum::<u64>();
            let sold = self.product_and_units_by_order.values().filter(|(product, _)| *product == view.id);
            let sold = sold.map(|&(_, units)| units).sum::<u64>();
            let adjustment_total = self.adjustment_totals.get(&view.id).copied().unwrap_or(0);
            let total = view.terms.stock.checked_add_signed(adjustment_total);
            prop_assert_eq!(Some(view.stock.total), total);
            prop_assert_eq!((view.stock.held, view.stock.sold), (held, sold));
            prop_assert_eq!(view.stock.available + held + sold, view.stock.total);
        }
        Ok(())
    }
}
