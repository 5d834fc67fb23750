//! An array indexed by [`StorageSlot`]. It grows one chunk at a time, so existing entries are never copied.

use super::StorageSlot;

const CHUNK_LEN: usize = 1_024;

/// One `T` per slot. Unwritten entries hold the default value.
pub(crate) struct ChunkedVec<T> {
    /// A chunk is empty until it is written, and after it is released.
    chunks: Vec<Box<[T]>>,
}

impl<T> Default for ChunkedVec<T> {
    fn default() -> ChunkedVec<T> {
        ChunkedVec { chunks: Vec::new() }
    }
}

impl<T: Default> ChunkedVec<T> {
    pub(crate) fn get(&self, slot: StorageSlot) -> Option<&T> {
        self.chunks.get(slot as usize / CHUNK_LEN)?.get(slot as usize % CHUNK_LEN)
    }

    /// Returns the entry for `slot` in O(1), after allocating its chunk if that is missing.
    pub(crate) fn get_or_allocate_mut(&mut self, slot: StorageSlot) -> &mut T {
        let chunk_index = slot as usize / CHUNK_LEN;
        if self.chunks.get(chunk_index).is_none_or(|chunk| chunk.is_empty()) {
            self.allocate_chunk(chunk_index);
        }
        &mut self.chunks[chunk_index][slot as usize % CHUNK_LEN]
    }

    /// Frees the chunks in which every entry is unused. Cost: O(chunks), plus the unused entries scanned.
    pub(crate) fn release_unused(&mut self, is_unused: impl Fn(&T) -> bool) {
        let unused = self.chunks.iter_mut().filter(|chunk| chunk.iter().all(&is_unused));
        for chunk in unused {
            *chunk = Box::default();
        }
    }

    /// Allocates a chunk. It is `#[cold]` so that the inlined lookups stay a few instructions long.
    #[cold]
    fn allocate_chunk(&mut self, chunk_index: usize) {
        self.chunks.resize_with(self.chunks.len().max(chunk_index + 1), Box::default);
        self.chunks[chunk_index] = (0..CHUNK_LEN).map(|_| T::default()).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unwritten_entries_are_default() {
        let mut entries = ChunkedVec::<u32>::default();
        assert_eq!(entries.get(5_000), None);
        *entries.get_or_allocate_mut(5_000) = 7;
        assert_eq!(entries.get(5_000), Some(&7));
        assert_eq!(entries.get(5_001), Some(&0));
    }

    #[test]
    fn releases_only_unused_chunks() {
        let mut entries = ChunkedVec::<u32>::default();
        [(1, 0), (2_047, 7), (3_000, 0)]
            .into_iter()
            .for_each(|(slot, value)| *entries.get_or_allocate_mut(slot) = value);
        entries.release_unused(|&value| value == 0);
        assert_eq!([1, 2_047, 3_000].map(|slot| entries.get(slot)), [None, Some(&7), None]);
        *entries.get_or_allocate_mut(1) = 8;
        assert_eq!([1, 2_047].map(|slot| entries.get(slot)), [Some(&8), Some(&7)]);
    }
}
