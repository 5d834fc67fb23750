//! Delays replies to reads and to refused commands until a quorum confirms that this node is still the
//! leader.
//!
//! These replies are computed from the applied state, without a log entry. That state is stale on a leader
//! that was deposed without knowing it. Each reply therefore waits for a [`super::leadership_check`] that starts
//! after the reply was computed. One check covers all replies that are waiting when it starts.
//!
//! A forwarded request skips this queue if the forwarding node has already confirmed the leadership. That is
//! the case if the two nodes form a quorum, and the forwarding node's vote was still for this leader after
//! the client's request arrived.

use engine::UnixMillis;

use crate::replica::shard::duplicates::inflight_keys::Waiter;
use crate::replica::shard::request::LeaderReply;

pub(super) const UNCONFIRMED_REPLIES_MAX: usize = 200_000;

/// A computed reply that is waiting for a leadership check.
#[derive(Debug)]
pub(super) struct PendingReply<R> {
    pub(super) waiter: Waiter<R>,
    pub(super) reply: LeaderReply,
}

/// Replies waiting for the current or the next check.
#[derive(Debug)]
pub(super) struct UnconfirmedReplies<R> {
    check_number: u64,
    is_check_running: bool,
    in_check: Vec<PendingReply<R>>,
    for_next_check: Vec<PendingReply<R>>,
}

impl<R> Default for UnconfirmedReplies<R> {
    fn default() -> UnconfirmedReplies<R> {
        UnconfirmedReplies {
            check_number: 0,
            is_check_running: false,
            in_check: Vec::new(),
            for_next_check: Vec::new(),
        }
    }
}

impl<R> UnconfirmedReplies<R> {
    pub(super) fn is_full(&self) -> bool {
        self.in_check.len() + self.for_next_check.len() >= UNCONFIRMED_REPLIES_MAX
    }

    pub(super) fn is_empty(&self) -> bool {
        self.in_check.is_empty() && self.for_next_check.is_empty()
    }

    /// Queues a reply for the next check.
    pub(super) fn push(&mut self, pending: PendingReply<R>) {
        self.for_next_check.push(pending);
    }

    /// Starts a check for all waiting replies and returns its number. Returns `None` if a check is running or
    /// nothing is waiting.
    pub(super) fn start_check(&mut self) -> Option<u64> {
        if self.is_check_running || self.for_next_check.is_empty() {
            return None;
        }
        debug_assert!(self.in_check.is_empty(), "the last check's replies were sent or queued again");

        // A later reply must wait for the next check, because its request may have arrived after a voter answered
        // this one.
        self.check_number += 1;
        self.is_check_running = true;
        self.in_check.append(&mut self.for_next_check);
        Some(self.check_number)
    }

    /// Finishes the check with `check_number` and returns its replies. If `is_leader` is false, the replies wait for the next check
    /// instead.
    pub(super) fn finish_check(&mut self, check_number: u64, is_leader: bool) -> Vec<PendingReply<R>> {
        if check_number != self.check_number {
            return Vec::new();
        }

        self.is_check_running = false;
        let replies = std::mem::take(&mut self.in_check);
        if is_leader {
            return replies;
        }

        // A failed check may only have timed out. If this node was deposed, the end of its term drains the queue.
        self.for_next_check.splice(0..0, replies);
        Vec::new()
    }

    /// Removes the replies whose deadline has passed.
    pub(super) fn take_expired(&mut self, now: UnixMillis) -> Vec<PendingReply<R>> {
        let is_expired = |pending: &mut PendingReply<R>| pending.waiter.deadline < now;
        self.in_check
            .extract_if(.., is_expired)
            .chain(self.for_next_check.extract_if(.., is_expired))
            .collect()
    }

    pub(super) fn drain(&mut self) -> Vec<PendingReply<R>> {
        self.in_check.drain(..).chain(self.for_next_check.drain(..)).collect()
    }
}
