//! Tracks each follower's match index to detect the loss of acknowledged entries.
//!
//! openraft assumes that a follower never loses entries. If a follower does, openraft keeps
//! counting the lost entries towards the quorum and never resends them. This module therefore reports such a
//! loss as an error.

use std::sync::Mutex;

use crate::blocking::lock;
use crate::peer::Error;
use crate::types::{LeaderId, LogId, NodeId};

/// Highest log index that a follower acknowledged for one shard in the latest leader term.
#[derive(Debug, Default)]
pub struct MatchIndex(Mutex<Option<Ack>>);

#[derive(Clone, Copy, Debug)]
struct Ack {
    leader: LeaderId,
    index: u64,
    is_loss_logged: bool,
}

impl MatchIndex {
    /// Returns the highest index acknowledged to `leader`.
    pub(crate) fn get(&self, leader: LeaderId) -> Option<u64> {
        lock(&self.0).filter(|ack| ack.leader == leader).map(|ack| ack.index)
    }

    /// Returns the latest leader that the follower has acknowledged, and the match index under that leader.
    pub fn latest(&self) -> Option<(LeaderId, u64)> {
        lock(&self.0).map(|ack| (ack.leader, ack.index))
    }

    /// Forgets what the follower acknowledged, because it has announced that it may lack entries. openraft must
    /// already allow the follower's log to revert.
    pub fn forget(&self) {
        *lock(&self.0) = None;
    }

    /// Records that the follower's log matches that of `leader` up to `last_matching_log_id`.
    pub(super) fn record(&self, leader: LeaderId, last_matching_log_id: LogId) {
        let mut ack = lock(&self.0);
        match &mut *ack {
            Some(ack) if ack.leader == leader => ack.index = ack.index.max(last_matching_log_id.index),
            // Ignore a late response from an earlier term.
            Some(ack) if ack.leader > leader => {}
            _ => *ack = Some(Ack { leader, index: last_matching_log_id.index, is_loss_logged: false }),
        }
    }

    /// Checks a follower's report that it lacks the entry `missing`. `match_index_at_send` is the follower's
    /// match index at the time the append request was sent. If `missing` is at or below that index, the
    /// follower has lost data: this method then returns an error, and logs the loss once per term.
    pub(super) fn check_conflict(
        &self,
        (node, shard): (NodeId, u16),
        match_index_at_send: Option<u64>,
        missing: LogId,
    ) -> Result<(), Error> {
        let Some(match_index_at_send) =
            match_index_at_send.filter(|acked_before| missing.index <= *acked_before)
        else {
            return Ok(());
        };
        let missing = missing.index;
        if let Some(ack) = lock(&self.0).as_mut()
            && !std::mem::replace(&mut ack.is_loss_logged, true)
        {
            tracing::error!(
                node,
                shard,
                "follower is missing entry {missing}, but acknowledged up to entry {}: its data is an older \
                 copy or partly lost; replace the node",
                ack.index
            );
        }
        Err(Error::LogLoss { node, shard, missing, acknowledged: match_index_at_send })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_id(index: u64) -> LogId {
        LogId { leader_id: leader(1), index }
    }

    fn leader(term: u64) -> LeaderId {
        LeaderId { term, node_id: 1 }
    }

    #[test]
    fn conflict_at_acknowledged_index_is_reported_as_log_loss() {
        let match_index = MatchIndex::default();
        assert_eq!(match_index.get(leader(3)), None);
        match_index.record(leader(3), log_id(7));
        let match_index_at_send = match_index.get(leader(3));
        match_index.record(leader(3), log_id(9));
        match_index.record(leader(3), log_id(8));
        match_index.record(leader(2), log_id(50));
        assert_eq!((match_index_at_send, match_index.latest()), (Some(7), Some((leader(3), 9))));
        match_index
            .check_conflict((2, 0), match_index_at_send, log_id(8))
            .expect("entry 8 was not acknowledged when the append was sent");
        let result = match_index.check_conflict((2, 0), match_index_at_send, log_id(7));
        assert_eq!(result, Err(Error::LogLoss { node: 2, shard: 0, missing: 7, acknowledged: 7 }));
    }

    #[test]
    fn match_index_resets_with_new_term() {
        let match_index = MatchIndex::default();
        match_index.record(leader(3), log_id(7));
        assert_eq!(match_index.get(leader(4)), None, "the entries may have been overwritten since");
        match_index.record(leader(4), log_id(2));
        assert_eq!(match_index.get(leader(4)), Some(2));
    }
}
