//! Tracks which provider events for an object have been followed by a poll.
//!
//! A poll that started before an event may return stale state. Events are therefore numbered, and each report
//! names the last one known when its request started. Later events stay pending.

use bincode::{Decode, Encode};

/// The numbers of received and polled events for one provider object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Notices {
    heard: u64,
    looked: u64,
}

impl Notices {
    pub(crate) fn hear(&mut self) {
        self.heard = self.heard.saturating_add(1);
    }

    /// Marks the events up to `last_seen` as polled. Events that were not received yet are unaffected.
    pub(crate) fn look(&mut self, known: u64) {
        self.looked = self.looked.max(known.min(self.heard));
    }

    /// Returns the number of the latest event if no poll has followed it.
    pub(crate) fn open(self) -> Option<u64> {
        (self.heard > self.looked).then_some(self.heard)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_look_settles_what_was_known_when_it_began_and_no_more() {
        let mut notices = Notices::default();
        notices.look(3);
        notices.hear();
        assert_eq!(notices.open(), Some(1), "a poll cannot cover an event received after it");
        notices.hear();
        notices.look(1);
        assert_eq!(notices.open(), Some(2));
        notices.look(2);
        notices.look(1);
        assert_eq!(notices.open(), None);
    }
}
