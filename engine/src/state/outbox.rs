//! The replicated state of a shard's event consumers.
//!
//! Under state machine version 1, the outbox also holds the unacknowledged events, encoded in append-only
//! pages. A page is dropped as a whole, when all consumers have acknowledged it or the outbox is full. Later
//! versions keep events only in the journal: a set of files on each replica, outside the replicated state.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bincode::{Decode, Encode};

use super::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::codec;
use crate::types::limits::OUTBOX_BYTES_MAX;
use crate::types::{ConsumerName, Event};

/// The capacity of a page. All replicas must agree on page boundaries, so changing this constant or
/// [`PAGE_HEADROOM_BYTES`] needs a new [state machine version](crate::MAX_STATE_MACHINE_VERSION).
const PAGE_BYTES: usize = 32 << 10;
/// A page is full once fewer than this many bytes are free. An event that is longer than the free space
/// doubles the page's allocation, but such events are rare.
const PAGE_HEADROOM_BYTES: usize = 1 << 10;

/// A run of consecutive encoded events.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct OutboxPage {
    first_sequence: u64,
    /// The end offset of each event in `encoded_events`.
    end_offsets: Vec<u32>,
    encoded_events: Vec<u8>,
}

impl OutboxPage {
    fn new(first_sequence: u64) -> OutboxPage {
        OutboxPage {
            first_sequence,
            end_offsets: Vec::with_capacity(PAGE_BYTES / 128),
            encoded_events: Vec::with_capacity(PAGE_BYTES),
        }
    }

    /// Returns the sequence number after the last event.
    fn end_sequence(&self) -> u64 {
        self.first_sequence.saturating_add(self.end_offsets.len() as u64)
    }

    /// Iterates over the events as (sequence number, bytes). Out-of-range offsets yield empty slices.
    fn events(&self) -> impl Iterator<Item = (u64, &[u8])> {
        let starts = std::iter::once(0).chain(self.end_offsets.iter().copied());
        let spans = starts
            .zip(&self.end_offsets)
            .map(|(start, &end)| self.encoded_events.get(start as usize..end as usize));
        (self.first_sequence..).zip(spans.map(Option::unwrap_or_default))
    }

    /// Returns the events' contribution to the state hash.
    pub(crate) fn digest(&self) -> u64 {
        let digests = self.events().map(|(sequence, bytes)| digest_of_event(sequence, bytes));
        digests.fold(0, u64::wrapping_add)
    }

    /// Decodes the events. Returns `None` unless they are consecutive, as [`Outbox::append`] writes them.
    pub(crate) fn decode(&self) -> Option<Vec<Event>> {
        let fits = self.first_sequence.checked_add(self.end_offsets.len() as u64).is_some();
        let is_complete =
            fits && self.end_offsets.last().is_some_and(|&last| last as usize == self.encoded_events.len());
        let decode =
            |(sequence, bytes)| codec::decode(bytes).ok().filter(|event: &Event| event.sequence == sequence);
        (is_complete && self.end_offsets.is_sorted()).then(|| self.events().map(decode).collect())?
    }
}

/// A page with its contribution to the state hash.
#[derive(Clone, Debug)]
struct HashedPage {
    page: Arc<OutboxPage>,
    digest: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox {
    pages: VecDeque<HashedPage>,
    total_bytes: usize,
    /// Each consumer's cursor: the sequence number of the last event that it acknowledged.
    consumer_cursors: BTreeMap<ConsumerName, u64>,
    journal_state: JournalState,
}

/// The consumer state that state machine version 2 adds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct JournalState {
    /// The journal received every event after this sequence number. Events are journaled only while the shard
    /// has a consumer, so this value is reset when the shard gains its first consumer.
    pub(crate) start_sequence: u64,
    /// The number of replays for each consumer. A replay resets the consumer's cursor to deliver events
    /// again.
    pub(crate) replay_counts: BTreeMap<ConsumerName, u32>,
}

impl JournalState {
    /// Returns the contribution to the state hash. It is 0 for the default value, so that states from earlier
    /// releases keep their hash.
    pub(crate) fn digest(&self) -> u64 {
        if *self == JournalState::default() {
            0
        } else {
            DigestMixer::new(DigestKind::Journal).mix_encoded(self).finish()
        }
    }
}

impl Outbox {
    pub(crate) fn has_consumers(&self) -> bool {
        !self.consumer_cursors.is_empty()
    }

    pub(crate) fn consumer_cursors(&self) -> &BTreeMap<ConsumerName, u64> {
        &self.consumer_cursors
    }

    pub(crate) fn journal_state(&self) -> &JournalState {
        &self.journal_state
    }

    pub(crate) fn change_journal_state(
        &mut self,
        state_hash: &mut DigestSum,
        change: impl FnOnce(&mut JournalState),
    ) {
        let old_digest = self.journal_state.digest();
        change(&mut self.journal_state);
        state_hash.replace(old_digest, self.journal_state.digest());
    }

    /// Drops the pages left from state machine version 1. Each replica has already passed their events to its
    /// journal, so no event is lost.
    pub(crate) fn drop_pages(&mut self, state_hash: &mut DigestSum) {
        while !self.pages.is_empty() {
            self.drop_oldest_page(state_hash);
        }
    }

    pub(crate) fn pages(&self) -> impl Iterator<Item = &Arc<OutboxPage>> {
        self.pages.iter().map(|entry| &entry.page)
    }

    /// Adds a consumer or moves its cursor, and updates `state_hash`.
    pub(crate) fn set_cursor(&mut self, consumer: &ConsumerName, sequence: u64, state_hash: &mut DigestSum) {
        let before = self.consumer_cursors.insert(consumer.clone(), sequence);
        let old_digest = before.map_or(0, |before| digest_of_consumer(consumer, before));
        state_hash.replace(old_digest, digest_of_consumer(consumer, sequence));
        self.drop_acknowledged(state_hash);
    }

    /// Removes a consumer, if it exists, and updates `state_hash`.
    pub(crate) fn remove_consumer(&mut self, consumer: &ConsumerName, state_hash: &mut DigestSum) {
        let Some(sequence) = self.consumer_cursors.remove(consumer) else { return };
        state_hash.subtract(digest_of_consumer(consumer, sequence));
        self.change_journal_state(state_hash, |journal| {
            journal.replay_counts.retain(|name, _| name != consumer)
        });
        self.drop_acknowledged(state_hash);
    }

    pub(crate) fn append(&mut self, event: &Event, state_hash: &mut DigestSum) {
        let is_full = |entry: &HashedPage| entry.page.encoded_events.len() > PAGE_BYTES - PAGE_HEADROOM_BYTES;
        if self.pages.back().is_none_or(is_full) {
            self.pages.push_back(HashedPage { page: Arc::new(OutboxPage::new(event.sequence)), digest: 0 });
        }
        let Some(HashedPage { page, digest }) = self.pages.back_mut() else { return };
        let page = Arc::make_mut(page);
        let start = page.encoded_events.len();
        page.encoded_events.push(codec::FORMAT_VERSION);
        codec::encode_into(event, &mut page.encoded_events);
        page.end_offsets.push(u32::try_from(page.encoded_events.len()).unwrap_or(u32::MAX));
        self.total_bytes += page.encoded_events.len() - start;
        let event_digest = digest_of_event(event.sequence, &page.encoded_events[start..]);
        *digest = digest.wrapping_add(event_digest);
        state_hash.add(event_digest);
        while self.total_bytes > OUTBOX_BYTES_MAX && self.pages.len() > 1 {
            self.drop_oldest_page(state_hash);
        }
    }

    /// Appends a page from a snapshot. Returns the digest to add to the state hash.
    pub(crate) fn restore_page(&mut self, page: OutboxPage) -> u64 {
        self.total_bytes += page.encoded_events.len();
        let digest = page.digest();
        self.pages.push_back(HashedPage { page: Arc::new(page), digest });
        digest
    }

    pub(crate) fn can_append_page(&self, page: &OutboxPage) -> bool {
        self.pages.back().is_none_or(|last| last.page.end_sequence() == page.first_sequence)
    }

    pub(crate) fn oldest_sequence(&self) -> Option<u64> {
        self.pages.front().map(|entry| entry.page.first_sequence)
    }

    pub(crate) fn newest_sequence(&self) -> Option<u64> {
        self.pages.back().map(|entry| entry.page.end_sequence().saturating_sub(1))
    }

    fn drop_acknowledged(&mut self, state_hash: &mut DigestSum) {
        let min_cursor = self.consumer_cursors.values().min().copied().unwrap_or(u64::MAX);
        while self
            .pages
            .front()
            .is_some_and(|entry| entry.page.end_sequence() <= min_cursor.saturating_add(1))
        {
            self.drop_oldest_page(state_hash);
        }
    }

    fn drop_oldest_page(&mut self, state_hash: &mut DigestSum) {
        let Some(HashedPage { page, digest }) = self.pages.pop_front() else { return };
        self.total_bytes -= page.encoded_events.len();
        state_hash.subtract(digest);
    }
}

fn digest_of_event(sequence: u64, bytes: &[u8]) -> u64 {
    DigestMixer::new(DigestKind::Outbox).mix_u64(sequence).mix_bytes(bytes).finish()
}

/// Returns a consumer's contribution to the state hash.
pub(crate) fn digest_of_consumer(consumer: &ConsumerName, sequence: u64) -> u64 {
    DigestMixer::new(DigestKind::Consumer).mix_text(Some(consumer)).mix_u64(sequence).finish()
}
