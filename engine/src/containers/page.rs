//! A fixed-size page of records. Snapshots share pages with the live state, and a shared page is copied when
//! one of its records changes.

use super::StorageSlot;

/// Records per page, one for each bit of `occupied_mask`. Larger pages would give a snapshot fewer pages to
/// share, but would make each copy of a changed page more expensive.
pub(crate) const RECORDS_PER_PAGE: usize = 32;

#[derive(Clone)]
pub(crate) struct Page<T> {
    occupied_mask: u32,
    records: [Option<T>; RECORDS_PER_PAGE],
}

impl<T> Page<T> {
    pub(crate) fn new() -> Page<T> {
        Page { occupied_mask: 0, records: std::array::from_fn(|_| None) }
    }

    pub(crate) fn get(&self, offset: usize) -> Option<&T> {
        self.records[offset].as_ref()
    }

    pub(crate) fn put(&mut self, offset: usize, value: T) {
        self.occupied_mask |= 1 << offset;
        self.records[offset] = Some(value);
    }

    pub(crate) fn take(&mut self, offset: usize) -> Option<T> {
        self.occupied_mask &= !(1 << offset);
        self.records[offset].take()
    }

    pub(crate) fn len(&self) -> u32 {
        self.occupied_mask.count_ones()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.records.iter().flatten()
    }

    pub(super) fn get_mut(&mut self, offset: usize) -> Option<&mut T> {
        self.records[offset].as_mut()
    }

    pub(super) fn occupied_mask(&self) -> u32 {
        self.occupied_mask
    }

    pub(crate) fn enumerate(&self) -> impl Iterator<Item = (StorageSlot, &T)> {
        (0..).zip(&self.records).filter_map(|(offset, record)| Some((offset, record.as_ref()?)))
    }

    pub(super) fn first_free_offset(&self) -> Option<usize> {
        let offset = self.occupied_mask.trailing_ones() as usize;
        (offset < RECORDS_PER_PAGE).then_some(offset)
    }
}

/// Splits a record's index into its page number and its offset within that page.
pub(crate) fn page_and_offset(slot: StorageSlot) -> (usize, usize) {
    let slot = slot as usize;
    (slot / RECORDS_PER_PAGE, slot % RECORDS_PER_PAGE)
}
