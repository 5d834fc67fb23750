//! Reads all records of a snapshot, either to backfill an external database or Kafka cluster, or to move old
//! orders from memory to archive files.

use std::collections::{BTreeMap, BTreeSet};

use super::StateSnapshot;
use crate::codec;
use crate::lists::ListCursor;
use crate::state::StorageSlot;
use crate::state::archive::ArchiveManifest;
use crate::state::archived_order::{ArchivedOrder, can_archive_order};
use crate::state::erasures::ErasedBuyers;
use crate::state::refund::Refund;
use crate::types::UnixMillis;
use crate::types::limits::{ARCHIVE_FILE_BYTES, ARCHIVE_FILE_ORDERS_MAX};
use crate::types::view::{OrderView, ProductView, RefundView, ReservationView};

impl StateSnapshot {
    /// Returns the sequence number of the newest event that the snapshot reflects.
    pub fn event_sequence(&self) -> u64 {
        self.event_sequence
    }

    pub fn archive_manifest(&self) -> &ArchiveManifest {
        &self.archive
    }

    pub fn erased_buyers(&self) -> ErasedBuyers {
        ErasedBuyers { secret: self.hash_key(), tombstones: self.tombstones.clone() }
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
    /// archived at or before `archived_by` and the order has no pending work, such as a capture, refund or
    /// dispute. This call selects and sorts all the orders, and the iterator then builds one file at a time.
    pub fn into_archive_files(
        self,
        archived_by: UnixMillis,
    ) -> impl Iterator<Item = Vec<ArchivedOrder>> + Send {
        let mut refunds = BTreeMap::<StorageSlot, Vec<Refund>>::new();
        self.refunds.iter().for_each(|refund| refunds.entry(refund.order).or_default().push(refund.clone()));
        let is_finished = |product: StorageSlot| self.products.at(product).is_sale_finished(archived_by);
        let retained = self.reservations.iter().filter(|reservation| is_finished(reservation.product));
        let retained: BTreeSet<_> = retained.map(|reservation| reservation.id).collect();
        let settled = self.orders.enumerate().filter(|&(slot, order)| {
            is_finished(order.product)
                && !retained.contains(&order.reservation)
                && can_archive_order(order, &refunds_of(&refunds, slot), self.now)
        });
        let mut settled: Vec<_> = settled
            .map(|(slot, order)| {
                (
                    (order.product, order.currency),
                    ListCursor::new(order.created_at, order.id.random_bits()),
                    slot,
                )
            })
            .collect();
        settled.sort_unstable();

        let (state, mut settled) = (self.trim_for_lists(), settled.into_iter().peekable());
        std::iter::from_fn(move || {
            let (file_key, ..) = *settled.peek()?;
            let (mut file, mut bytes) = (Vec::new(), 0);
            while file.len() < ARCHIVE_FILE_ORDERS_MAX
                && bytes < ARCHIVE_FILE_BYTES
                && let Some((.., slot)) = settled.next_if(|(key, ..)| *key == file_key)
            {
                let order = state.orders.at(slot);
                let (product, buyer) = (state.products.at(order.product), state.buyers.at(order.buyer));
                let archived = ArchivedOrder::new(order, product, buyer, &refunds_of(&refunds, slot));
                bytes += codec::encoded_len(&archived);
                file.push(archived);
            }
            Some(file)
        })
    }
}

fn refunds_of(refunds: &BTreeMap<StorageSlot, Vec<Refund>>, order: StorageSlot) -> Vec<&Refund> {
    refunds.get(&order).into_iter().flatten().collect()
}
