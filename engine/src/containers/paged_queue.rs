//! A FIFO queue stored in copy-on-write pages. A snapshot shares the pages instead of copying them.

use super::StorageSlot;
use super::page::{self, Page, RECORDS_PER_PAGE};
use super::page_directory::PageDirectory;
use super::paged_slab::SlabSnapshot;

/// Records in insertion order. Each is addressed by its slot: its insertion index modulo 2^32.
pub(crate) struct PagedQueue<T> {
    pages: PageDirectory<T>,
    /// The slot of the oldest record, which is in the first page.
    first_slot: StorageSlot,
    len: u32,
}

impl<T> Default for PagedQueue<T> {
    fn default() -> PagedQueue<T> {
        PagedQueue { pages: PageDirectory::default(), first_slot: 0, len: 0 }
    }
}

impl<T: Clone> PagedQueue<T> {
    pub(crate) fn len(&self) -> u32 {
        self.len
    }

    /// Appends a record in O(1). If a snapshot shares the last page, that page is copied first.
    pub(crate) fn push(&mut self, value: T) -> StorageSlot {
        let slot = self.first_slot.wrapping_add(self.len);
        let (page_index, offset) = self.page_index_and_offset(slot);
        if page_index == self.pages.len() {
            self.pages.push(Page::new());
        }
        self.pages.get_mut(page_index).expect("the page exists or was just added").put(offset, value);
        self.len += 1;
        slot
    }

    pub(crate) fn pop(&mut self) -> Option<(StorageSlot, T)> {
        let slot = self.first_slot;
        let (page_index, offset) = self.page_index_and_offset(slot);
        let value = self.pages.get_mut(page_index)?.take(offset)?;
        self.first_slot = slot.wrapping_add(1);
        self.len -= 1;
        if offset + 1 == RECORDS_PER_PAGE {
            self.pages.pop_front();
        }
        Some((slot, value))
    }

    pub(crate) fn get(&self, slot: StorageSlot) -> Option<&T> {
        let (page_index, offset) = self.page_index_and_offset(slot);
        self.pages.get(page_index)?.get(offset)
    }

    pub(crate) fn get_mut(&mut self, slot: StorageSlot) -> Option<&mut T> {
        let (page_index, offset) = self.page_index_and_offset(slot);
        self.pages.get_mut(page_index)?.get_mut(offset)
    }

    /// Iterates over the records with their slots, oldest first.
    pub(crate) fn enumerate(&self) -> impl Iterator<Item = (StorageSlot, &T)> {
        let slots = (0..self.len).map(|n| self.first_slot.wrapping_add(n));
        slots.zip(self.pages.iter().flat_map(Page::iter))
    }

    /// Returns the `n`th oldest record, counting from 0.
    pub(crate) fn nth(&self, n: u32) -> Option<&T> {
        self.get(self.first_slot.wrapping_add(n))
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<T> {
        SlabSnapshot { pages: self.pages.clone() }
    }

    fn page_index_and_offset(&self, slot: StorageSlot) -> (usize, usize) {
        let (_, first_offset) = page::page_and_offset(self.first_slot);
        let distance = slot.wrapping_sub(self.first_slot) as usize + first_offset;
        (distance / RECORDS_PER_PAGE, distance % RECORDS_PER_PAGE)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    #[test]
    fn queue_stays_fifo_when_slot_numbers_wrap_around() {
        let mut queue = PagedQueue { first_slot: StorageSlot::MAX - 100, ..PagedQueue::default() };
        let mut expected = VecDeque::new();
        for number in 0..1_000_u64 {
            let slot = queue.push(number);
            expected.push_back((slot, number));
            assert_eq!(queue.get(slot), Some(&number));
            if number % 3 == 0 {
                assert_eq!(queue.pop(), expected.pop_front());
            }
        }
        assert_eq!(queue.len() as usize, expected.len());
        assert_eq!(queue.nth(5), Some(&expected[5].1));
        while let Some(popped) = queue.pop() {
            assert_eq!(Some(popped), expected.pop_front());
        }
        assert!(expected.is_empty() && queue.len() == 0);
        assert!(queue.pages.len() <= 1);
    }

    #[test]
    fn snapshot_ignores_later_changes() {
        let mut queue = PagedQueue::default();
        (0..100_u64).for_each(|number| _ = queue.push(number));
        let snapshot = queue.snapshot();
        queue.pop();
        queue.push(100);
        assert_eq!(snapshot.iter().copied().collect::<Vec<_>>(), (0..100).collect::<Vec<_>>());
    }
}
