//! List index entries.

use super::cursor::ListCursor;
use crate::state::Slot;

/// The key of a run of entries: one status of one product, buyer or reference.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Bucket(u32);

/// Number of low bits of a [`Bucket`] that hold the status.
const STATUS_BITS: u32 = 3;

impl Bucket {
    /// Drops the highest bits of `owner`. Product slots never need them, and hash collisions are filtered out
    /// when the records are read.
    pub(super) fn new(owner: u32, status: u8) -> Bucket {
        Bucket(owner << STATUS_BITS | u32::from(status))
    }

    pub(super) fn owner(self) -> u32 {
        self.0 >> STATUS_BITS
    }

    /// Returns the owner's bucket for `status`, or its buckets for all statuses.
    pub(super) fn matching(owner: u32, status: Option<u8>) -> impl Iterator<Item = Bucket> {
        let statuses = status.map_or(0..1 << STATUS_BITS, |status| status..status + 1);
        statuses.map(move |status| Bucket::new(owner, status))
    }
}

/// A record's position in an index, and its slot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) bucket: Bucket,
    pub(super) cursor: ListCursor,
    pub(super) slot: Slot,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_is_24_bytes() {
        assert_eq!(size_of::<Entry>(), 24);
    }
}
