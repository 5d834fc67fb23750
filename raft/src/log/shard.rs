//! In-memory state of a shard's log. Appended entries are readable immediately, before they are written.
//!
//! The *extent* is the log's index range. Each entry in it has a *slot*, which says whether the entry is
//! still queued for writing or where it is stored.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::EntryPayload;
use primitives::ShardId;

use super::extent::Extent;
use super::record;
use super::segment::Segment;
use crate::blocking::lock;
use crate::types::{Entry, LogId, Vote};

/// Size of an entry's record without its payload.
const ENTRY_OVERHEAD_BYTES: usize = record::HEADER_BYTES + 24;

/// One shard's log state, shared by callers and the writer.
pub(super) struct Shard {
    pub(super) id: ShardId,
    state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
    /// Whether `committed` has changed since it was last queued for writing.
    pub(super) is_committed_dirty: bool,
    pub(super) extent: Extent,
    /// The latest membership entry appended since the node started, even if it has since been removed.
    pub(super) latest_membership: Option<LogId>,
    slots: VecDeque<Slot>,
    /// The most recent entries in `extent`.
    cache: VecDeque<Entry>,
    cached_bytes: usize,
    last_append_id: u64,
}

#[derive(Clone)]
enum Slot {
    /// Not yet durable. `append_id` is unique per append, so the write of a truncated entry is not mistaken
    /// for the write of its replacement at the same index.
    Queued {
        append_id: u64,
    },
    Stored(Location),
}

/// The position of an entry's record in a segment. Holding it keeps the segment readable.
#[derive(Clone)]
pub(super) struct Location {
    pub(super) segment: Arc<Segment>,
    pub(super) offset: u32,
    pub(super) bytes: u32,
}

/// A cached entry, or the index and location of an entry that must be read from a segment.
pub(super) enum EntrySource {
    Cached(Entry),
    Stored(u64, Location),
}

impl Shard {
    pub(super) fn new(id: ShardId, state: State) -> Arc<Shard> {
        Arc::new(Shard { id, state: Mutex::new(state) })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl State {
    /// Creates the state of a recovered shard. Requires one location for each entry in `extent`.
    pub(super) fn recovered(
        vote: Option<Vote>,
        committed: Option<LogId>,
        extent: Extent,
        locations: impl IntoIterator<Item = Location>,
    ) -> State {
        let slots: VecDeque<Slot> = locations.into_iter().map(Slot::Stored).collect();
        debug_assert_eq!(slots.len() as u64, extent.next - extent.first, "every entry must have a slot");
        State { vote, committed, extent, slots, ..State::default() }
    }

    /// Appends an entry and returns the append id to pass to [`State::mark_stored`].
    ///
    /// # Errors
    /// Fails if the entry is out of sequence.
    pub(super) fn append(&mut self, entry: Entry) -> Result<u64, String> {
        self.extent.append(entry.log_id)?;
        if matches!(entry.payload, EntryPayload::Membership(_)) {
            self.latest_membership = Some(entry.log_id);
        }
        self.last_append_id += 1;
        self.slots.push_back(Slot::Queued { append_id: self.last_append_id });
        self.cached_bytes += entry_bytes(&entry);
        self.cache.push_back(entry);
        Ok(self.last_append_id)
    }

    pub(super) fn truncate_after(&mut self, last: Option<LogId>) {
        self.extent.truncate_after(last);
        self.trim_to_extent();
    }

    pub(super) fn purge(&mut self, last: LogId) {
        let old_first = self.extent.first;
        self.extent.purge(last);
        let purged_count =
            usize::try_from(self.extent.first - old_first).unwrap_or(usize::MAX).min(self.slots.len());
        self.slots.drain(..purged_count);
        self.trim_to_extent();
    }

    /// Removes everything but the vote. Append ids stay unique, because earlier appends may still be queued.
    pub(super) fn reset(&mut self) {
        *self = State { vote: self.vote, last_append_id: self.last_append_id, ..State::default() };
    }

    /// Drops trailing slots and any cached entries that are outside the extent.
    fn trim_to_extent(&mut self) {
        let len = usize::try_from(self.extent.next - self.extent.first).expect("entry count fits in usize");
        self.slots.truncate(len);
        while self.cache.back().is_some_and(|entry| entry.log_id.index >= self.extent.next) {
            self.cached_bytes -= self.cache.pop_back().as_ref().map_or(0, entry_bytes);
        }
        while self.cache.front().is_some_and(|entry| entry.log_id.index < self.extent.first) {
            self.evict_first();
        }
    }

    fn evict_first(&mut self) {
        self.cached_bytes -= self.cache.pop_front().as_ref().map_or(0, entry_bytes);
    }

    /// Records that the entry at `index` with `append_id` is durable at `location`. Does nothing if the entry
    /// has been removed or replaced.
    pub(super) fn mark_stored(&mut self, index: u64, append_id: u64, location: Location) {
        if let Some(slot) = self.slot_mut(index)
            && matches!(slot, Slot::Queued { append_id: queued_id } if *queued_id == append_id)
        {
            *slot = Slot::Stored(location);
        }
    }

    /// Records that the entry at `index` was copied to `location`. Does nothing if the entry has been removed
    /// or replaced. A replacement is written after the copy, so its slot is still `Queued`.
    pub(super) fn mark_relocated(&mut self, index: u64, location: Location) {
        if let Some(slot @ Slot::Stored(_)) = self.slot_mut(index) {
            *slot = Slot::Stored(location);
        }
    }

    fn slot_mut(&mut self, index: u64) -> Option<&mut Slot> {
        let pos = index.checked_sub(self.extent.first)?;
        self.slots.get_mut(usize::try_from(pos).ok()?)
    }

    fn slot(&self, index: u64) -> Option<&Slot> {
        let pos = index.checked_sub(self.extent.first)?;
        self.slots.get(usize::try_from(pos).ok()?)
    }

    /// Returns the entry at `index` if it is cached, or else its location.
    pub(super) fn find(&self, index: u64) -> Option<EntrySource> {
        let slot = self.slot(index)?;
        let first_cached = self.extent.next - self.cache.len() as u64;
        match (index.checked_sub(first_cached), slot) {
            (Some(pos), _) => {
                let pos = usize::try_from(pos).ok()?;
                self.cache.get(pos).cloned().map(EntrySource::Cached)
            }
            (None, Slot::Stored(location)) => Some(EntrySource::Stored(index, location.clone())),
            (None, Slot::Queued { .. }) => unreachable!("entries are evicted only after they are stored"),
        }
    }

    /// Looks up the entry at `index` if it is stored in the given segment. Returns `None` if it was removed
    /// or replaced by an entry that is still queued.
    pub(super) fn find_in_segment(&self, index: u64, segment_number: u64) -> Option<EntrySource> {
        match self.slot(index)? {
            Slot::Stored(location) if location.segment.number == segment_number => self.find(index),
            _ => None,
        }
    }

    pub(super) fn cached_bytes(&self) -> usize {
        self.cached_bytes
    }

    /// Evicts the oldest cached entries until `bytes` are freed or an entry that is not yet stored is
    /// reached. Returns the number of bytes freed.
    pub(super) fn evict(&mut self, bytes: usize) -> usize {
        let initial_bytes = self.cached_bytes;
        while initial_bytes - self.cached_bytes < bytes {
            let Some(first) = self.cache.front().map(|entry| entry.log_id.index) else { break };
            if !matches!(self.slot(first), Some(Slot::Stored(_))) {
                break;
            }
            self.evict_first();
        }
        initial_bytes - self.cached_bytes
    }
}

/// Returns the approximate size of an entry, both in the log and in memory.
pub(super) fn entry_bytes(entry: &Entry) -> usize {
    ENTRY_OVERHEAD_BYTES
        + match &entry.payload {
            EntryPayload::Blank => 0,
            EntryPayload::Normal(payload) => payload.bytes.len(),
            EntryPayload::Membership(membership) => {
                membership.nodes().map(|(_, node)| 32 + node.addr.len()).sum::<usize>()
            }
        }
}
