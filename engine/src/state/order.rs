//! Order records, addressed by [`Slot`], and their indexes. An order is removed only when it is archived.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::annotations::Annotations;
use super::chunked_vec::ChunkedVec;
use super::digest::{Kind, Mixer};
use super::hash_index::{DuplicateKey, HashIndex};
use super::pages::{Pages, PagesSnapshot};
use super::product::Product;
use super::provider_events::{ProviderEventCounter, SeenEvents};
use super::slot_lists::SlotLists;
use super::{NO_SLOT, Slot, hashing};
use crate::codec::Extension;
use crate::types::view::{CaptureStatus, Dispute, OrderStatus, OrderView};
use crate::types::{
    AccountName, BuyerId, Currency, INITIAL_RULES_VERSION, IntentId, LogTime, Money, OrderId,
    PaymentReference, ProductId, ReservationId, Sku,
};

/// An order's payment through the payment provider.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Charge {
    pub(crate) account: AccountName,
    pub(crate) intent: IntentId,
    /// The number of the payment attempt that was authorized.
    pub(crate) attempt: u8,
    /// Changes made outside flashsale. Boxed because most payments have no such changes.
    pub(crate) outside: Extension<Option<Box<OutsideChanges>>>,
    pub(crate) capture: CaptureStatus,
    /// The amount in pending refunds, in minor units.
    pub(crate) refunding: u64,
    /// Whether an operator asked to put the units back on sale, once the order is fully refunded.
    pub(crate) wants_restock: bool,
}

/// Changes to a payment that were made in the provider's dashboard or by the buyer's bank. Refunds made there
/// are stored as ordinary refund records instead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct OutsideChanges {
    /// The part of the total that a partial capture left uncollected.
    pub(crate) uncaptured: u64,
    /// The disputes, oldest first.
    pub(crate) disputes: Vec<Dispute>,
    /// Counts the requests to read the payment from the provider, and how many of them a read has covered.
    pub(crate) sync_requests: ProviderEventCounter,
    pub(crate) seen_events: SeenEvents,
}

impl Charge {
    pub(crate) fn outside_mut(&mut self) -> &mut OutsideChanges {
        self.outside.0.get_or_insert_default()
    }

    pub(crate) fn set_capture(&mut self, capture: CaptureStatus, uncaptured: u64) {
        self.capture = capture;
        if uncaptured > 0 {
            self.outside_mut().uncaptured = uncaptured;
        }
    }
}

#[derive(Clone)]
pub(crate) struct Order {
    pub(crate) id: OrderId,
    pub(crate) reservation: ReservationId,
    /// The product's SKU when the order was created.
    pub(crate) sku: Option<Sku>,
    pub(crate) annotations: Annotations,
    pub(crate) payment_reference: Option<PaymentReference>,
    pub(crate) created_at: LogTime,
    /// The total price, in minor units.
    pub(crate) amount: u64,
    /// The amount in succeeded refunds.
    pub(crate) refunded: u64,
    pub(crate) product: Slot,
    pub(crate) buyer: Slot,
    pub(crate) quantity: u32,
    /// The units that the buyer returned.
    pub(crate) returned: u32,
    pub(crate) currency: Currency,
    pub(crate) status: OrderStatus,
    /// Whether a refund or a failed capture put all units that were not returned back on sale.
    pub(crate) restocked: bool,
    /// `None` for free orders and for payments that the shop collected. Boxed to keep those orders small.
    pub(crate) charge: Option<Box<Charge>>,
}

impl Order {
    pub(crate) fn price(&self) -> Money {
        Money { amount: self.amount, currency: self.currency }
    }

    /// Returns the units that the buyer still has. They count as sold, and against the buyer's limits.
    pub(crate) fn sold_units(&self) -> u32 {
        if self.restocked { 0 } else { self.quantity.saturating_sub(self.returned) }
    }

    pub(crate) fn capture(&self) -> CaptureStatus {
        self.charge.as_ref().map_or(CaptureStatus::External, |charge| charge.capture)
    }

    pub(crate) fn outside(&self) -> Option<&OutsideChanges> {
        self.charge.as_ref()?.outside.as_deref()
    }

    /// Returns the amount that the buyer pays: the total, or less after a partial capture.
    pub(crate) fn paid(&self) -> u64 {
        self.amount.saturating_sub(self.outside().map_or(0, |outside| outside.uncaptured))
    }

    /// Returns the number of the latest request to read the payment from the provider, if no read has covered
    /// that request. A payment whose capture failed is never read.
    pub(crate) fn pending_sync(&self) -> Option<u64> {
        self.outside()?.sync_requests.pending().filter(|_| self.capture() != CaptureStatus::Failed)
    }

    pub(crate) fn disputes(&self) -> &[Dispute] {
        self.outside().map_or(&[], |outside| &outside.disputes)
    }

    pub(crate) fn has_open_dispute(&self) -> bool {
        self.disputes().iter().any(Dispute::is_open)
    }

    /// Returns the amount that is neither refunded nor in a pending refund.
    pub(crate) fn refundable(&self) -> u64 {
        let refunding = self.charge.as_ref().map_or(0, |charge| charge.refunding);
        self.paid().saturating_sub(self.refunded).saturating_sub(refunding)
    }

    /// Returns whether the units were restocked but a succeeded refund later failed at the bank. The buyer
    /// then has neither the goods nor the money, unless a dispute has returned it.
    pub(crate) fn has_returned_refund(&self) -> bool {
        self.restocked
            && self.capture() == CaptureStatus::Captured
            && self.refundable() > 0
            && !self.disputes().iter().any(Dispute::is_lost)
    }

    /// Sets the refunded total and updates the status to match.
    pub(crate) fn set_refunded(&mut self, refunded: u64) {
        self.refunded = refunded;
        self.status = match refunded {
            _ if refunded >= self.paid() => OrderStatus::Refunded,
            0 => OrderStatus::Confirmed,
            _ => OrderStatus::PartiallyRefunded,
        };
    }

    pub(crate) fn view(&self, product: &Product, buyer: &BuyerId, rules_version: u16) -> OrderView {
        self.view_as(&product.id, product.details.sku.as_ref(), buyer, rules_version)
    }

    /// Like [`Order::view`], for callers that have no product record.
    pub(crate) fn view_as(
        &self,
        product: &ProductId,
        product_sku: Option<&Sku>,
        buyer: &BuyerId,
        rules_version: u16,
    ) -> OrderView {
        // Under rules (state machine) version 1, views are part of events that older replicas must encode
        // identically.
        let returned =
            if rules_version > INITIAL_RULES_VERSION { self.quantity - self.sold_units() } else { 0 };
        let dispute = self.disputes().iter().max_by_key(|dispute| dispute.is_open());
        OrderView {
            id: self.id,
            reservation: self.reservation,
            sku: Extension(self.sku.as_ref().or(product_sku).cloned()),
            product: product.clone(),
            buyer: buyer.clone(),
            charges: Extension(self.annotations.charges().map(<[_]>::to_vec)),
            quantity: self.quantity,
            returned: Extension(returned),
            price: self.price(),
            metadata: Extension(self.annotations.metadata()),
            reference: self.annotations.reference().cloned(),
            payment: match &self.charge {
                Some(charge) => Some(PaymentReference::from(&charge.intent)),
                None => self.payment_reference.clone(),
            },
            status: self.status,
            uncaptured: Extension(self.amount - self.paid()),
            capture: self.capture(),
            dispute: Extension(dispute.cloned().map(Box::new)),
            refunded: self.refunded,
            created_at: self.created_at,
        }
    }

    pub(crate) fn digest(&self, product_hash: u64, buyer_hash: u64) -> u64 {
        let [a, b, c] = *self.currency.as_bytes();
        let flags = (self.status as u32) << 1 | u32::from(self.restocked);
        let mix = Mixer::new(Kind::Order)
            .id(self.id.0)
            .id(self.reservation.0)
            .word(self.created_at.0)
            .word(self.amount)
            .word(self.refunded)
            .pair(u32::from_le_bytes([a, b, c, 0]), flags)
            .pair(self.returned, self.quantity)
            .word(product_hash)
            .word(buyer_hash);
        let mix = self.annotations.digest(mix).text(self.payment_reference.as_deref());
        let mix = self.sku.as_deref().map_or(mix, |sku| mix.text(Some(sku)));
        let mix = self.outside().map_or(mix, |outside| mix.encoded(outside));
        match &self.charge {
            None => mix.finish(),
            Some(charge) => mix
                .text(Some(&charge.account))
                .text(Some(&charge.intent))
                .pair(u32::from(charge.attempt), charge.capture as u32)
                .pair(0, u32::from(charge.wants_restock))
                .word(charge.refunding)
                .finish(),
        }
    }
}

#[derive(Default)]
pub(crate) struct Orders {
    pages: Pages<Order>,
    index: HashIndex,
    /// The orders that have a charge, by reservation id. The provider's events identify an order that way.
    charged_by_reservation: HashIndex,
    /// Each buyer's orders, so that reading or erasing them needs no scan.
    buyer_lists: SlotLists,
    /// The first order of each list in `buyer_lists`, indexed by the buyer's slot.
    buyer_heads: ChunkedVec<Option<Slot>>,
    /// The number of orders of each product that has any.
    counts_by_product: BTreeMap<Slot, u64>,
    returned_refund_count: u64,
    disputed_count: u64,
}

impl Orders {
    pub(crate) fn find(&self, id: OrderId) -> Option<Slot> {
        self.index.find(hashing::of_random(id.random()), |slot| self.pages.at(slot).id == id)
    }

    pub(crate) fn prefetch(&self, ids: impl Iterator<Item = OrderId>) {
        self.index.prefetch(ids.map(|id| hashing::of_random(id.random())));
    }

    /// Finds the order that was created from `reservation` and paid by `intent`.
    pub(crate) fn find_by_payment(&self, reservation: ReservationId, intent: &IntentId) -> Option<Slot> {
        self.charged_by_reservation.find(hashing::of_random(reservation.random()), |slot| {
            let order = self.pages.at(slot);
            order.reservation == reservation
                && order.charge.as_ref().is_some_and(|charge| charge.intent == *intent)
        })
    }

    pub(crate) fn at(&self, slot: Slot) -> &Order {
        self.pages.at(slot)
    }

    pub(crate) fn change(&mut self, slot: Slot, change: impl FnOnce(&mut Order)) {
        let order = self.pages.at_mut(slot);
        self.returned_refund_count -= u64::from(order.has_returned_refund());
        self.disputed_count -= u64::from(order.has_open_dispute());
        let (had_charge, old_buyer) = (order.charge.is_some(), order.buyer);
        change(order);
        let new_buyer = order.buyer;
        if new_buyer != old_buyer {
            self.change_buyer_list(old_buyer, slot, SlotLists::remove);
            self.change_buyer_list(new_buyer, slot, SlotLists::push);
        }
        self.index_and_count(slot, had_charge);
    }

    pub(crate) fn get(&self, slot: Slot) -> Option<&Order> {
        self.pages.get(slot)
    }

    /// Adds an order. Its id must be unused.
    pub(crate) fn add(&mut self, order: Order) -> Slot {
        let hash = hashing::of_random(order.id.random());
        let buyer = order.buyer;
        *self.counts_by_product.entry(order.product).or_default() += 1;
        let slot = self.pages.insert(order);
        self.index.insert(hash, slot);
        self.change_buyer_list(buyer, slot, SlotLists::push);
        self.index_and_count(slot, false);
        slot
    }

    /// See [`HashIndex::start_bulk_insert`].
    pub(crate) fn start_bulk_insert(&mut self) {
        self.index.start_bulk_insert();
        self.charged_by_reservation.start_bulk_insert();
    }

    pub(crate) fn finish_bulk_insert(&mut self) -> Result<(), DuplicateKey> {
        // Orders may share a reservation id, because an order outlives its reservation.
        self.charged_by_reservation.finish_bulk_insert(|_, _| false)?;
        self.index.finish_bulk_insert(|a, b| self.pages.at(a).id == self.pages.at(b).id)
    }

    /// Removes an order. It must have no open dispute or returned refund, because their counts are not
    /// updated.
    pub(crate) fn remove(&mut self, slot: Slot) -> Option<Order> {
        let order = self.pages.remove(slot)?;
        self.index.remove(hashing::of_random(order.id.random()), slot);
        if order.charge.is_some() {
            self.charged_by_reservation.remove(hashing::of_random(order.reservation.random()), slot);
        }
        self.change_buyer_list(order.buyer, slot, SlotLists::remove);
        if let Some(count) = self.counts_by_product.remove(&order.product).filter(|&count| count > 1) {
            self.counts_by_product.insert(order.product, count - 1);
        }
        Some(order)
    }

    /// Iterates over a buyer's orders, in an order that can differ between replicas.
    pub(crate) fn of_buyer(&self, buyer: Slot) -> impl Iterator<Item = Slot> {
        self.buyer_lists.iter(self.buyer_heads.get(buyer).copied().flatten().unwrap_or(NO_SLOT))
    }

    /// Iterates over the products that have orders.
    pub(crate) fn products(&self) -> impl Iterator<Item = Slot> {
        self.counts_by_product.keys().copied()
    }

    pub(crate) fn release_unused(&mut self) {
        self.buyer_lists.release_unused();
        self.buyer_heads.release_unused(|head| head.is_none_or(|head| head == NO_SLOT));
    }

    fn change_buyer_list(&mut self, buyer: Slot, order: Slot, change: fn(&mut SlotLists, &mut Slot, Slot)) {
        let head = self.buyer_heads.at_mut(buyer);
        change(&mut self.buyer_lists, head.get_or_insert(NO_SLOT), order);
    }

    /// Adds a new or changed order to the counts of open disputes and returned refunds, and indexes its
    /// charge if the charge is new.
    fn index_and_count(&mut self, slot: Slot, had_charge: bool) {
        let order = self.pages.at(slot);
        self.returned_refund_count += u64::from(order.has_returned_refund());
        self.disputed_count += u64::from(order.has_open_dispute());
        if order.charge.is_some() && !had_charge {
            self.charged_by_reservation.insert(hashing::of_random(order.reservation.random()), slot);
        }
    }

    /// Returns the number of orders with an open dispute.
    pub(crate) fn disputed_count(&self) -> u64 {
        self.disputed_count
    }

    pub(crate) fn returned_refund_count(&self) -> u64 {
        self.returned_refund_count
    }

    pub(crate) fn len(&self) -> usize {
        self.pages.len()
    }

    pub(crate) fn snapshot(&self) -> PagesSnapshot<Order> {
        self.pages.snapshot()
    }
}
