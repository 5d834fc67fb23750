//! Doubly linked lists of slots (record indexes), in one shared array. A slot is in at most one list.

use super::chunked_vec::ChunkedVec;
use super::{NO_SLOT, StorageSlot};

/// A slot's neighbours. Lists are circular.
#[derive(Clone, Copy)]
struct Link {
    previous: StorageSlot,
    next: StorageSlot,
}

impl Default for Link {
    fn default() -> Link {
        Link { previous: NO_SLOT, next: NO_SLOT }
    }
}

/// A set of lists with O(1) updates. For each list, the caller stores the first slot ([`NO_SLOT`] if the list
/// is empty) and passes it as `first`.
#[derive(Default)]
pub(crate) struct SlotLists {
    links: ChunkedVec<Link>,
}

impl SlotLists {
    #[inline]
    pub(crate) fn push(&mut self, first: &mut StorageSlot, slot: StorageSlot) {
        debug_assert!(!self.contains(slot), "a slot is in at most one list");

        if *first == NO_SLOT {
            *self.links.get_or_allocate_mut(slot) = Link { previous: slot, next: slot };
            *first = slot;
            return;
        }
        let last = std::mem::replace(&mut self.links.get_or_allocate_mut(*first).previous, slot);
        *self.links.get_or_allocate_mut(slot) = Link { previous: last, next: *first };
        self.links.get_or_allocate_mut(last).next = slot;
    }

    /// Removes `slot` from the list. Does nothing if the slot is in no list.
    pub(crate) fn remove(&mut self, first: &mut StorageSlot, slot: StorageSlot) {
        let Link { previous, next } = self.link(slot);
        if next == NO_SLOT {
            return;
        }
        *self.links.get_or_allocate_mut(slot) = Link::default();
        if next == slot {
            *first = NO_SLOT;
            return;
        }
        self.links.get_or_allocate_mut(previous).next = next;
        self.links.get_or_allocate_mut(next).previous = previous;
        if *first == slot {
            *first = next;
        }
    }

    /// Loads the slot's link into the CPU cache.
    pub(crate) fn prefetch(&self, slot: StorageSlot) {
        std::hint::black_box(self.link(slot).next);
    }

    /// Returns whether `slot` is in any list.
    pub(crate) fn contains(&self, slot: StorageSlot) -> bool {
        self.link(slot).next != NO_SLOT
    }

    pub(crate) fn iter(&self, first: StorageSlot) -> impl Iterator<Item = StorageSlot> {
        std::iter::successors((first != NO_SLOT).then_some(first), move |&slot| {
            let next = self.link(slot).next;
            (next != first && next != NO_SLOT).then_some(next)
        })
    }

    pub(crate) fn iter_back(&self, first: StorageSlot) -> impl Iterator<Item = StorageSlot> {
        let last = if first == NO_SLOT { None } else { Some(self.link(first).previous) };
        std::iter::successors(last, move |&slot| (slot != first).then(|| self.link(slot).previous))
    }

    /// Frees each chunk of `links` whose slots are all outside any list.
    pub(crate) fn release_unused_memory(&mut self) {
        self.links.release_unused(|link| link.next == NO_SLOT);
    }

    fn link(&self, slot: StorageSlot) -> Link {
        self.links.get(slot).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_keeps_insertion_order_after_removals_at_any_position() {
        let (mut lists, mut first) = (SlotLists::default(), NO_SLOT);
        [3, 1, 2_000, 7].into_iter().for_each(|slot| lists.push(&mut first, slot));
        assert_eq!(lists.iter(first).collect::<Vec<_>>(), [3, 1, 2_000, 7]);
        lists.remove(&mut first, 2_000);
        lists.remove(&mut first, 3);
        assert_eq!(lists.iter(first).collect::<Vec<_>>(), [1, 7]);
        assert_eq!(lists.iter_back(first).collect::<Vec<_>>(), [7, 1]);
        assert!(!lists.contains(3) && lists.contains(7));
        lists.remove(&mut first, 7);
        lists.remove(&mut first, 1);
        assert_eq!((first, lists.iter(first).count(), lists.iter_back(first).count()), (NO_SLOT, 0, 0));
    }

    #[test]
    fn removing_unlisted_slot_is_noop() {
        let (mut lists, mut first) = (SlotLists::default(), NO_SLOT);
        lists.push(&mut first, 1);
        lists.remove(&mut first, 5);
        assert_eq!(lists.iter(first).collect::<Vec<_>>(), [1]);
    }
}
