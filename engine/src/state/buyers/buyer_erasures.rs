//! Tombstones of buyers whose personal data was erased. The engine cannot change the event files and archived
//! order files on disk, so readers use the tombstones to redact what they read from those files. A tombstone
//! stores a keyed hash of the buyer's id, never the id itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use bincode::{Decode, Encode};

use crate::state::orders::archived_order::ArchivedOrder;
use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::idempotency::keyed_hash;
use crate::types::limits::ERASED_BUYERS_MAX;
use crate::types::{BuyerId, CommandSuccess, Event, EventPayload, Metadata};

/// Records when a buyer was last erased. Data created after that point is not redacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Tombstone {
    pub(crate) buyer_hash: [u8; 16],
    pub(crate) event_sequence: u64,
    /// The order archive's change counter at the time of the erasure. Each archive file takes its number from
    /// this counter when it is created, so files with a lower number predate the erasure.
    pub(crate) archive_generation: u64,
}

impl Tombstone {
    pub(crate) fn digest(&self) -> u64 {
        DigestMixer::new(DigestKind::Erasure).mix_encoded(self).finish()
    }
}

/// All tombstones of a shard, shared copy-on-write with snapshots and readers. They are partitioned by the
/// first byte of the buyer's hash, so that an erasure copies only one partition.
#[derive(Clone, Default)]
pub(crate) struct Tombstones(Arc<BTreeMap<u8, Arc<TombstonePartition>>>);

type TombstonePartition = BTreeMap<[u8; 16], Tombstone>;

impl Tombstones {
    pub(crate) fn has_capacity_for(&self, buyer_hash: &[u8; 16]) -> bool {
        self.0.values().map(|partition| partition.len()).sum::<usize>() < ERASED_BUYERS_MAX
            || self.get(buyer_hash).is_some()
    }

    /// Adds or replaces a tombstone, and returns the replaced one.
    pub(crate) fn put(&mut self, tombstone: Tombstone, state_hash: &mut DigestSum) -> Option<Tombstone> {
        let partition = Arc::make_mut(&mut self.0).entry(tombstone.buyer_hash[0]).or_default();
        let old = Arc::make_mut(partition).insert(tombstone.buyer_hash, tombstone);
        state_hash.replace(old.map_or(0, |old| old.digest()), tombstone.digest());
        old
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Tombstone> {
        self.0.values().flat_map(|partition| partition.values())
    }

    fn get(&self, buyer_hash: &[u8; 16]) -> Option<&Tombstone> {
        self.0.get(&buyer_hash[0])?.get(buyer_hash)
    }
}

/// A shard's erased buyers. Use it to redact every event and archived order read from disk. Cloning is O(1).
#[derive(Clone)]
pub struct ErasedBuyers {
    pub(crate) hash_key: [u8; 16],
    pub(crate) tombstones: Tombstones,
}

impl ErasedBuyers {
    pub fn is_empty(&self) -> bool {
        self.tombstones.0.is_empty()
    }

    /// Returns the sequence number of the latest erasure's event, or 0.
    pub fn last_sequence(&self) -> u64 {
        self.tombstones.iter().map(|tombstone| tombstone.event_sequence).max().unwrap_or(0)
    }

    /// Returns the erasures that an `earlier` state of the shard lacks.
    #[must_use]
    pub fn since(&self, earlier: &ErasedBuyers) -> ErasedBuyers {
        let mut tombstones = Tombstones::default();
        for tombstone in
            self.tombstones.iter().filter(|it| earlier.tombstones.get(&it.buyer_hash) != Some(it))
        {
            tombstones.put(*tombstone, &mut DigestSum::default());
        }
        ErasedBuyers { hash_key: self.hash_key, tombstones }
    }

    /// Returns the sequence number of the event that records the buyer's latest erasure.
    pub fn erasure_sequence(&self, buyer: &BuyerId) -> Option<u64> {
        self.find(buyer).map(|tombstone| tombstone.event_sequence)
    }

    /// Removes the buyer's id and metadata from `event` if the buyer was erased after it, and returns that id.
    pub fn redact_event(&self, event: &mut Event) -> Option<BuyerId> {
        let (buyer, metadata) = match &mut event.payload {
            EventPayload::Reservation(view) => (&mut view.buyer, &mut view.metadata.0),
            EventPayload::Order(view)
            | EventPayload::Withdrawal(view)
            | EventPayload::OrderCorrection(view)
            | EventPayload::SaleCancellation(view) => (&mut view.buyer, &mut view.metadata.0),
            EventPayload::Dispute(view) => (&mut view.order.buyer, &mut view.order.metadata.0),
            EventPayload::Return(view) => (&mut view.order.buyer, &mut view.order.metadata.0),
            EventPayload::Access(list_event) => (&mut list_event.buyer, &mut Metadata::default()),
            EventPayload::WaitCancellation(_, buyer) => (buyer, &mut Metadata::default()),
            EventPayload::Product(_)
            | EventPayload::ConfirmationRequest(_)
            | EventPayload::Loss(_)
            | EventPayload::Adjustment(_)
            | EventPayload::Refund(_)
            | EventPayload::Erasure(_) => return None,
        };
        self.erasure_sequence(buyer).filter(|&erasure_sequence| event.sequence < erasure_sequence)?;
        *metadata = Metadata::default();
        Some(std::mem::replace(buyer, BuyerId::erased()))
    }

    /// Like [`ErasedBuyers::redact_event`], for an order from the archive file with the number `file_number`.
    pub fn redact_order(&self, file_number: u64, order: &mut ArchivedOrder) {
        if self.find(order.buyer()).is_some_and(|tombstone| file_number < tombstone.archive_generation) {
            order.erase_buyer();
        }
    }

    fn find(&self, buyer: &BuyerId) -> Option<&Tombstone> {
        let tombstones = Some(&self.tombstones).filter(|tombstones| !tombstones.0.is_empty())?;
        tombstones.get(&buyer_hash(&self.hash_key, buyer))
    }
}

pub(crate) fn buyer_hash(hash_key: &[u8; 16], buyer: &BuyerId) -> [u8; 16] {
    keyed_hash(hash_key, buyer.as_bytes())
}

/// Returns a copy of the command result `result` without the id and metadata of `buyer`. Returns `None` if
/// the result contains neither.
pub(crate) fn redacted_result(result: &CommandSuccess, buyer: &BuyerId) -> Option<CommandSuccess> {
    let mut redacted = match result {
        CommandSuccess::Reservation(view) if view.buyer == *buyer => result.clone(),
        CommandSuccess::Returned(view) if view.order.buyer == *buyer => result.clone(),
        CommandSuccess::SyncRequested(view) | CommandSuccess::Order(view) if view.buyer == *buyer => {
            result.clone()
        }
        _ => return None,
    };
    let (buyer, metadata) = match &mut redacted {
        CommandSuccess::Reservation(view) => (&mut view.buyer, &mut view.metadata.0),
        CommandSuccess::Returned(view) => (&mut view.order.buyer, &mut view.order.metadata.0),
        CommandSuccess::SyncRequested(view) | CommandSuccess::Order(view) => {
            (&mut view.buyer, &mut view.metadata.0)
        }
        _ => return None,
    };
    *buyer = BuyerId::erased();
    *metadata = Metadata::default();
    Some(redacted)
}
