//! Delays replies to reads and to refused commands until a quorum confirms that this node is still the
//! leader.
//!
//! These replies are computed from the applied state, without a log entry. That state is stale on a leader
//! that was deposed without knowing it. Each reply therefore waits for a round of checking that starts after
//! the reply was computed. In a round, this node asks a quorum whether it still leads (see
//! [`super::leadership_check`]). One round covers all replies that are waiting when it starts.
//!
//! A forwarded request skips this queue if the forwarding node has already confirmed the leadership. That is
//! the case if the two nodes form a quorum, and the forwarding node's vote was still for this leader after
//! the client's request arrived.

use engine::UnixMillis;

use crate::replica::shard::duplicates::inflight_keys::Waiter;
use crate::replica::shard::request::LeaderReply;

pub(crate) const UNCONFIRMED_REPLIES_MAX: usize = 200_000;

/// A computed reply that is waiting for a leadership check.
#[derive(Debug)]
pub(crate) struct PendingReply<R> {
    pub(crate) waiter: Waiter<R>,
    pub(crate) reply: LeaderReply,
}

/// Replies waiting for the current or the next round.
#[derive(Debug)]
pub(crate) struct UnconfirmedReplies<R> {
    round_number: u64,
    is_round_running: bool,
    current_round_replies: Vec<PendingReply<R>>,
    next_round_replies: Vec<PendingReply<R>>,
}

impl<R> Default for UnconfirmedReplies<R> {
    fn default() -> UnconfirmedReplies<R> {
        UnconfirmedReplies {
            round_number: 0,
            is_round_running: false,
            current_round_replies: Vec::new(),
            next_round_replies: Vec::new(),
        }
    }
}

impl<R> UnconfirmedReplies<R> {
    pub(crate) fn is_full(&self) -> bool {
        self.current_round_replies.len() + self.next_round_replies.len() >= UNCONFIRMED_REPLIES_MAX
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.current_round_replies.is_empty() && self.next_round_replies.is_empty()
    }

    /// Queues a reply for the next round.
    pub(crate) fn push(&mut self, pending: PendingReply<R>) {
        self.next_round_replies.push(pending);
    }

    /// Starts a round for all waiting replies and returns its number. Returns `None` if a round is running or
    /// nothing is waiting.
    pub(crate) fn start_round(&mut self) -> Option<u64> {
        if self.is_round_running || self.next_round_replies.is_empty() {
            return None;
        }
        self.round_number += 1;
        self.is_round_running = true;
        self.current_round_replies.append(&mut self.next_round_replies);
        Some(self.round_number)
    }

    /// Finishes `round` and returns its replies. If `is_leader` is false, the replies wait for the next round
    /// instead.
    pub(crate) fn finish_round(&mut self, round: u64, is_leader: bool) -> Vec<PendingReply<R>> {
        if round != self.round_number {
            return Vec::new();
        }
        self.is_round_running = false;
        let replies = std::mem::take(&mut self.current_round_replies);
        if is_leader {
            return replies;
        }
        self.next_round_replies.splice(0..0, replies);
        Vec::new()
    }

    /// Removes the replies whose deadline has passed.
    pub(crate) fn take_expired(&mut self, now: UnixMillis) -> Vec<PendingReply<R>> {
        let is_expired = |pending: &mut PendingReply<R>| pending.waiter.deadline < now;
        self.current_round_replies
            .extract_if(.., is_expired)
            .chain(self.next_round_replies.extract_if(.., is_expired))
            .collect()
    }

    pub(crate) fn drain(&mut self) -> Vec<PendingReply<R>> {
        self.current_round_replies.drain(..).chain(self.next_round_replies.drain(..)).collect()
    }
}
