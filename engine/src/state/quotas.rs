//! A shard's quotas. Their use is not stored: it is the sum of their products' held and sold units.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::StorageSlot;
use super::chunked_vec::ChunkedVec;
use super::paged_slab::{PagedSlab, SlabSnapshot};
use super::product::Products;
use super::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::quota::QuotaRoom;
use crate::types::{GroupId, QuotaName};

#[derive(Clone, Encode, Decode)]
pub(crate) struct Quota {
    pub(crate) group: GroupId,
    pub(crate) name: QuotaName,
    pub(crate) capacity: u64,
    /// Products are never removed, so their slots are the same on every replica.
    pub(crate) products: Vec<StorageSlot>,
}

impl Quota {
    /// Returns the held and the sold units.
    pub(crate) fn usage(&self, products: &Products) -> (u64, u64) {
        let stocks = self.products.iter().map(|&slot| products.at(slot).stock);
        stocks.fold((0, 0), |(held, sold), stock| {
            (stock.held.saturating_add(held), stock.sold.saturating_add(sold))
        })
    }

    pub(crate) fn digest(&self) -> u64 {
        DigestMixer::new(DigestKind::Quota).mix_encoded(self).finish()
    }
}

#[derive(Default)]
pub(crate) struct Quotas {
    records: PagedSlab<Quota>,
    /// A group without quotas has no entry.
    by_group: BTreeMap<GroupId, BTreeMap<QuotaName, StorageSlot>>,
    by_product: BTreeMap<StorageSlot, Vec<StorageSlot>>,
    rooms: ChunkedVec<Option<QuotaRoom>>,
}

impl Quotas {
    pub(crate) fn get(&self, group: &str, name: &QuotaName) -> Option<&Quota> {
        Some(self.records.at(*self.by_group.get(group)?.get(name)?))
    }

    pub(crate) fn of_group(&self, group: &str) -> impl Iterator<Item = &Quota> {
        self.by_group.get(group).into_iter().flat_map(BTreeMap::values).map(|&slot| self.records.at(slot))
    }

    /// Iterates over the slot and the room of each quota of a product. The order can differ between replicas.
    pub(crate) fn of_product(&self, product: StorageSlot) -> impl Iterator<Item = (StorageSlot, QuotaRoom)> {
        let slots = self.by_product.get(&product).into_iter().flatten();
        slots.filter_map(|&slot| Some((slot, (*self.rooms.get(slot)?)?)))
    }

    pub(crate) fn share_any(&self, a: StorageSlot, b: StorageSlot) -> bool {
        self.of_product(a).any(|(slot, _)| self.records.at(slot).products.contains(&b))
    }

    /// Adds a quota whose name is unused. The caller must then update the room of its products.
    pub(crate) fn add(&mut self, quota: Quota, products: &Products, state_hash: &mut DigestSum) {
        state_hash.add(quota.digest());
        let slot = self.records.insert(quota);
        let quota = self.records.at(slot);
        self.by_group.entry(quota.group.clone()).or_default().insert(quota.name.clone(), slot);
        for &product in quota.products.iter() {
            self.by_product.entry(product).or_default().push(slot);
        }
        *self.rooms.get_or_allocate_mut(slot) = Some(room_of(quota, products));
    }

    pub(crate) fn remove(
        &mut self,
        group: &str,
        name: &QuotaName,
        state_hash: &mut DigestSum,
    ) -> Option<Quota> {
        let names = self.by_group.get_mut(group)?;
        let slot = names.remove(name)?;
        if names.is_empty() {
            self.by_group.remove(group);
        }
        let quota = self.records.remove(slot)?;
        state_hash.subtract(quota.digest());
        for product in &quota.products {
            self.by_product.entry(*product).or_default().retain(|&other| other != slot);
        }
        Some(quota)
    }

    /// Updates the quotas of a product whose held or sold units changed, and the room of all their products.
    pub(crate) fn on_stock_changed(&mut self, product: StorageSlot, products: &mut Products) {
        let Some(slots) = self.by_product.get(&product) else { return };
        for &slot in slots {
            *self.rooms.get_or_allocate_mut(slot) = Some(room_of(self.records.at(slot), products));
        }
        let members = slots.iter().flat_map(|&slot| &self.records.at(slot).products);
        for &member in members {
            self.update_product(member, products);
        }
    }

    /// Copies the room in a product's quotas to the product. A difference counts as a change of its stock.
    pub(crate) fn update_product(&self, product: StorageSlot, products: &mut Products) {
        let room = self.room_for(product);
        if products.at(product).quota_room != room {
            products.mark_changed_mut(product).quota_room = room;
        }
    }

    pub(crate) fn room_for(&self, product: StorageSlot) -> Option<QuotaRoom> {
        self.of_product(product).map(|(_, room)| room).reduce(QuotaRoom::least)
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<Quota> {
        self.records.snapshot()
    }
}

fn room_of(quota: &Quota, products: &Products) -> QuotaRoom {
    let (held, sold) = quota.usage(products);
    let unsold = quota.capacity.saturating_sub(sold);
    QuotaRoom { available: unsold.saturating_sub(held), unsold }
}
