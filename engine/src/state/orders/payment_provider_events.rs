//! Deduplicates the payment provider's webhook events for a payment intent or refund. An event only triggers
//! a poll (a fetch of that object), so this module also tracks which events still need a poll.
//!
//! A poll that started before an event may return stale state. Events are therefore numbered, and a poll
//! covers only the events that had arrived when it started. Later events stay pending.

use bincode::{Decode, Encode};

use crate::state::state_hash::{DigestKind, DigestMixer};
use crate::types::limits::RECENT_PROVIDER_EVENTS_MAX;
use crate::types::{AccountName, UnixMillis};

/// Counts the events received for one provider object, and how many of them a poll has covered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ProviderEventCounter {
    received_count: u64,
    polled_count: u64,
}

impl ProviderEventCounter {
    pub(crate) fn increment(&mut self) {
        self.received_count = self.received_count.saturating_add(1);
    }

    /// Marks the events up to `last_seen_event` as polled. Events that were not received yet are unaffected.
    pub(crate) fn mark_polled(&mut self, last_seen_event: u64) {
        self.polled_count = self.polled_count.max(last_seen_event.min(self.received_count));
    }

    /// Returns the latest event's number if no poll has covered it yet.
    pub(crate) fn pending_event(self) -> Option<u64> {
        (self.received_count > self.polled_count).then_some(self.received_count)
    }

    /// Returns whether a poll that started after event number `last_seen_event` covers at least one pending
    /// event.
    pub(crate) fn poll_covers_pending_event(self, last_seen_event: u64) -> bool {
        last_seen_event.min(self.received_count) > self.polled_count
    }
}

/// Keyed hashes of the latest event ids for one reservation's payment, or for one refund. When the list is
/// full, the oldest hash is evicted. A duplicate of an evicted event only costs one extra poll.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct RecentEventHashes(Vec<u64>);

impl RecentEventHashes {
    /// Records an event and returns whether it is new.
    pub(crate) fn insert(&mut self, event_hash: u64) -> bool {
        if self.0.contains(&event_hash) {
            return false;
        }
        if self.0.len() >= RECENT_PROVIDER_EVENTS_MAX {
            self.0.remove(0);
        }
        self.0.push(event_hash);
        true
    }
}

/// Returns what the event cursor of a payment provider account adds to the hash of the shard's state. The
/// cursor is the time up to which the account's events have been handled.
pub(crate) fn digest_of_cursor(account: &AccountName, cursor: UnixMillis) -> u64 {
    DigestMixer::new(DigestKind::ProviderCursor).mix_text(Some(account)).mix_u64(cursor.0).finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn poll_clears_only_earlier_events() {
        let mut counter = ProviderEventCounter::default();
        counter.mark_polled(3);
        counter.increment();
        assert_eq!(counter.pending_event(), Some(1), "a poll cannot cover an event received after it");
        counter.increment();
        counter.mark_polled(1);
        assert_eq!(counter.pending_event(), Some(2));
        counter.mark_polled(2);
        counter.mark_polled(1);
        assert_eq!(counter.pending_event(), None);
    }

    #[test]
    fn detects_duplicates_and_evicts_oldest() {
        let mut seen = RecentEventHashes::default();
        let events = || 0..RECENT_PROVIDER_EVENTS_MAX as u64;
        assert!(events().all(|event| seen.insert(event)));
        assert!(events().all(|event| !seen.insert(event)));
        assert!(seen.insert(1_000));
        assert_eq!((seen.0.len(), seen.insert(1), seen.insert(0)), (RECENT_PROVIDER_EVENTS_MAX, false, true));
    }
}
