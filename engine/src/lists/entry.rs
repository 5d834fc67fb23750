//! What stands in an index.

use super::place::Place;
use crate::state::Slot;

/// Records that are listed together: those of one status of one product, buyer or reference.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group(u32);

/// How many bits of a group tell the status.
const STATUS_BITS: u32 = 3;

impl Group {
    /// The highest bits of `owner` do not count: a shard has fewer products, and buyers, who go by a hash, are told apart when
    /// their records are read.
    pub(super) fn new(owner: u32, status: u8) -> Group {
        Group(owner << STATUS_BITS | u32::from(status))
    }

    pub(super) fn owner(self) -> u32 {
        self.0 >> STATUS_BITS
    }

    /// Those of one status, or of all.
    pub(super) fn of(owner: u32, status: Option<u8>) -> impl Iterator<Item = Group> {
        let statuses = status.map_or(0..1 << STATUS_BITS, |status| status..status + 1);
        statuses.map(move |status| Group::new(owner, status))
    }
}

/// Where a record is listed, and where it lies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) group: Group,
    pub(super) place: Place,
    pub(super) slot: Slot,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_takes_24_bytes() {
        assert_eq!(size_of::<Entry>(), 24);
    }
}
