//! The model's state and the quantities derived from it.

use std::collections::BTreeMap;

use engine::command::CasRegister;
use engine::view::{OrderStatus, RefundStatus};
use engine::{AccountName, BuyerId, EventPayload, OrderId, ProductId, RefundId, ReservationId, UnixMillis};

use super::archive::Archive;
use super::records::{IdempotencyRecord, Order, Product, Refund, Reservation};
use super::waiting_lists::WaitingLists;

/// The model of one shard.
#[derive(Default)]
pub(crate) struct ModelShard {
    pub(crate) is_initialized: bool,
    /// Whether version 2 of the state machine's rules is active.
    pub(crate) is_state_machine_v2: bool,
    pub(crate) now: UnixMillis,
    pub(crate) products: BTreeMap<ProductId, Product>,
    pub(crate) reservations: BTreeMap<ReservationId, Reservation>,
    pub(crate) orders: BTreeMap<OrderId, Order>,
    pub(crate) refunds: BTreeMap<RefundId, Refund>,
    pub(crate) archive: Archive,
    pub(crate) idempotency_records: Vec<IdempotencyRecord>,
    pub(crate) provider_cursors: BTreeMap<AccountName, UnixMillis>,
    /// The opaque compare-and-set value that the shard stores for the node.
    pub(crate) node_register: CasRegister,
    /// The queues, waitlists and draws (lotteries).
    pub(crate) waiting_lists: WaitingLists,
    /// The engine's events for the current batch. The model copies from them only the ids that it cannot
    /// predict: the ids of refunds made directly at the provider, and of the reservations and orders created
    /// for waitlist offers and lottery wins.
    pub(crate) engine_events: Vec<EventPayload>,
    /// Labels of the edge cases reached since the coverage counter last drained this list.
    pub(crate) edge_cases: Vec<String>,
}

impl ModelShard {
    pub(crate) fn active_state_machine_version(&self) -> u16 {
        if self.is_state_machine_v2 { 2 } else { 1 }
    }

    pub(crate) fn held_units(&self, product: &ProductId) -> u64 {
        let all = self.reservations.values();
        let live = all.filter(|reservation| reservation.product == *product && reservation.status.is_live());
        live.map(|reservation| u64::from(reservation.quantity)).sum()
    }

    pub(crate) fn sold_units(&self, product: &ProductId) -> u64 {
        let archived = self.archive.orders.values().map(|archived| &archived.order);
        let orders = self.orders.values().chain(archived).filter(|order| order.product == *product);
        orders.map(|order| u64::from(order.kept_units())).sum()
    }

    pub(crate) fn available_units(&self, product: &ProductId) -> u64 {
        let committed = self.held_units(product) + self.sold_units(product);
        self.products[product]
            .total_units
            .checked_sub(committed)
            .expect("held and sold units never exceed the total")
    }

    /// Returns the units of the matching products that a buyer holds or has bought, excluding restocked
    /// units.
    pub(crate) fn buyer_units(&self, buyer: &BuyerId, includes: impl Fn(&ProductId) -> bool) -> u64 {
        let live = self.reservations.values().filter(|reservation| reservation.status.is_live());
        let held = live
            .filter(|reservation| reservation.buyer == *buyer && includes(&reservation.product))
            .map(|reservation| reservation.quantity);
        let archived = self.archive.orders.values().filter(|archived| archived.counts_in_group);
        let orders = self.orders.values().chain(archived.map(|archived| &archived.order));
        let sold = orders.filter(|order| order.buyer == *buyer && includes(&order.product));
        held.chain(sold.map(Order::kept_units)).map(u64::from).sum()
    }

    /// Returns a buyer's live reservations of the matching products.
    pub(crate) fn live_reservations(
        &self,
        buyer: &BuyerId,
        includes: impl Fn(&ProductId) -> bool,
    ) -> Vec<ReservationId> {
        let live = self.reservations.iter().filter(|(_, reservation)| reservation.status.is_live());
        live.filter(|(_, reservation)| reservation.buyer == *buyer && includes(&reservation.product))
            .map(|(&id, _)| id)
            .collect()
    }

    /// Returns the number of products of which a buyer has any units.
    pub(crate) fn buyer_product_count(&self, buyer: &BuyerId) -> usize {
        self.products.keys().filter(|&product| self.buyer_units(buyer, |id| id == product) > 0).count()
    }

    /// Returns the sum of an order's succeeded refunds.
    pub(crate) fn refunded_amount(&self, order: OrderId) -> u64 {
        self.refunds_of(order, RefundStatus::Succeeded).map(|refund| refund.amount).sum()
    }

    /// Returns the amount not covered by succeeded or pending refunds.
    pub(crate) fn refundable_amount(&self, order: OrderId) -> u64 {
        let pending = self.refunds_of(order, RefundStatus::Pending).map(|refund| refund.amount);
        self.orders[&order].paid_amount.saturating_sub(self.refunded_amount(order) + pending.sum::<u64>())
    }

    pub(crate) fn order_status(&self, id: OrderId) -> OrderStatus {
        let (order, refunded) = (&self.orders[&id], self.refunded_amount(id));
        // Any successful refund marks a free order as refunded for good: there is no money for a bank to
        // return.
        let mut succeeded = self.refunds.values().filter(|refund| refund.order == id && refund.has_succeeded);
        let was_free_and_refunded = order.price.amount == 0 && succeeded.next().is_some();
        match refunded {
            _ if order.is_cancelled => OrderStatus::Cancelled,
            0 if !was_free_and_refunded => OrderStatus::Confirmed,
            _ if refunded >= order.paid_amount => OrderStatus::Refunded,
            _ => OrderStatus::PartiallyRefunded,
        }
    }

    fn refunds_of(&self, order: OrderId, status: RefundStatus) -> impl Iterator<Item = &Refund> {
        self.refunds.values().filter(move |refund| refund.order == order && refund.status == status)
    }
}
