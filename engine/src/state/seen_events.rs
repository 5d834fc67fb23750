//! Deduplication of provider webhook events.

use bincode::{Decode, Encode};

use super::hashing;
use crate::types::limits::SEEN_EVENTS_MAX;
use crate::types::text::ProviderEventId;

/// Keyed hashes of the latest event ids for one saga or refund, retained as long as that record. A duplicate
/// of an evicted event costs one extra poll.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SeenEvents(Vec<u64>);

impl SeenEvents {
    /// Records an event and returns whether it is new.
    pub(crate) fn insert(&mut self, event: u64) -> bool {
        if self.0.contains(&event) {
            return false;
        }
        if self.0.len() >= SEEN_EVENTS_MAX {
            self.0.remove(0);
        }
        self.0.push(event);
        true
    }
}

/// Returns the keyed hash of an event id.
pub(crate) fn hash_of(secret: &[u8; 16], event: &ProviderEventId) -> u64 {
    hashing::of_text(secret, event)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_duplicates_and_evicts_oldest() {
        let mut seen = SeenEvents::default();
        let events = || 0..SEEN_EVENTS_MAX as u64;
        assert!(events().all(|event| seen.insert(event)));
        assert!(events().all(|event| !seen.insert(event)));
        assert!(seen.insert(1_000));
        assert_eq!((seen.0.len(), seen.insert(1), seen.insert(0)), (SEEN_EVENTS_MAX, false, true));
    }
}
