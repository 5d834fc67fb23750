//! Reads all records of a snapshot, either to backfill an external database or Kafka cluster, or to move old
//! orders from memory to archive files.

use std::collections::{BTreeMap, BTreeSet};

use super::StateSnapshot;
use crate::codec;
use crate::containers::StorageSlot;
use crate::state::buyers::buyer_erasures::ErasedBuyers;
use crate::state::orders::archive::ArchiveManifest;
use crate::state::orders::archived_order::{ArchivedOrder, can_archive_order};
use crate::state::orders::refund::Refund;
use crate::types::limits::{ARCHIVE_FILE_BYTES, ARCHIVE_FILE_ORDERS_MAX};
use crate::types::list_cursor::ListCursor;
use crate::types::view::{OrderView, ProductView, RefundView, ReservationView};
use crate::types::{Recovery, UnixMillis};

impl StateSnapshot {
    /// Returns the sequence number of the newest event that the snapshot reflects.
    pub fn event_sequence(&self) -> u64 {
        self.event_sequence
    }

    pub fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    pub fn archive_manifest(&self) -> &ArchiveManifest {
        &self.archive
    }

    pub fn erased_buyers(&self) -> ErasedBuyers {
        ErasedBuyers { hash_key: self.hash_key_or_zero(), tombstones: self.erasure_tombstones.clone() }
    }

    pub fn product_views(&self) -> impl Iterator<Item = ProductView> {
        self.products.iter().map(|product| product.view(self.now))
    }

    pub fn reservation_views(&self) -> impl Iterator<Item = ReservationView> {
        let sagas = self.sagas_by_reservation();
        self.reservations.iter().map(move |hold| self.reservation_view(hold, sagas.get(&hold.id).copied()))
    }

    /// Iterates over the orders in memory. The other orders are in the files that
    /// [`StateSnapshot::archive_manifest`] lists.
    pub fn order_views(&self) -> impl Iterator<Item = OrderView> {
        self.orders.iter().map(|order| self.order_view(order))
    }

    /// Iterates over the refunds of the orders in memory.
    pub fn refund_views(&self) -> impl Iterator<Item = RefundView> {
        self.refunds.iter().map(|refund| {
            let order = self.orders.at(refund.order);
            refund.view(order.id, order.currency)
        })
    }

    /// Returns the orders to move to disk, grouped by archive file. An order qualifies if its product was
    /// archived at or before `product_archive_cutoff` and the order has no pending work, such as a capture,
    /// refund or dispute. This call selects and sorts all the orders, and the iterator then builds one file
    /// at a time.
    pub fn into_archive_files(
        self,
        product_archive_cutoff: UnixMillis,
    ) -> impl Iterator<Item = Vec<ArchivedOrder>> + Send {
        let mut refunds_by_order = BTreeMap::<StorageSlot, Vec<Refund>>::new();
        for refund in self.refunds.iter() {
            refunds_by_order.entry(refund.order).or_default().push(refund.clone());
        }
        let is_finished =
            |product: StorageSlot| self.products.at(product).is_sale_finished(product_archive_cutoff);
        let finished_sale_reservations =
            self.reservations.iter().filter(|reservation| is_finished(reservation.product_slot));
        let retained_reservation_ids: BTreeSet<_> =
            finished_sale_reservations.map(|reservation| reservation.id).collect();
        let archivable_orders = self.orders.enumerate().filter(|&(slot, order)| {
            let is_cancelled =
                self.sales.at(self.products.at(order.product).group_number).cancellation.is_some();
            is_finished(order.product)
                && !(is_cancelled && order.can_be_withdrawn())
                && !retained_reservation_ids.contains(&order.reservation)
                && can_archive_order(order, &refunds_of(&refunds_by_order, slot), self.now)
        });
        let mut sorted_orders: Vec<_> = archivable_orders
            .map(|(slot, order)| {
                (
                    (order.product, order.currency),
                    ListCursor::new(order.created_at, order.id.random_bits()),
                    slot,
                )
            })
            .collect();
        sorted_orders.sort_unstable();

        let state = self.trim_for_listing();
        let mut remaining_orders = sorted_orders.into_iter().peekable();
        std::iter::from_fn(move || {
            let (file_key, ..) = *remaining_orders.peek()?;
            let mut file_orders = Vec::new();
            let mut file_size_bytes = 0;
            while file_orders.len() < ARCHIVE_FILE_ORDERS_MAX
                && file_size_bytes < ARCHIVE_FILE_BYTES
                && let Some((.., slot)) = remaining_orders.next_if(|(key, ..)| *key == file_key)
            {
                let order = state.orders.at(slot);
                let product = state.products.at(order.product);
                let buyer = state.buyers.at(order.buyer);
                let archived =
                    ArchivedOrder::new(order, product, buyer, &refunds_of(&refunds_by_order, slot));
                file_size_bytes += codec::encoded_len(&archived);
                file_orders.push(archived);
            }
            Some(file_orders)
        })
    }
}

fn refunds_of(refunds: &BTreeMap<StorageSlot, Vec<Refund>>, order: StorageSlot) -> Vec<&Refund> {
    refunds.get(&order).into_iter().flatten().collect()
}
