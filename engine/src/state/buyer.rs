//! Buyers, with their usage per product and their number of idempotency records.

use std::hint::black_box;

use super::chain::Chain;
use super::chunks::Chunks;
use super::pages::{Frozen, Pages};
use super::shares::{Place, Shares};
use super::table::Table;
use super::{NONE, Slot};
use crate::vocabulary::text::BuyerId;

/// A buyer's counters, derived from the records that refer to the buyer.
#[derive(Default)]
struct Counts {
    hash: u64,
    /// The number of records that refer to the buyer. At zero, the buyer is removed.
    uses: u32,
    /// The number of idempotency records.
    keys: u32,
    shares: Shares,
}

/// All buyers that at least one record refers to.
#[derive(Default)]
pub(crate) struct Buyers {
    names: Pages<BuyerId>,
    counts: Chunks<Counts>,
    index: Table,
    live: Chain,
}

impl Buyers {
    pub(crate) fn find(&self, hash: u64, id: &str) -> Option<Slot> {
        self.index.find(hash, |slot| &**self.names.at(slot) == id)
    }

    pub(crate) fn warm(&self, hashes: impl Iterator<Item = u64>) {
        self.index.warm(hashes);
    }

    /// Prefetches the record that most likely has this hash, and returns its slot.
    pub(crate) fn warm_record(&self, hash: u64) -> Option<Slot> {
        let slot = self.index.likely(hash)?;
        black_box((self.names.get(slot).is_some(), self.keys(slot)));
        Some(slot)
    }

    pub(crate) fn warm_counts(&self, slot: Slot) {
        black_box(self.keys(slot));
    }

    /// Prefetches the buyer's id string and first live reservation.
    pub(crate) fn warm_rest(&self, slot: Slot) {
        black_box(self.names.at(slot).as_bytes().first());
        if let Some(Shares::One(share)) = self.shares(slot) {
            self.live.warm(share.live);
        }
    }

    /// Adds a new buyer. A call to [`Buyers::add_ref`] must follow, or the buyer leaks.
    pub(crate) fn add(&mut self, hash: u64, id: &BuyerId) -> Slot {
        let slot = self.names.insert(id.clone());
        *self.counts.at_mut(slot) = Counts { hash, ..Counts::default() };
        self.index.insert(hash, slot);
        slot
    }

    pub(crate) fn id(&self, slot: Slot) -> &BuyerId {
        self.names.at(slot)
    }

    pub(crate) fn hash(&self, slot: Slot) -> u64 {
        self.counts.get(slot).map_or(0, |counts| counts.hash)
    }

    pub(crate) fn name(&mut self, slot: Slot) {
        self.counts.at_mut(slot).uses += 1;
    }

    /// Drops one reference, and removes the buyer if it was the last.
    pub(crate) fn unname(&mut self, slot: Slot) {
        let counts = self.counts.at_mut(slot);
        counts.uses = counts.uses.saturating_sub(1);
        if counts.uses == 0 {
            let hash = counts.hash;
            *counts = Counts::default();
            self.index.remove(hash, slot);
            self.names.remove(slot);
        }
    }

    pub(crate) fn keys(&self, slot: Slot) -> u32 {
        self.counts.get(slot).map_or(0, |counts| counts.keys)
    }

    /// Counts a new idempotency record, which also references the buyer.
    pub(crate) fn add_key(&mut self, slot: Slot) {
        let counts = self.counts.at_mut(slot);
        counts.keys += 1;
        counts.uses += 1;
    }

    pub(crate) fn remove_key(&mut self, slot: Slot) {
        let counts = self.counts.at_mut(slot);
        counts.keys = counts.keys.saturating_sub(1);
        self.unname(slot);
    }

    /// Returns the buyer's units of one product that count against the limit.
    pub(crate) fn units(&self, slot: Slot, place: Place) -> u32 {
        self.shares(slot).and_then(|shares| shares.get(place)).map_or(0, |share| share.units)
    }

    /// Like [`Buyers::units`], across all products of a group.
    pub(crate) fn units_of_group(&self, slot: Slot, group: u32) -> u64 {
        self.shares(slot).map_or(0, |shares| shares.units_of_group(group))
    }

    pub(crate) fn add_units(&mut self, slot: Slot, place: Place, units: u32) {
        self.counts.at_mut(slot).shares.add(place, units);
    }

    pub(crate) fn remove_units(&mut self, slot: Slot, place: Place, units: u32) {
        self.counts.at_mut(slot).shares.subtract(place, units);
    }

    /// Adds a reservation to the buyer's live list. Its units must already be added.
    pub(crate) fn list(&mut self, slot: Slot, place: Place, reservation: Slot) {
        if let Some(share) = self.counts.at_mut(slot).shares.get_mut(place) {
            self.live.push(&mut share.live, reservation);
        }
    }

    /// Removes a reservation from the buyer's live list. Call this before removing its units.
    pub(crate) fn unlist(&mut self, slot: Slot, place: Place, reservation: Slot) {
        if let Some(share) = self.counts.at_mut(slot).shares.get_mut(place) {
            self.live.remove(&mut share.live, reservation);
        }
    }

    /// Iterates over the buyer's live reservations of one product, newest first.
    pub(crate) fn live(&self, slot: Slot, place: Place) -> impl Iterator<Item = Slot> {
        let share = self.shares(slot).and_then(|shares| shares.get(place));
        self.live.iter_back(share.map_or(NONE, |share| share.live))
    }

    /// Iterates over the buyer's live reservations in a group, by product age and then newest first.
    pub(crate) fn live_of_group(&self, slot: Slot, group: u32) -> impl Iterator<Item = Slot> {
        /// Bounds the scan. Holds on further products are not listed.
        const PRODUCTS_SEEN: usize = 1_000;
        let shares = self.shares(slot).into_iter().flat_map(move |shares| shares.of_group(group));
        shares.take(PRODUCTS_SEEN).flat_map(|share| self.live.iter_back(share.live))
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }

    pub(crate) fn frozen(&self) -> Frozen<BuyerId> {
        self.names.frozen()
    }

    fn shares(&self, slot: Slot) -> Option<&Shares> {
        self.counts.get(slot).map(|counts| &counts.shares)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_counted_for_a_buyer_takes_40_bytes() {
        assert_eq!(size_of::<Counts>(), 40);
    }
}
