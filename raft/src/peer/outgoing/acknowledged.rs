//! Tracks each follower's match index to detect the loss of acknowledged entries.
//!
//! openraft 0.10.0-alpha.37 assumes that a follower's log is intact. It keeps counting lost entries towards
//! the quorum and never resends them.

use std::sync::{Mutex, PoisonError};

use super::super::Error;
use crate::types::{LeaderId, LogId, NodeId};

/// Highest log index that a follower acknowledged for one shard in the latest leader term.
#[derive(Debug, Default)]
pub(crate) struct Acknowledged(Mutex<Option<Word>>);

#[derive(Clone, Copy, Debug)]
struct Word {
    leader: LeaderId,
    index: u64,
    /// Whether a log loss has already been logged.
    is_broken: bool,
}

impl Acknowledged {
    fn word(&self) -> std::sync::MutexGuard<'_, Option<Word>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the highest index acknowledged to `leader`.
    pub(crate) fn to(&self, leader: LeaderId) -> Option<u64> {
        self.word().filter(|word| word.leader == leader).map(|word| word.index)
    }

    /// Returns the latest leader term with an acknowledgement, and its match index.
    pub(crate) fn last(&self) -> Option<(LeaderId, u64)> {
        self.word().map(|word| (word.leader, word.index))
    }

    /// Records that the follower acknowledged up to `matching` to `leader`.
    pub(super) fn hear(&self, leader: LeaderId, matching: LogId) {
        let mut word = self.word();
        match &mut *word {
            Some(word) if word.leader == leader => word.index = word.index.max(matching.index),
            // Ignore a late response from an earlier term.
            Some(word) if word.leader > leader => {}
            _ => *word = Some(Word { leader, index: matching.index, is_broken: false }),
        }
    }

    /// Checks a conflict at `missing` against `acked_before`, the match index when the append was sent.
    /// Returns an error if the follower lost an acknowledged entry, and logs it once.
    pub(super) fn check(
        &self,
        (node, shard): (NodeId, u16),
        had: Option<u64>,
        missing: LogId,
    ) -> Result<(), Error> {
        let Some(had) = had.filter(|had| missing.index <= *had) else { return Ok(()) };
        let missing = missing.index;
        if let Some(word) = self.word().as_mut()
            && !std::mem::replace(&mut word.is_broken, true)
        {
            tracing::error!(
                node,
                shard,
                "follower is missing entry {missing}, but acknowledged up to entry {}: its data is an older \
                 copy or partly lost; replace the node",
                word.index
            );
        }
        Err(Error::Lacking { node, shard, missing, had })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(index: u64) -> LogId {
        LogId { leader_id: leader(1), index }
    }

    fn leader(term: u64) -> LeaderId {
        LeaderId { term, node_id: 1 }
    }

    #[test]
    fn who_lacks_what_it_had_acknowledged_before_it_was_asked_has_lost_it() {
        let acknowledged = Acknowledged::default();
        assert_eq!(acknowledged.to(leader(3)), None);
        acknowledged.hear(leader(3), at(7));
        let had = acknowledged.to(leader(3));
        acknowledged.hear(leader(3), at(9));
        acknowledged.hear(leader(3), at(8));
        acknowledged.hear(leader(2), at(50));
        assert_eq!((had, acknowledged.last()), (Some(7), Some((leader(3), 9))));
        acknowledged
            .check((2, 0), had, at(8))
            .expect("entry 8 was not acknowledged when the append was sent");
        let lost = acknowledged.check((2, 0), had, at(7));
        assert_eq!(lost, Err(Error::Lacking { node: 2, shard: 0, missing: 7, had: 7 }));
    }

    #[test]
    fn another_leadership_knows_nothing_of_it() {
        let acknowledged = Acknowledged::default();
        acknowledged.hear(leader(3), at(7));
        assert_eq!(acknowledged.to(leader(4)), None, "the entries may have been overwritten since");
        acknowledged.hear(leader(4), at(2));
        assert_eq!(acknowledged.to(leader(4)), Some(2));
    }
}
