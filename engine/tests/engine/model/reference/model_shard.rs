//! The state of the reference model that tests compare the engine with, and the quantities derived from that
//! state.

use std::collections::BTreeMap;

use engine::command::CasRegister;
use engine::report::Funnel;
use engine::view::{OrderStatus, RefundStatus};
use engine::{AccountName, BuyerId, EventPayload, OrderId, ProductId, RefundId, ReservationId, UnixMillis};

use super::access::Access;
use super::order_archiving::Archive;
use super::records::{IdempotencyRecord, Order, Product, Refund, Reservation};

#[derive(Default)]
pub(crate) struct ModelShard {
    pub(crate) is_initialized: bool,
    pub(crate) is_state_machine_v2: bool,
    pub(crate) is_state_machine_v3: bool,
    pub(crate) is_state_machine_v4: bool,
    pub(crate) is_state_machine_v5: bool,
    pub(crate) is_state_machine_v6: bool,
    pub(crate) is_state_machine_v7: bool,
    /// Whether the shard was restored, and waits for the operator to resume it.
    pub(crate) is_paused: bool,
    pub(crate) now: UnixMillis,
    pub(crate) products: BTreeMap<ProductId, Product>,
    pub(crate) reservations: BTreeMap<ReservationId, Reservation>,
    pub(crate) orders: BTreeMap<OrderId, Order>,
    pub(crate) refunds: BTreeMap<RefundId, Refund>,
    pub(crate) archive: Archive,
    pub(crate) idempotency_records: Vec<IdempotencyRecord>,
    pub(crate) payment_event_cursors: BTreeMap<AccountName, UnixMillis>,
    /// Opaque bytes that the shard stores on behalf of the server, which updates them by compare-and-set.
    pub(crate) compare_and_set_value: CasRegister,
    /// The funnel of each group's report.
    pub(crate) funnels: BTreeMap<String, Funnel>,
    /// When the first hold under rules version 3 was made. Reports ignore older holds.
    pub(crate) reports_started_at: Option<UnixMillis>,
    /// The queues, waitlists and draws.
    pub(crate) access: Access,
    /// The events that the real engine emitted for the current batch of commands. The model copies from them
    /// only the ids that it cannot predict. These are the ids of refunds made directly at the payment
    /// provider, and of the reservations and orders created for waitlisted buyers and draw winners.
    pub(crate) engine_events: Vec<EventPayload>,
    /// Labels of the edge cases that were reached. The test drains this list to measure its coverage.
    pub(crate) edge_cases: Vec<String>,
}

impl ModelShard {
    pub(crate) fn active_state_machine_version(&self) -> u16 {
        let upgrades = [
            self.is_state_machine_v2,
            self.is_state_machine_v3,
            self.is_state_machine_v4,
            self.is_state_machine_v5,
            self.is_state_machine_v6,
            self.is_state_machine_v7,
        ];
        1 + upgrades.into_iter().map(u16::from).sum::<u16>()
    }

    pub(crate) fn count_in_funnel(&mut self, id: ReservationId, count: fn(&mut Funnel) -> &mut u64) {
        let hold = &self.reservations[&id];
        if self.reports_started_at.is_some_and(|start| start <= hold.created_at) {
            *count(self.funnels.entry(hold.product.group().to_owned()).or_default()) += 1;
        }
    }

    pub(crate) fn count_checkout(&mut self, id: ReservationId) {
        self.count_in_funnel(id, |funnel| &mut funnel.checkouts);
        if self.reservations[&id].was_paying {
            self.count_in_funnel(id, |funnel| &mut funnel.extension.repeated_checkouts);
        }
    }

    pub(crate) fn held_units(&self, product: &ProductId) -> u64 {
        let all_reservations = self.reservations.values();
        let live = all_reservations
            .filter(|reservation| reservation.product == *product && reservation.status.is_live());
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

    /// Returns the units that a buyer holds or has bought, over the products that `includes` accepts. Units
    /// that were put back on sale do not count.
    pub(crate) fn buyer_units(&self, buyer: &BuyerId, includes: impl Fn(&ProductId) -> bool) -> u64 {
        let live = self.reservations.values().filter(|reservation| reservation.status.is_live());
        let held = live
            .filter(|reservation| reservation.buyer == *buyer && includes(&reservation.product))
            .map(|reservation| reservation.quantity);
        let archived = self.archive.orders.values().filter(|archived| archived.counts_toward_group_limit);
        let orders = self.orders.values().chain(archived.map(|archived| &archived.order));
        let sold = orders.filter(|order| order.buyer == *buyer && includes(&order.product));
        held.chain(sold.map(Order::kept_units)).map(u64::from).sum()
    }

    /// Returns a buyer's reservations that still hold units of the products that `includes` accepts.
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
        let (order, refunded_amount) = (&self.orders[&id], self.refunded_amount(id));
        // A free order's refunded amount is always 0, so the order counts as refunded once any of its refunds
        // has succeeded. This is permanent, because a bank cannot later reject a refund that moved no money.
        let mut succeeded = self.refunds.values().filter(|refund| refund.order == id && refund.has_succeeded);
        let was_free_and_refunded = order.price.amount == 0 && succeeded.next().is_some();
        match refunded_amount {
            _ if order.is_cancelled => OrderStatus::Cancelled,
            0 if !was_free_and_refunded => OrderStatus::Confirmed,
            _ if refunded_amount >= order.paid_amount => OrderStatus::Refunded,
            _ => OrderStatus::PartiallyRefunded,
        }
    }

    fn refunds_of(&self, order: OrderId, status: RefundStatus) -> impl Iterator<Item = &Refund> {
        self.refunds.values().filter(move |refund| refund.order == order && refund.status == status)
    }
}
