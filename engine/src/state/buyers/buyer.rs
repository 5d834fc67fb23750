//! Per-buyer records, addressed by [`StorageSlot`]. A record counts the buyer's idempotency keys and the
//! units that count against purchase limits. It also lists the buyer's live (unpaid and still open)
//! reservations.

use std::hint::black_box;

use super::purchase_limit_usage::{BuyerUsage, ProductUsage, UsageKey};
use crate::containers::chunked_vec::ChunkedVec;
use crate::containers::hash_index::{DuplicateKey, HashIndex};
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::containers::slot_lists::SlotLists;
use crate::containers::{NO_SLOT, StorageSlot, hashing};
use crate::state::has_injected_bug;
use crate::types::BuyerId;

/// A buyer's counters, derived from the records (such as reservations and orders) that refer to the buyer.
#[derive(Default)]
struct BuyerCounters {
    /// The keyed hash of the buyer's id.
    hash: u64,
    /// The number of records that refer to the buyer. At zero, the buyer is removed.
    ref_count: u32,
    /// The number of idempotency records that the buyer owns.
    idempotency_key_count: u32,
    usage: BuyerUsage,
}

/// All buyers that at least one record refers to.
#[derive(Default)]
pub(crate) struct Buyers {
    ids: PagedSlab<BuyerId>,
    counters: ChunkedVec<BuyerCounters>,
    slots_by_id: HashIndex,
    live_reservation_lists: SlotLists,
}

impl Buyers {
    pub(crate) fn find(&self, hash: u64, id: &str) -> Option<StorageSlot> {
        self.slots_by_id.find(hash, |slot| &**self.ids.at(slot) == id)
    }

    pub(crate) fn prefetch(&self, hashes: impl Iterator<Item = u64>) {
        self.slots_by_id.prefetch(hashes);
    }

    /// Loads a buyer's record into the CPU cache, and returns its slot. Ids are not compared, so a hash
    /// collision can select the wrong buyer.
    pub(crate) fn prefetch_record(&self, hash: u64) -> Option<StorageSlot> {
        let slot = self.slots_by_id.find_unverified(hash)?;
        black_box((self.ids.get(slot).is_some(), self.idempotency_key_count(slot)));
        Some(slot)
    }

    pub(crate) fn prefetch_counters(&self, slot: StorageSlot) {
        black_box(self.idempotency_key_count(slot));
    }

    /// Loads the buyer's id string, and the head of the buyer's list of live reservations, into the CPU
    /// cache.
    pub(crate) fn prefetch_id_and_reservations(&self, slot: StorageSlot) {
        black_box(self.ids.at(slot).as_bytes().first());
        if let Some(BuyerUsage::One(entry)) = self.usage(slot) {
            self.live_reservation_lists.prefetch(entry.live_reservations_head);
        }
    }

    /// Adds a new buyer. A call to [`Buyers::add_ref`] must follow, or the buyer leaks.
    pub(crate) fn add(&mut self, hash: u64, id: &BuyerId) -> StorageSlot {
        let slot = self.ids.insert(id.clone());
        *self.counters.get_or_allocate_mut(slot) = BuyerCounters { hash, ..BuyerCounters::default() };
        self.slots_by_id.insert(hash, slot);
        slot
    }

    /// Counts a hold and its idempotency key for a buyer who was just added.
    #[inline]
    pub(crate) fn count_first_hold(
        &mut self,
        slot: StorageSlot,
        key: UsageKey,
        units: u32,
        hold: StorageSlot,
    ) {
        let mut usage = ProductUsage { key, units, live_reservations_head: NO_SLOT };
        self.live_reservation_lists.push(&mut usage.live_reservations_head, hold);

        let counters = self.counters.get_or_allocate_mut(slot);
        debug_assert_eq!(counters.ref_count, 0, "no record refers to a buyer who was just added");
        // The hold and the key's record each refer to the buyer.
        counters.ref_count = 2;
        counters.idempotency_key_count = 1;
        counters.usage = BuyerUsage::One(usage);
    }

    /// Defers indexing: buyers added from now on cannot be found until [`Buyers::finish_bulk_insert`].
    pub(crate) fn start_bulk_insert(&mut self) {
        self.slots_by_id.start_bulk_insert();
    }

    pub(crate) fn finish_bulk_insert(&mut self) -> Result<(), DuplicateKey> {
        self.slots_by_id.finish_bulk_insert(|a, b| self.ids.at(a) == self.ids.at(b))
    }

    /// Finds or [adds](Buyers::add) a buyer.
    pub(crate) fn find_or_add(&mut self, hash_key: &[u8; 16], id: &BuyerId) -> StorageSlot {
        let hash = hashing::hash_text(hash_key, id);
        self.find(hash, id).unwrap_or_else(|| self.add(hash, id))
    }

    pub(crate) fn id(&self, slot: StorageSlot) -> &BuyerId {
        self.ids.at(slot)
    }

    pub(crate) fn hash(&self, slot: StorageSlot) -> u64 {
        self.counters.get(slot).map_or(0, |counters| counters.hash)
    }

    pub(crate) fn add_ref(&mut self, slot: StorageSlot) {
        self.counters.get_or_allocate_mut(slot).ref_count += 1;
    }

    /// Drops one reference, and removes the buyer if it was the last.
    pub(crate) fn remove_ref(&mut self, slot: StorageSlot) {
        let counters = self.counters.get_or_allocate_mut(slot);
        debug_assert!(counters.ref_count > 0, "a record's reference to its buyer was counted");
        counters.ref_count = counters.ref_count.saturating_sub(1);

        if counters.ref_count == 0 {
            debug_assert_eq!(counters.idempotency_key_count, 0, "each key keeps its buyer stored");
            let hash = counters.hash;
            *counters = BuyerCounters::default();
            self.slots_by_id.remove(hash, slot);
            self.ids.remove(slot);
        }
    }

    pub(crate) fn idempotency_key_count(&self, slot: StorageSlot) -> u32 {
        self.counters.get(slot).map_or(0, |counters| counters.idempotency_key_count)
    }

    /// Counts a new idempotency record of the buyer, and increments the buyer's reference count for it.
    pub(crate) fn add_idempotency_ref(&mut self, slot: StorageSlot) {
        let counters = self.counters.get_or_allocate_mut(slot);
        counters.idempotency_key_count += 1;
        counters.ref_count += 1;
    }

    pub(crate) fn remove_idempotency_ref(&mut self, slot: StorageSlot) {
        let counters = self.counters.get_or_allocate_mut(slot);
        debug_assert!(counters.idempotency_key_count > 0, "a key was counted when it was recorded");
        counters.idempotency_key_count = counters.idempotency_key_count.saturating_sub(1);
        self.remove_ref(slot);
    }

    /// Returns the buyer's units of one product that count against the purchase limit.
    pub(crate) fn units_of_product(&self, slot: StorageSlot, usage_key: UsageKey) -> u32 {
        self.usage(slot).and_then(|usage| usage.get(usage_key)).map_or(0, |entry| entry.units)
    }

    /// Like [`Buyers::units_of_product`], but summed over a product group.
    pub(crate) fn units_of_group(&self, slot: StorageSlot, product_group: u32) -> u64 {
        self.usage(slot).map_or(0, |usage| usage.units_of_group(product_group))
    }

    pub(crate) fn usage_in_group(
        &self,
        slot: StorageSlot,
        product_group: u32,
    ) -> impl Iterator<Item = &ProductUsage> {
        self.usage(slot).into_iter().flat_map(move |usage| usage.iter_group(product_group))
    }

    /// Returns, for each product, the buyer's units that count against purchase limits.
    pub(crate) fn all_usage(&self, slot: StorageSlot) -> Vec<ProductUsage> {
        self.usage(slot).map(BuyerUsage::to_vec).unwrap_or_default()
    }

    pub(crate) fn add_units(&mut self, slot: StorageSlot, usage_key: UsageKey, units: u32) {
        self.counters.get_or_allocate_mut(slot).usage.add(usage_key, units);
    }

    pub(crate) fn remove_units(&mut self, slot: StorageSlot, usage_key: UsageKey, units: u32) {
        debug_assert!(
            self.units_of_product(slot, usage_key) >= units || has_injected_bug(),
            "a buyer's units were counted against the limits when the buyer got them"
        );
        self.counters.get_or_allocate_mut(slot).usage.subtract(usage_key, units);
    }

    /// Adds a reservation to the buyer's list of live reservations. Call [`Buyers::add_units`] first.
    pub(crate) fn link_live_reservation(
        &mut self,
        slot: StorageSlot,
        usage_key: UsageKey,
        reservation: StorageSlot,
    ) {
        if let Some(entry) = self.counters.get_or_allocate_mut(slot).usage.get_mut(usage_key) {
            self.live_reservation_lists.push(&mut entry.live_reservations_head, reservation);
        }
    }

    /// Removes a reservation from the buyer's list of live reservations. Call this before
    /// [`Buyers::remove_units`].
    pub(crate) fn unlink_live_reservation(
        &mut self,
        slot: StorageSlot,
        usage_key: UsageKey,
        reservation: StorageSlot,
    ) {
        if let Some(entry) = self.counters.get_or_allocate_mut(slot).usage.get_mut(usage_key) {
            self.live_reservation_lists.remove(&mut entry.live_reservations_head, reservation);
        }
    }

    /// Iterates over the buyer's live reservations of one product, newest first.
    pub(crate) fn live_reservations_of_product(
        &self,
        slot: StorageSlot,
        usage_key: UsageKey,
    ) -> impl Iterator<Item = StorageSlot> {
        let entry = self.usage(slot).and_then(|usage| usage.get(usage_key));
        self.live_reservation_lists.iter_back(entry.map_or(NO_SLOT, |entry| entry.live_reservations_head))
    }

    /// Iterates over the buyer's live reservations in a product group: oldest product first, and within a
    /// product, newest reservation first.
    pub(crate) fn live_reservations_of_group(
        &self,
        slot: StorageSlot,
        product_group: u32,
    ) -> impl Iterator<Item = StorageSlot> {
        /// Maximum number of products to scan. Reservations of further products are omitted.
        const PRODUCTS_SCANNED_MAX: usize = 1_000;
        self.usage_in_group(slot, product_group)
            .take(PRODUCTS_SCANNED_MAX)
            .flat_map(|entry| self.live_reservation_lists.iter_back(entry.live_reservations_head))
    }

    /// Frees the memory left unused by removed buyers and reservations.
    pub(crate) fn release_unused(&mut self) {
        self.counters.release_unused(|counters| counters.ref_count == 0 && counters.hash == 0);
        self.live_reservation_lists.release_unused_memory();
    }

    pub(crate) fn len(&self) -> usize {
        self.ids.len()
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<BuyerId> {
        self.ids.snapshot()
    }

    fn usage(&self, slot: StorageSlot) -> Option<&BuyerUsage> {
        self.counters.get(slot).map(|counters| &counters.usage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buyer_counters_occupy_40_bytes() {
        assert_eq!(size_of::<BuyerCounters>(), 40);
    }
}
