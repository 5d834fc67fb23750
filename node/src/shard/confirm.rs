//! Holds back refusals and reads until a quorum confirms that this node is still the leader.
//!
//! Refusals and reads are decided from the applied state, which is stale on a leader that was deposed without
//! knowing it. Each reply therefore waits for a round (one poll of a quorum, see [`super::leadership_check`])
//! that starts after the decision. One round covers all replies waiting at its start.
//!
//! A forwarded request skips this queue if the forwarding node still voted for this leader after receiving
//! the request, and the two nodes form a quorum.

use engine::LogTime;

use super::inflight_keys::Waiter;
use super::request::Reply;

pub(super) const UNCONFIRMED_MAX: usize = 200_000;

/// A decided reply that is waiting for a leadership check.
#[derive(Debug)]
pub(super) struct PendingReply<R> {
    pub(super) waiter: Waiter<R>,
    pub(super) reply: Reply,
}

/// Replies waiting for the current or the next round.
#[derive(Debug)]
pub(super) struct ConfirmQueue<R> {
    round: u64,
    is_round_running: bool,
    current: Vec<PendingReply<R>>,
    next: Vec<PendingReply<R>>,
}

impl<R> Default for ConfirmQueue<R> {
    fn default() -> ConfirmQueue<R> {
        ConfirmQueue { round: 0, is_round_running: false, current: Vec::new(), next: Vec::new() }
    }
}

impl<R> ConfirmQueue<R> {
    pub(super) fn is_full(&self) -> bool {
        self.current.len() + self.next.len() >= UNCONFIRMED_MAX
    }

    pub(super) fn is_empty(&self) -> bool {
        self.current.is_empty() && self.next.is_empty()
    }

    /// Queues a reply for the next round.
    pub(super) fn push(&mut self, pending: PendingReply<R>) {
        self.next.push(pending);
    }

    /// Starts a round for all waiting replies and returns its number. Returns `None` if a round is running or
    /// nothing is waiting.
    pub(super) fn start_round(&mut self) -> Option<u64> {
        if self.is_round_running || self.next.is_empty() {
            return None;
        }
        self.round += 1;
        self.is_round_running = true;
        self.current.append(&mut self.next);
        Some(self.round)
    }

    /// Finishes `round` and returns its replies. If it failed, they wait for the next round instead.
    pub(super) fn finish_round(&mut self, round: u64, is_leader: bool) -> Vec<PendingReply<R>> {
        if round != self.round {
            return Vec::new();
        }
        self.is_round_running = false;
        let current = std::mem::take(&mut self.current);
        if is_leader {
            return current;
        }
        self.next.splice(0..0, current);
        Vec::new()
    }

    /// Removes the replies whose deadline has passed.
    pub(super) fn take_expired(&mut self, now: LogTime) -> Vec<PendingReply<R>> {
        let is_expired = |pending: &mut PendingReply<R>| pending.waiter.not_after < now;
        self.current.extract_if(.., is_expired).chain(self.next.extract_if(.., is_expired)).collect()
    }

    pub(super) fn drain(&mut self) -> Vec<PendingReply<R>> {
        self.current.drain(..).chain(self.next.drain(..)).collect()
    }
}
