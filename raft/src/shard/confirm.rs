//! Holds back refusals and reads until a quorum confirms that this node is still the leader.
//!
//! They are decided from the applied state, which is stale on a leader that was deposed without knowing it.
//! Each reply therefore waits for a round of the leadership check that starts after the decision. One round
//! covers all replies waiting at its start. Requests that arrive already confirmed bypass this queue.

use engine::LogTime;

use super::request::Reply;
use super::twins::Waiter;

pub(super) const UNCONFIRMED_MAX: usize = 200_000;

/// A decided reply that is waiting for a leadership check.
#[derive(Debug)]
pub(super) struct Decision<R> {
    pub(super) waiter: Waiter<R>,
    pub(super) reply: Reply,
}

/// Replies waiting for the current or the next round.
#[derive(Debug)]
pub(super) struct Confirm<R> {
    round: u64,
    running: bool,
    served: Vec<Decision<R>>,
    next: Vec<Decision<R>>,
}

impl<R> Default for Confirm<R> {
    fn default() -> Confirm<R> {
        Confirm { round: 0, running: false, served: Vec::new(), next: Vec::new() }
    }
}

impl<R> Confirm<R> {
    pub(super) fn is_full(&self) -> bool {
        self.served.len() + self.next.len() >= UNCONFIRMED_MAX
    }

    pub(super) fn is_empty(&self) -> bool {
        self.served.is_empty() && self.next.is_empty()
    }

    /// Queues a reply for the next round.
    pub(super) fn add(&mut self, decision: Decision<R>) {
        self.next.push(decision);
    }

    /// Starts a round for all waiting replies and returns its number. Returns `None` if a round is running or
    /// nothing is waiting.
    pub(super) fn begin(&mut self) -> Option<u64> {
        if self.running || self.next.is_empty() {
            return None;
        }
        self.round += 1;
        self.running = true;
        self.served.append(&mut self.next);
        Some(self.round)
    }

    /// Finishes `round` and returns its replies. If it failed, they wait for the next round instead.
    pub(super) fn end(&mut self, round: u64, led: bool) -> Vec<Decision<R>> {
        if round != self.round {
            return Vec::new();
        }
        self.running = false;
        let served = std::mem::take(&mut self.served);
        if led {
            return served;
        }
        self.next.splice(0..0, served);
        Vec::new()
    }

    /// Removes the replies whose deadline has passed.
    pub(super) fn overdue(&mut self, now: LogTime) -> Vec<Decision<R>> {
        let late = |decision: &mut Decision<R>| decision.waiter.not_after < now;
        self.served.extract_if(.., late).chain(self.next.extract_if(.., late)).collect()
    }

    pub(super) fn drain(&mut self) -> Vec<Decision<R>> {
        self.served.drain(..).chain(self.next.drain(..)).collect()
    }
}
