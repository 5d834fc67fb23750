//! In-memory state of a shard's log. Appended entries are readable immediately, before they are written.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use engine::ShardId;
use openraft::EntryPayload;

use super::extent::Extent;
use super::lock::lock;
use super::record;
use super::segment::Segment;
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
    pub(super) committed_moved: bool,
    pub(super) extent: Extent,
    /// The latest membership entry appended since the node started, even if it has since been removed.
    pub(super) newest_members: Option<LogId>,
    /// One slot for each entry in `extent`.
    places: VecDeque<Place>,
    /// The most recent entries in `extent`.
    recent: VecDeque<Entry>,
    recent_bytes: usize,
    tickets: u64,
}

/// The storage state of an entry.
#[derive(Clone)]
enum Place {
    /// Not yet durable. The append id distinguishes it from a truncated entry with the same index.
    Queued {
        ticket: u64,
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
pub(super) enum Found {
    Recent(Entry),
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
        places: impl IntoIterator<Item = Location>,
    ) -> State {
        let places: VecDeque<Place> = places.into_iter().map(Place::Stored).collect();
        debug_assert_eq!(places.len() as u64, extent.next - extent.first, "every entry must have a slot");
        State { vote, committed, extent, places, ..State::default() }
    }

    /// Appends an entry and returns the append id to pass to [`State::mark_stored`].
    ///
    /// # Errors
    /// Fails if the entry is out of sequence.
    pub(super) fn append(&mut self, entry: Entry) -> Result<u64, String> {
        self.extent.append(entry.log_id)?;
        if matches!(entry.payload, EntryPayload::Membership(_)) {
            self.newest_members = Some(entry.log_id);
        }
        self.tickets += 1;
        self.places.push_back(Place::Queued { ticket: self.tickets });
        self.recent_bytes += entry_bytes(&entry);
        self.recent.push_back(entry);
        Ok(self.tickets)
    }

    pub(super) fn truncate_after(&mut self, last: Option<LogId>) {
        self.extent.truncate_after(last);
        self.forget_outside();
    }

    pub(super) fn purge(&mut self, last: LogId) {
        let first = self.extent.first;
        self.extent.purge(last);
        let purged = usize::try_from(self.extent.first - first).unwrap_or(usize::MAX).min(self.places.len());
        self.places.drain(..purged);
        self.forget_outside();
    }

    /// Drops trailing slots and any cached entries that are outside the extent.
    fn forget_outside(&mut self) {
        let len = usize::try_from(self.extent.next - self.extent.first).expect("entry count fits in usize");
        self.places.truncate(len);
        while self.recent.back().is_some_and(|entry| entry.log_id.index >= self.extent.next) {
            self.recent_bytes -= self.recent.pop_back().as_ref().map_or(0, entry_bytes);
        }
        while self.recent.front().is_some_and(|entry| entry.log_id.index < self.extent.first) {
            self.evict_first();
        }
    }

    fn evict_first(&mut self) {
        self.recent_bytes -= self.recent.pop_front().as_ref().map_or(0, entry_bytes);
    }

    /// Records that the entry at `index` with `append_id` is durable at `location`. Does nothing if the entry
    /// has been removed or replaced.
    pub(super) fn stored(&mut self, index: u64, ticket: u64, location: Location) {
        if let Some(place @ Place::Queued { .. }) = self.place_mut(index)
            && matches!(place, Place::Queued { ticket: queued } if *queued == ticket)
        {
            *place = Place::Stored(location);
        }
    }

    /// Records that the entry at `index` was copied to `location`. Does nothing if the entry has been
    /// removed: any replacement is written after the copy, so it is still queued.
    pub(super) fn moved(&mut self, index: u64, location: Location) {
        if let Some(place @ Place::Stored(_)) = self.place_mut(index) {
            *place = Place::Stored(location);
        }
    }

    fn place_mut(&mut self, index: u64) -> Option<&mut Place> {
        let at = index.checked_sub(self.extent.first)?;
        self.places.get_mut(usize::try_from(at).ok()?)
    }

    fn place(&self, index: u64) -> Option<&Place> {
        let at = index.checked_sub(self.extent.first)?;
        self.places.get(usize::try_from(at).ok()?)
    }

    /// Returns the entry at `index` if it is cached, or else its location.
    pub(super) fn find(&self, index: u64) -> Option<Found> {
        let place = self.place(index)?;
        let recent_from = self.extent.next - self.recent.len() as u64;
        match (index.checked_sub(recent_from), place) {
            (Some(at), _) => {
                let at = usize::try_from(at).ok()?;
                self.recent.get(at).cloned().map(Found::Recent)
            }
            (None, Place::Stored(location)) => Some(Found::Stored(index, location.clone())),
            (None, Place::Queued { .. }) => unreachable!("entries are evicted only after they are stored"),
        }
    }

    /// Looks up the entry at `index` if it is stored in segment `number`. Returns `None` if it was removed or
    /// replaced by an entry that is still queued.
    pub(super) fn find_in_segment(&self, index: u64, number: u64) -> Option<Found> {
        match self.place(index)? {
            Place::Stored(location) if location.segment.number == number => self.find(index),
            _ => None,
        }
    }

    pub(super) fn recent_bytes(&self) -> usize {
        self.recent_bytes
    }

    /// Evicts the oldest cached entries until `bytes` are freed or an entry that is not yet stored is
    /// reached. Returns the number of bytes freed.
    pub(super) fn evict(&mut self, bytes: usize) -> usize {
        let before = self.recent_bytes;
        while before - self.recent_bytes < bytes {
            let Some(first) = self.recent.front().map(|entry| entry.log_id.index) else { break };
            if !matches!(self.place(first), Some(Place::Stored(_))) {
                break;
            }
            self.evict_first();
        }
        before - self.recent_bytes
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
