//! The in-memory state of the order archive. The orders of finished sales are moved to archive files. Memory
//! keeps the list of those files, and how many archived units each buyer has of each product. The unit counts
//! serve to enforce a purchase limit that spans a product group, so they are kept only if the group has such
//! a limit or an operator could still add one.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::containers::hash_index::HashIndex;
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::containers::{StorageSlot, hashing};
use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::archive::ArchiveFile;

/// A shard's archive files. Cloning costs O(1).
#[derive(Clone, Debug, Default)]
pub struct ArchiveManifest {
    generation: u64,
    files: Arc<BTreeMap<u64, Arc<ArchiveFile>>>,
}

impl ArchiveManifest {
    /// Returns the number of commands that have changed the archive.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Iterates over the files by number.
    pub fn files(&self) -> impl ExactSizeIterator<Item = &Arc<ArchiveFile>> {
        self.files.values()
    }

    pub fn file(&self, number: u64) -> Option<&Arc<ArchiveFile>> {
        self.files.get(&number)
    }

    pub(crate) fn set_generation(&mut self, generation: u64, state_hash: &mut DigestSum) {
        state_hash.replace(digest_of_generation(self.generation), digest_of_generation(generation));
        self.generation = generation;
    }

    pub(crate) fn advance_generation(&mut self, state_hash: &mut DigestSum) {
        self.set_generation(self.generation.saturating_add(1), state_hash);
    }

    /// Adds or replaces a file, or removes it if it has no orders left.
    pub(crate) fn put(&mut self, file: ArchiveFile, state_hash: &mut DigestSum) {
        let files = Arc::make_mut(&mut self.files);
        if let Some(old) = files.remove(&file.id.number) {
            state_hash.subtract(digest_of_file(&old));
        }
        if file.totals.order_count(None) > 0 {
            state_hash.add(digest_of_file(&file));
            files.insert(file.id.number, Arc::new(file));
        }
    }

    /// Recomputes the manifest's contribution to the state hash.
    pub(crate) fn digest(&self) -> u64 {
        let digests = self.files().map(|file| digest_of_file(file));
        digests.fold(digest_of_generation(self.generation), u64::wrapping_add)
    }
}

/// Returns the generation's contribution to the state hash. An unused archive contributes nothing, so a shard
/// that never archived has the same hash as in earlier releases.
fn digest_of_generation(generation: u64) -> u64 {
    if generation == 0 {
        0
    } else {
        DigestMixer::new(DigestKind::ArchiveGeneration).mix_u64(generation).finish()
    }
}

fn digest_of_file(file: &ArchiveFile) -> u64 {
    DigestMixer::new(DigestKind::ArchiveFile).mix_encoded(file).finish()
}

/// The units that a buyer has in archived orders of one product. They count against the per-buyer purchase
/// limit of the product's group.
#[derive(Clone, Copy)]
pub(crate) struct ArchivedPurchaseUnits {
    pub(crate) buyer: StorageSlot,
    pub(crate) product: StorageSlot,
    pub(crate) units: u32,
}

impl ArchivedPurchaseUnits {
    pub(crate) fn digest(&self, product_hash: u64, buyer_hash: u64) -> u64 {
        DigestMixer::new(DigestKind::ArchivedUnits)
            .mix_u64(product_hash)
            .mix_u64(buyer_hash)
            .mix_u64(self.units.into())
            .finish()
    }
}

/// All [`ArchivedPurchaseUnits`], by buyer and product.
#[derive(Default)]
pub(crate) struct ArchivedUnitsTable {
    entries: PagedSlab<ArchivedPurchaseUnits>,
    /// Created on first use, because an empty index is large and most shards never need it.
    index: Option<HashIndex>,
}

impl ArchivedUnitsTable {
    pub(crate) fn get(&self, buyer: StorageSlot, product: StorageSlot) -> u32 {
        self.find(buyer, product).map_or(0, |slot| self.entries.at(slot).units)
    }

    /// Stores `entry`, or removes it if it has no units.
    pub(crate) fn set(&mut self, entry: ArchivedPurchaseUnits) {
        let old = self.find(entry.buyer, entry.product);
        let hash = buyer_product_hash(entry.buyer, entry.product);
        let index = self.index.get_or_insert_default();
        if let Some(slot) = old {
            index.remove(hash, slot);
            self.entries.remove(slot);
        }
        if entry.units > 0 {
            index.insert(hash, self.entries.insert(entry));
        }
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<ArchivedPurchaseUnits> {
        self.entries.snapshot()
    }

    fn find(&self, buyer: StorageSlot, product: StorageSlot) -> Option<StorageSlot> {
        self.index.as_ref()?.find(buyer_product_hash(buyer, product), |slot| {
            let entry = self.entries.at(slot);
            (entry.buyer, entry.product) == (buyer, product)
        })
    }
}

fn buyer_product_hash(buyer: StorageSlot, product: StorageSlot) -> u64 {
    hashing::hash_random_bits(u64::from(buyer) << 32 | u64::from(product))
}
