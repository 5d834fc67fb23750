//! Stores records in fixed-size copy-on-write pages. A snapshot shares the pages instead of copying them.

use std::collections::BTreeSet;

use triomphe::Arc;

use super::StorageSlot;
use super::page::{Page, RECORDS_PER_PAGE, page_and_offset};
use super::page_directory::PageDirectory;

/// A slab that gives each record a stable index, called its slot. Free slots in lower pages are reused first.
pub(crate) struct PagedSlab<T> {
    pages: PageDirectory<T>,
    pages_with_vacancy: BTreeSet<usize>,
    len: usize,
    /// The slot that [`PagedSlab::append`] uses next.
    next_append_slot: StorageSlot,
    /// One shared empty page. It replaces the pages that became empty, so that their memory is released.
    shared_empty_page: Option<Arc<Page<T>>>,
    /// The number of the page that most recently became empty. It keeps its memory, so that alternating
    /// inserts and removals do not allocate.
    spare_page_number: Option<usize>,
}

impl<T> Default for PagedSlab<T> {
    fn default() -> PagedSlab<T> {
        PagedSlab {
            pages: PageDirectory::default(),
            pages_with_vacancy: BTreeSet::new(),
            len: 0,
            next_append_slot: 0,
            shared_empty_page: None,
            spare_page_number: None,
        }
    }
}

impl<T: Clone> PagedSlab<T> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get(&self, slot: StorageSlot) -> Option<&T> {
        let (page, offset) = page_and_offset(slot);
        self.pages.get(page)?.get(offset)
    }

    /// Returns the record in `slot`, and panics if there is none. A slot that another record refers to is
    /// always occupied: referenced records are never removed, and the snapshot loader validates references.
    pub(crate) fn at(&self, slot: StorageSlot) -> &T {
        self.get(slot).expect("a referenced slot is occupied")
    }

    /// Like [`PagedSlab::at`], for writing. Copies the page if a snapshot shares it.
    pub(crate) fn at_mut(&mut self, slot: StorageSlot) -> &mut T {
        let (page, offset) = page_and_offset(slot);
        let record = self.pages.get_mut(page).and_then(|page| page.get_mut(offset));
        record.expect("a referenced slot is occupied")
    }

    /// Stores `value` in a free slot in O(1). Copies the slot's page if a snapshot shares that page.
    pub(crate) fn insert(&mut self, value: T) -> StorageSlot {
        let page_number = self.find_or_add_vacant_page();
        let page = self.pages.get_mut(page_number).expect("the page exists");
        let offset = page.first_free_offset().expect("the page has a free slot");
        page.put(offset, value);
        if page.first_free_offset().is_none() {
            self.pages_with_vacancy.remove(&page_number);
        }
        self.len += 1;
        slot_of(page_number, offset)
    }

    /// Stores `value` after the highest slot ever used, so that slot order is insertion order. A slab must
    /// use either this method or [`PagedSlab::insert`], never both.
    pub(crate) fn append(&mut self, value: T) -> StorageSlot {
        let (page_number, offset) = page_and_offset(self.next_append_slot);
        if page_number == self.pages.len() {
            self.pages.push(Page::new());
        }
        self.pages.get_mut(page_number).expect("the page exists").put(offset, value);
        self.len += 1;
        self.next_append_slot += 1;
        slot_of(page_number, offset)
    }

    pub(crate) fn remove(&mut self, slot: StorageSlot) -> Option<T> {
        self.get(slot)?;
        let (page_number, offset) = page_and_offset(slot);
        let page = self.pages.get_mut(page_number)?;
        if page.first_free_offset().is_none() {
            self.pages_with_vacancy.insert(page_number);
        }
        self.len -= 1;
        let record = page.take(offset);
        if page.len() == 0
            && let Some(previous) =
                self.spare_page_number.replace(page_number).filter(|&previous| previous != page_number)
            && self.pages.get(previous).is_some_and(|page| page.len() == 0)
        {
            let empty_page = self.shared_empty_page.get_or_insert_with(|| Arc::new(Page::new()));
            self.pages.replace(previous, Arc::clone(empty_page));
        }
        record
    }

    /// Takes a snapshot that can be sent to another thread. Taking it copies only one pointer per 64 pages.
    pub(crate) fn snapshot(&self) -> SlabSnapshot<T> {
        SlabSnapshot { pages: self.pages.clone() }
    }

    fn find_or_add_vacant_page(&mut self) -> usize {
        if let Some(&number) = self.pages_with_vacancy.first() {
            return number;
        }
        self.pages.push(Page::new());
        self.pages_with_vacancy.insert(self.pages.len() - 1);
        self.pages.len() - 1
    }
}

fn slot_of(page: usize, offset: usize) -> StorageSlot {
    StorageSlot::try_from(page * RECORDS_PER_PAGE + offset).expect("fewer than 2^32 records fit in memory")
}

/// An immutable point-in-time view of a [`PagedSlab`].
pub(crate) struct SlabSnapshot<T> {
    pub(crate) pages: PageDirectory<T>,
}

impl<T> Default for SlabSnapshot<T> {
    fn default() -> SlabSnapshot<T> {
        SlabSnapshot { pages: PageDirectory::default() }
    }
}

impl<T> Clone for SlabSnapshot<T> {
    fn clone(&self) -> SlabSnapshot<T> {
        SlabSnapshot { pages: self.pages.clone() }
    }
}

impl<T> SlabSnapshot<T> {
    pub(crate) fn len(&self) -> u64 {
        self.pages.iter().map(|page| u64::from(page.len())).sum()
    }

    pub(crate) fn at(&self, slot: StorageSlot) -> &T {
        let (page, offset) = page_and_offset(slot);
        let record = self.pages.get(page).and_then(|page| page.get(offset));
        record.expect("a referenced slot is occupied")
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.pages.iter().flat_map(|page| page.iter())
    }

    pub(crate) fn enumerate(&self) -> impl Iterator<Item = (StorageSlot, &T)> {
        let pages = (0..).step_by(RECORDS_PER_PAGE).zip(self.pages.iter());
        pages.flat_map(|(first, page)| page.enumerate().map(move |(offset, record)| (first + offset, record)))
    }

    pub(crate) fn slots_where(self, is_match: impl Fn(&T) -> bool) -> Vec<StorageSlot> {
        self.enumerate().filter(|(_, record)| is_match(record)).map(|(slot, _)| slot).collect()
    }

    /// Iterates over the records in pages that are not shared with `old`, as (slot, old record, new record).
    pub(crate) fn diff<'a>(
        &'a self,
        old: &'a SlabSnapshot<T>,
    ) -> impl Iterator<Item = (StorageSlot, Option<&'a T>, Option<&'a T>)> {
        self.pages.diff(&old.pages).flat_map(|(number, old, new)| {
            (0..RECORDS_PER_PAGE).filter_map(move |offset| {
                let [old, new] = [old, new].map(|page| page?.get(offset));
                (old.is_some() || new.is_some()).then_some((slot_of(number, offset), old, new))
            })
        })
    }

    /// Returns a map from each occupied slot to its rank: the number of occupied slots before it.
    pub(crate) fn ranks(&self) -> SlotRanks {
        let starts = self.pages.iter().scan(0, |start, page| {
            let page_start = *start;
            *start += page.len();
            Some((page_start, page.occupied_mask()))
        });
        SlotRanks { first_rank_and_mask_by_page: starts.collect() }
    }
}

/// Maps each occupied slot of a [`SlabSnapshot`] to the number of occupied slots before it.
pub(crate) struct SlotRanks {
    /// For each page, the number of records in earlier pages and a bit mask of its occupied slots.
    first_rank_and_mask_by_page: Vec<(u32, u32)>,
}

impl SlotRanks {
    pub(crate) fn rank_of(&self, slot: StorageSlot) -> u32 {
        let (page, offset) = page_and_offset(slot);
        let (start, occupied) = self.first_rank_and_mask_by_page[page];
        start + (occupied & ((1 << offset) - 1)).count_ones()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reuses_free_slots_lowest_page_first() {
        let mut slab = PagedSlab::default();
        (0..200).for_each(|number| assert_eq!(slab.insert(number), number));
        for slot in [150, 70, 75] {
            assert_eq!(slab.remove(slot), Some(slot));
            assert_eq!(slab.remove(slot), None);
        }
        assert_eq!([(); 4].map(|()| slab.insert(0)), [70, 75, 150, 200]);
        assert_eq!(slab.len(), 201);
        assert_eq!(slab.get(100_000), None);
    }

    #[test]
    fn snapshot_ignores_later_changes() {
        let mut slab = PagedSlab::default();
        (0..130).for_each(|number| _ = slab.insert(number));
        let snapshot = slab.snapshot();
        *slab.at_mut(3) = 1_000;
        slab.remove(31);
        slab.insert(2_000);
        slab.insert(3_000);
        assert_eq!(snapshot.iter().copied().collect::<Vec<_>>(), (0..130).collect::<Vec<_>>());
        assert_eq!((snapshot.len(), *snapshot.at(3), *slab.at_mut(3)), (130, 3, 1_000));
    }

    #[test]
    fn diff_covers_only_modified_pages() {
        let mut slab = PagedSlab::default();
        for number in 0..100_000 {
            slab.insert(number);
        }
        let old = slab.snapshot();
        *slab.at_mut(70_000) = 7;
        slab.remove(99_999);
        slab.insert(100_000);
        slab.insert(100_001);
        let new = slab.snapshot();
        let changed = new.diff(&old).filter(|(_, old, new)| old != new).collect::<Vec<_>>();
        let expected = [
            (70_000, Some(&70_000), Some(&7)),
            (99_999, Some(&99_999), Some(&100_000)),
            (100_000, None, Some(&100_001)),
        ];
        assert_eq!(changed, expected);
        assert_eq!(new.diff(&old).count(), 2 * RECORDS_PER_PAGE + 1);
        assert_eq!(new.diff(&new).count(), 0);
        assert!(new.enumerate().all(|(slot, &number)| slot == number || slot == 70_000 || slot > 99_998));
    }

    #[test]
    fn ranks_number_occupied_slots_consecutively() {
        let mut slab = PagedSlab::default();
        (0..300).for_each(|number| _ = slab.insert(number));
        (0..300).filter(|slot| slot % 3 != 0).for_each(|slot| _ = slab.remove(slot));
        let ranks = slab.snapshot().ranks();
        (0..100).for_each(|rank| assert_eq!(ranks.rank_of(rank * 3), rank));
    }
}
