//! A shard's in-memory orders and their indexes. An order is addressed by its [`StorageSlot`]. It is removed only
//! when it moves to the archive files on disk.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::order::Order;
use crate::containers::chunked_vec::ChunkedVec;
use crate::containers::hash_index::{DuplicateKey, HashIndex};
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::containers::slot_lists::SlotLists;
use crate::containers::{NO_SLOT, StorageSlot, hashing};
use crate::types::sale::CardHash;
use crate::types::view::OrderStatus;
use crate::types::{Currency, IntentId, OrderId, ReservationId};

#[derive(Default)]
pub(crate) struct Orders {
    records: PagedSlab<Order>,
    index_by_id: HashIndex,
    /// Indexes the orders that were paid through the provider by reservation id, because the provider's
    /// webhook events identify an order by that id.
    provider_paid_by_reservation: HashIndex,
    /// Each buyer's orders, so that reading or erasing them needs no scan.
    orders_by_buyer: SlotLists,
    /// The first order of each list in `orders_by_buyer`, indexed by the buyer's slot.
    first_order_by_buyer: ChunkedVec<Option<StorageSlot>>,
    /// Spares other buyers a search of their orders. It never shrinks, so it can differ between replicas.
    buyers_with_late_orders: BTreeSet<StorageSlot>,
    /// The number of orders of each product that has any.
    counts_by_product: BTreeMap<StorageSlot, u64>,
    unpaid_refund_count: u64,
    disputed_count: u64,
    pub(crate) sale_index: SaleIndex,
}

/// Indexes the few orders that have a card, a withdrawal request, or a price without a payment.
#[derive(Default)]
pub(crate) struct SaleIndex {
    /// The orders that count against their card's limit.
    by_card: BTreeSet<(CardHash, OrderId)>,
    open_withdrawals: BTreeSet<OrderId>,
    /// By first product and currency.
    uncollected_amounts: BTreeMap<(StorageSlot, [u8; 3]), u64>,
}

impl SaleIndex {
    pub(crate) fn has_orders(&self, card: CardHash, count: u32) -> bool {
        let orders = self.by_card.range((card, OrderId::default())..=(card, OrderId([u8::MAX; 16])));
        orders.take(count as usize).count() == count as usize
    }

    pub(crate) fn open_withdrawals(&self, after: Option<OrderId>) -> impl Iterator<Item = OrderId> {
        self.open_withdrawals
            .range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
            .copied()
    }

    pub(crate) fn uncollected_amount(&self, product: StorageSlot, currency: Currency) -> u64 {
        self.uncollected_amounts.get(&(product, *currency.as_bytes())).copied().unwrap_or(0)
    }

    fn count_uncollected(&mut self, order: &Order, op: fn(u64, u64) -> u64) {
        if let amount @ 1.. = order.uncollected_amount() {
            let sum =
                self.uncollected_amounts.entry((order.product, *order.currency.as_bytes())).or_default();
            *sum = op(*sum, amount);
        }
    }

    fn add(&mut self, order: &Order) {
        self.count_uncollected(order, u64::saturating_add);
        let sale = order.optional.sale();
        if let Some(card) =
            sale.card.filter(|_| order.has_sold_units() && order.status != OrderStatus::Cancelled)
        {
            self.by_card.insert((card, order.id));
        }
        if sale.withdrawal_requested_at.is_some() && order.can_be_withdrawn() {
            self.open_withdrawals.insert(order.id);
        }
    }

    fn remove(&mut self, order: &Order) {
        // A sum that has saturated no longer includes every amount, so this can saturate too.
        self.count_uncollected(order, u64::saturating_sub);
        if let Some(card) = order.optional.sale().card {
            self.by_card.remove(&(card, order.id));
        }
        self.open_withdrawals.remove(&order.id);
    }
}

impl Orders {
    pub(crate) fn find(&self, id: OrderId) -> Option<StorageSlot> {
        self.index_by_id
            .find(hashing::hash_random_bits(id.random_bits()), |slot| self.records.at(slot).id == id)
    }

    pub(crate) fn prefetch(&self, ids: impl Iterator<Item = OrderId>) {
        self.index_by_id.prefetch(ids.map(|id| hashing::hash_random_bits(id.random_bits())));
    }

    /// Finds the order that was created from `reservation` and paid by `intent`.
    pub(crate) fn find_by_payment(
        &self,
        reservation: ReservationId,
        intent: &IntentId,
    ) -> Option<StorageSlot> {
        self.provider_paid_by_reservation.find(hashing::hash_random_bits(reservation.random_bits()), |slot| {
            let order = self.records.at(slot);
            order.reservation == reservation
                && order.provider_payment.as_ref().is_some_and(|payment| payment.intent == *intent)
        })
    }

    pub(crate) fn at(&self, slot: StorageSlot) -> &Order {
        self.records.at(slot)
    }

    pub(crate) fn change(&mut self, slot: StorageSlot, change: impl FnOnce(&mut Order)) {
        let order = self.records.at_mut(slot);
        self.unpaid_refund_count -= u64::from(order.has_unpaid_refund());
        self.disputed_count -= u64::from(order.has_open_dispute());
        self.sale_index.remove(order);
        let had_provider_payment = order.provider_payment.is_some();
        let Order { buyer: old_buyer, product: old_product, .. } = *order;
        change(order);
        let Order { buyer: new_buyer, product: new_product, .. } = *order;
        if new_product != old_product {
            self.uncount(old_product);
            *self.counts_by_product.entry(new_product).or_default() += 1;
        }
        if new_buyer != old_buyer {
            self.change_buyer_list(old_buyer, slot, SlotLists::remove);
            self.change_buyer_list(new_buyer, slot, SlotLists::push);
        }
        self.index_and_count(slot, had_provider_payment);
    }

    pub(crate) fn get(&self, slot: StorageSlot) -> Option<&Order> {
        self.records.get(slot)
    }

    /// Adds an order. Its id must be unused.
    pub(crate) fn add(&mut self, order: Order) -> StorageSlot {
        let hash = hashing::hash_random_bits(order.id.random_bits());
        let buyer = order.buyer;
        *self.counts_by_product.entry(order.product).or_default() += 1;
        let slot = self.records.insert(order);
        self.index_by_id.insert(hash, slot);
        self.change_buyer_list(buyer, slot, SlotLists::push);
        self.index_and_count(slot, false);
        slot
    }

    /// Defers the indexing of added orders until [`Orders::finish_bulk_insert`].
    pub(crate) fn start_bulk_insert(&mut self) {
        self.index_by_id.start_bulk_insert();
        self.provider_paid_by_reservation.start_bulk_insert();
    }

    pub(crate) fn finish_bulk_insert(&mut self) -> Result<(), DuplicateKey> {
        // Orders may share a reservation id: the id can be reused once its reservation has been removed.
        self.provider_paid_by_reservation.finish_bulk_insert(|_, _| false)?;
        self.index_by_id.finish_bulk_insert(|a, b| self.records.at(a).id == self.records.at(b).id)
    }

    /// Removes an order. The order must have no open dispute and no unpaid refund, because
    /// this method does not update the counts of such orders.
    pub(crate) fn remove(&mut self, slot: StorageSlot) -> Option<Order> {
        let order = self.records.remove(slot)?;
        debug_assert!(
            !order.has_open_dispute() && !order.has_unpaid_refund(),
            "an order that needs an operator stays in memory"
        );

        self.sale_index.remove(&order);
        self.index_by_id.remove(hashing::hash_random_bits(order.id.random_bits()), slot);
        if order.provider_payment.is_some() {
            self.provider_paid_by_reservation
                .remove(hashing::hash_random_bits(order.reservation.random_bits()), slot);
        }
        self.change_buyer_list(order.buyer, slot, SlotLists::remove);
        self.uncount(order.product);
        Some(order)
    }

    fn uncount(&mut self, product: StorageSlot) {
        if let Some(count) = self.counts_by_product.remove(&product).filter(|&count| count > 1) {
            self.counts_by_product.insert(product, count - 1);
        }
    }

    /// Iterates over a buyer's orders. The iteration order can differ between replicas.
    pub(crate) fn of_buyer(&self, buyer: StorageSlot) -> impl Iterator<Item = StorageSlot> {
        self.orders_by_buyer.iter(self.first_order_by_buyer.get(buyer).copied().flatten().unwrap_or(NO_SLOT))
    }

    pub(crate) fn may_have_late_order(&self, buyer: StorageSlot) -> bool {
        self.buyers_with_late_orders.contains(&buyer)
    }

    /// Iterates over the products that have orders.
    pub(crate) fn products(&self) -> impl Iterator<Item = StorageSlot> {
        self.counts_by_product.keys().copied()
    }

    pub(crate) fn release_unused_memory(&mut self) {
        self.orders_by_buyer.release_unused_memory();
        self.first_order_by_buyer.release_unused(|head| head.is_none_or(|head| head == NO_SLOT));
    }

    fn change_buyer_list(
        &mut self,
        buyer: StorageSlot,
        order: StorageSlot,
        change: fn(&mut SlotLists, &mut StorageSlot, StorageSlot),
    ) {
        let head = self.first_order_by_buyer.get_or_allocate_mut(buyer);
        change(&mut self.orders_by_buyer, head.get_or_insert(NO_SLOT), order);
    }

    /// Updates the counts and `sale_index` for a new or changed order. If the
    /// order has just gained a provider payment, also adds it to `provider_paid_by_reservation`.
    fn index_and_count(&mut self, slot: StorageSlot, had_provider_payment: bool) {
        let order = self.records.at(slot);
        if order.optional.sale().extension.replaced_hold_expired_at.is_some() {
            self.buyers_with_late_orders.insert(order.buyer);
        }
        self.unpaid_refund_count += u64::from(order.has_unpaid_refund());
        self.disputed_count += u64::from(order.has_open_dispute());
        self.sale_index.add(order);
        if order.provider_payment.is_some() && !had_provider_payment {
            self.provider_paid_by_reservation
                .insert(hashing::hash_random_bits(order.reservation.random_bits()), slot);
        }
    }

    /// Returns the number of orders with an open dispute.
    pub(crate) fn disputed_count(&self) -> u64 {
        self.disputed_count
    }

    pub(crate) fn unpaid_refund_count(&self) -> u64 {
        self.unpaid_refund_count
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<Order> {
        self.records.snapshot()
    }
}
