//! In-memory state of a shard's log. Appended entries are readable immediately, before they are written.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::EntryPayload;
use primitives::ShardId;

use super::entry_range::{EntryRange, OutOfSequence};
use super::record;
use super::segment::Segment;
use crate::blocking::lock;
use crate::types::{Entry, LogId, Vote};

/// Size of an entry's record without its payload.
const ENTRY_OVERHEAD_BYTES: usize = record::HEADER_BYTES + 24;

/// One shard's log state, shared between the log's callers and the writer that persists the entries.
pub(super) struct SharedShardLogState {
    pub(super) id: ShardId,
    state: Mutex<ShardLogState>,
}

#[derive(Default)]
pub(super) struct ShardLogState {
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
    /// Whether `committed` has changed since it was last queued for writing.
    pub(super) is_committed_dirty: bool,
    pub(super) entry_range: EntryRange,
    /// The latest membership entry appended since the node started, even if it has since been removed.
    pub(super) latest_membership: Option<LogId>,
    /// The first index of the last read for a follower that failed, until entries are removed.
    pub(super) unreadable_from: Option<u64>,
    /// One slot for each entry in `entry_range`.
    slots: VecDeque<EntrySlot>,
    /// The most recent entries in `entry_range`.
    cache: VecDeque<Entry>,
    cached_bytes: usize,
    last_append_id: u64,
}

/// Says whether an entry is still queued for writing, or else where it is stored.
#[derive(Clone)]
enum EntrySlot {
    /// Not yet durable. `append_id` is unique per append, so the write of a truncated entry is not mistaken
    /// for the write of its replacement at the same index.
    Queued {
        append_id: u64,
    },
    Stored(EntryLocation),
}

/// The position of an entry's record in a log segment file. The segment stays readable while this exists.
#[derive(Clone)]
pub(super) struct EntryLocation {
    pub(super) segment: Arc<Segment>,
    pub(super) offset: u32,
    pub(super) record_bytes: u32,
}

/// A cached entry, or the index and location of an entry that must be read from a segment.
pub(super) enum EntrySource {
    Cached(Entry),
    Stored(u64, EntryLocation),
}

impl SharedShardLogState {
    pub(super) fn new(id: ShardId, state: ShardLogState) -> Arc<SharedShardLogState> {
        Arc::new(SharedShardLogState { id, state: Mutex::new(state) })
    }

    pub(super) fn lock_state(&self) -> MutexGuard<'_, ShardLogState> {
        lock(&self.state)
    }
}

impl ShardLogState {
    /// Creates the state of a recovered shard. Requires one location for each entry in `entry_range`.
    pub(super) fn from_recovery(
        vote: Option<Vote>,
        committed: Option<LogId>,
        entry_range: EntryRange,
        locations: impl IntoIterator<Item = EntryLocation>,
    ) -> ShardLogState {
        let slots: VecDeque<EntrySlot> = locations.into_iter().map(EntrySlot::Stored).collect();
        debug_assert_eq!(
            slots.len() as u64,
            entry_range.next_index - entry_range.first_index,
            "every entry must have a slot"
        );
        ShardLogState { vote, committed, entry_range, slots, ..ShardLogState::default() }
    }

    /// Appends an entry and returns the append id to pass to [`ShardLogState::mark_stored`].
    ///
    /// # Errors
    /// Fails if the entry is out of sequence.
    pub(super) fn append(&mut self, entry: Entry) -> Result<u64, OutOfSequence> {
        self.entry_range.append(entry.log_id)?;
        if matches!(entry.payload, EntryPayload::Membership(_)) {
            self.latest_membership = Some(entry.log_id);
        }

        self.last_append_id += 1;
        self.slots.push_back(EntrySlot::Queued { append_id: self.last_append_id });
        self.cached_bytes += entry_bytes(&entry);
        self.cache.push_back(entry);

        self.debug_assert_consistent();
        Ok(self.last_append_id)
    }

    pub(super) fn truncate_after(&mut self, last: Option<LogId>) {
        self.entry_range.truncate_after(last);
        self.trim_to_entry_range();
    }

    pub(super) fn purge(&mut self, last: LogId) {
        let old_first_index = self.entry_range.first_index;
        self.entry_range.purge(last);

        // A purge can reach beyond the last entry, when a snapshot replaces the whole log.
        let purged_count = usize::try_from(self.entry_range.first_index - old_first_index)
            .unwrap_or(usize::MAX)
            .min(self.slots.len());
        self.slots.drain(..purged_count);
        self.trim_to_entry_range();
    }

    /// Removes everything but the vote. Also keeps the append id counter, so that a new append cannot reuse
    /// the id of one that is still queued.
    pub(super) fn reset(&mut self) {
        *self = ShardLogState {
            vote: self.vote,
            last_append_id: self.last_append_id,
            ..ShardLogState::default()
        };
    }

    /// Drops trailing slots and any cached entries that are outside `entry_range`.
    fn trim_to_entry_range(&mut self) {
        self.unreadable_from = None;
        let len = usize::try_from(self.entry_range.next_index - self.entry_range.first_index)
            .expect("entry count fits in usize");
        self.slots.truncate(len);

        while self.cache.back().is_some_and(|entry| entry.log_id.index >= self.entry_range.next_index) {
            self.cached_bytes -= self.cache.pop_back().as_ref().map_or(0, entry_bytes);
        }
        while self.cache.front().is_some_and(|entry| entry.log_id.index < self.entry_range.first_index) {
            self.evict_oldest_entry();
        }

        self.debug_assert_consistent();
    }

    /// Checks what [`ShardLogState::find_entry`] relies on when it computes positions from an index.
    fn debug_assert_consistent(&self) {
        debug_assert_eq!(
            self.slots.len() as u64,
            self.entry_range.next_index - self.entry_range.first_index,
            "every entry has one slot"
        );
        debug_assert!(self.cache.len() <= self.slots.len(), "only entries of the log are cached");
        debug_assert!(
            self.cache.front().is_none_or(
                |oldest| oldest.log_id.index + self.cache.len() as u64 == self.entry_range.next_index
            ),
            "the cache holds the newest entries, without a gap"
        );
        debug_assert_eq!(
            self.cache.is_empty(),
            self.cached_bytes == 0,
            "only cached entries count as cached bytes"
        );
    }

    fn evict_oldest_entry(&mut self) {
        self.cached_bytes -= self.cache.pop_front().as_ref().map_or(0, entry_bytes);
    }

    /// Records that the entry at `index` with `append_id` is durable at `location`. Does nothing if the entry
    /// has been removed or replaced.
    pub(super) fn mark_stored(&mut self, index: u64, append_id: u64, location: EntryLocation) {
        if let Some(slot) = self.slot_mut(index)
            && matches!(slot, EntrySlot::Queued { append_id: queued_id } if *queued_id == append_id)
        {
            *slot = EntrySlot::Stored(location);
        }
    }

    /// Records that the entry at `index` was copied to `location`. Does nothing if the entry has been removed
    /// or replaced since. A replacement is always written after the copy, so its slot is still `Queued` here.
    pub(super) fn mark_relocated(&mut self, index: u64, location: EntryLocation) {
        if let Some(slot @ EntrySlot::Stored(_)) = self.slot_mut(index) {
            *slot = EntrySlot::Stored(location);
        }
    }

    fn slot_mut(&mut self, index: u64) -> Option<&mut EntrySlot> {
        let pos = index.checked_sub(self.entry_range.first_index)?;
        self.slots.get_mut(usize::try_from(pos).ok()?)
    }

    fn slot(&self, index: u64) -> Option<&EntrySlot> {
        let pos = index.checked_sub(self.entry_range.first_index)?;
        self.slots.get(usize::try_from(pos).ok()?)
    }

    /// Returns the entry at `index` if it is cached, or else its location.
    pub(super) fn find_entry(&self, index: u64) -> Option<EntrySource> {
        let slot = self.slot(index)?;
        let first_cached_index = self.entry_range.next_index - self.cache.len() as u64;
        match (index.checked_sub(first_cached_index), slot) {
            (Some(pos), _) => {
                let pos = usize::try_from(pos).ok()?;
                self.cache.get(pos).cloned().map(EntrySource::Cached)
            }
            (None, EntrySlot::Stored(location)) => Some(EntrySource::Stored(index, location.clone())),
            (None, EntrySlot::Queued { .. }) => {
                unreachable!("entries are evicted only after they are stored")
            }
        }
    }

    /// Looks up the entry at `index` if it is stored in the given segment. Returns `None` if it was removed
    /// or replaced by an entry that is still queued.
    pub(super) fn find_in_segment(&self, index: u64, segment_number: u64) -> Option<EntrySource> {
        match self.slot(index)? {
            EntrySlot::Stored(location) if location.segment.number == segment_number => {
                self.find_entry(index)
            }
            _ => None,
        }
    }

    pub(super) fn cached_bytes(&self) -> usize {
        self.cached_bytes
    }

    /// Evicts the oldest cached entries until `bytes_to_free` are freed or an entry that is not yet stored is
    /// reached. Returns the number of bytes freed.
    pub(super) fn evict(&mut self, bytes_to_free: usize) -> usize {
        let initial_bytes = self.cached_bytes;
        while initial_bytes - self.cached_bytes < bytes_to_free {
            let Some(oldest_cached_index) = self.cache.front().map(|entry| entry.log_id.index) else { break };

            // A queued entry has no location yet, so a reader can get it only from the cache. Later entries
            // cannot go in its place, because the cache must have no gap.
            if !matches!(self.slot(oldest_cached_index), Some(EntrySlot::Stored(_))) {
                break;
            }
            self.evict_oldest_entry();
        }

        self.debug_assert_consistent();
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
