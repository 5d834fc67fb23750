//! Trims an append to the frame limit and validates the follower's response.

use std::sync::Arc;

use openraft::raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult};

use super::acknowledged::Acknowledged;
use super::answer::read_answer;
use crate::members::Roster;
use crate::peer::stream::body_bytes_max;
use crate::peer::{Error, Options, wire};
use crate::types::{LeaderId, LogId, NodeId, Types};

/// The parts of a sent append that are needed to validate its response.
#[derive(Debug)]
pub(super) struct Append {
    to: Follower,
    leader: LeaderId,
    prev: Option<LogId>,
    pub(super) last: Option<LogId>,
    /// The follower's match index when the append was sent.
    had: Option<u64>,
}

/// A follower of one shard, with its match index.
#[derive(Debug, Clone)]
pub(super) struct Follower {
    pub(super) node: NodeId,
    pub(super) shard: u16,
    pub(super) roster: Roster,
    pub(super) acknowledged: Arc<Acknowledged>,
}

impl Append {
    /// Drops the entries that do not fit in a frame, which openraft allows. The flag is `true` if all entries
    /// fit.
    ///
    /// # Errors
    /// Returns [`Error::TooLarge`] if the first entry does not fit.
    pub(super) fn trim(
        append: &mut AppendEntriesRequest<Types>,
        to: &Follower,
        options: &Options,
    ) -> Result<(Self, bool), Error> {
        let bytes_max = body_bytes_max(options.frame_bytes_max);
        let fitting = wire::entries_that_fit(&append.entries, bytes_max);
        let is_whole = fitting == append.entries.len();
        if fitting == 0 && !is_whole {
            let bytes = entry_bytes(&append.entries[0]);
            return Err(Error::TooLarge { node: to.node, bytes, bytes_max });
        }
        append.entries.truncate(fitting);
        let leader = append.vote.leader_id;
        let had = to.acknowledged.to(leader);
        Ok((Self { to: to.clone(), leader, prev: append.prev_log_id, last: ends_at(append), had }, is_whole))
    }

    /// Decodes the response and checks that it refers to this append, which openraft assumes.
    pub(super) fn check(&self, body: &[u8]) -> Result<StreamAppendResult<Types>, Error> {
        let Follower { node, shard, acknowledged, .. } = &self.to;
        let answer: StreamAppendResult<Types> = read_answer::<wire::AppendAnswer>(*node, body)?.into();
        let about_another = match &answer {
            Ok(matching) => *matching != self.last,
            Err(StreamAppendError::Conflict(at)) => Some(*at) != self.prev,
            Err(StreamAppendError::HigherVote(_)) => false,
        };
        if about_another {
            let why = format!("{answer:?} does not match an append from {:?} to {:?}", self.prev, self.last);
            return Err(Error::Unreadable { node: *node, why: why.into() });
        }
        match &answer {
            Ok(Some(matching)) => acknowledged.hear(self.leader, *matching),
            Err(StreamAppendError::Conflict(at)) => acknowledged.check((*node, *shard), self.had, *at)?,
            _ => {}
        }
        Ok(answer)
    }
}

/// Returns the last log id that a follower shares with the leader after accepting all of `append`.
pub(super) fn ends_at(append: &AppendEntriesRequest<Types>) -> Option<LogId> {
    append.entries.last().map(|entry| entry.log_id).or(append.prev_log_id)
}

fn entry_bytes(entry: &crate::types::Entry) -> usize {
    match &entry.payload {
        openraft::EntryPayload::Normal(payload) => payload.bytes.len(),
        _ => 0,
    }
}
