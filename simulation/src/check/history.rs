//! The history of client operations and their results.

use std::cell::RefCell;
use std::rc::Rc;

use engine::{Answer, Refusal, ReservationId, Scope, Settled, ShardId, Unsettled};
use raft::shard::request::Ask;

use super::attempt;
use super::keys;
use super::linear;
use super::mark::Mark;
use super::nothing;
use super::watch::Watch;
use crate::clock::Clock;
use crate::machine::Said;
use crate::story::Story;

/// One transmission of an operation. Each retry has its own record.
#[derive(Clone, Debug)]
pub(crate) struct Sent {
    pub(crate) shard: ShardId,
    pub(crate) ask: Ask,
    /// Times at which the client sent the request, it reached the node's machine, and the client got a
    /// result.
    pub(crate) asked: u64,
    reached: Option<u64>,
    pub(crate) heard: Option<u64>,
    pub(crate) said: Option<Said>,
}

impl Sent {
    /// Creates a completed record.
    #[cfg(test)]
    pub(super) fn told(ask: Ask, said: Said) -> Sent {
        Sent { shard: ShardId(0), ask, asked: 0, reached: Some(0), heard: Some(0), said: Some(said) }
    }

    pub(crate) fn scope(&self) -> Option<&Scope> {
        match &self.ask {
            Ask::Command(_, scope) => scope.as_ref(),
            Ask::Query(_) => None,
        }
    }

    /// Returns when the request reached the node's machine. A paused node reads it later.
    pub(super) fn reached(&self) -> Option<u64> {
        self.reached
    }

    /// Returns the id of the reservation that this request would create.
    pub(crate) fn reservation(&self) -> Option<ReservationId> {
        attempt::asked(&self.ask).map(|reserve| reserve.reservation)
    }

    pub(crate) fn refusal(&self) -> Option<&Refusal> {
        match &self.said {
            Some(Said::Settled(Settled::Refused(refusal))) => Some(refusal),
            _ => None,
        }
    }

    /// Returns the write that the response acknowledged, if any.
    pub(crate) fn mark(&self) -> Option<Mark> {
        match &self.ask {
            Ask::Command(command, _) => Mark::told(command, self.answer()?),
            Ask::Query(_) => None,
        }
    }

    pub(crate) fn answer(&self) -> Option<&Answer> {
        match &self.said {
            Some(Said::Settled(Settled::Done { answer, .. })) => Some(answer),
            _ => None,
        }
    }
}

/// The operations of all clients.
pub(crate) struct History {
    clock: Clock,
    story: Rc<Story>,
    watch: Rc<RefCell<Watch>>,
    sends: RefCell<Vec<Sent>>,
}

impl History {
    pub(crate) fn new(clock: Clock, story: Rc<Story>, watch: Rc<RefCell<Watch>>) -> Rc<History> {
        Rc::new(History { clock, story, watch, sends: RefCell::default() })
    }

    /// Records that a client sent `op` and returns the record's id.
    pub(crate) fn asked(&self, shard: ShardId, ask: &Ask) -> usize {
        let now = self.clock.now();
        if let Some(reserve) = attempt::asked(ask) {
            self.watch.borrow_mut().punctual.asked(reserve.reservation, now);
        }
        let mut sends = self.sends.borrow_mut();
        sends.push(Sent { shard, ask: ask.clone(), asked: now, reached: None, heard: None, said: None });
        sends.len() - 1
    }

    /// Records that the request reached a node's machine.
    pub(crate) fn reached(&self, number: usize) {
        self.sends.borrow_mut()[number].reached = Some(self.clock.now());
    }

    /// Records the client's result and checks that an acknowledged write has already been applied.
    pub(crate) fn heard(&self, number: usize, node: u64, said: &Said) {
        let now = self.clock.now();
        self.story.trace_numbers(&[2, number as u64, node]);
        self.story.trace(format!("{said:?}").as_bytes());
        self.story.count(kind(said));
        let mut sends = self.sends.borrow_mut();
        let send = &mut sends[number];
        (send.heard, send.said) = (Some(now), Some(said.clone()));
        let violation = unfounded(send, &self.watch.borrow());
        if let Some(violation) = violation {
            self.watch.borrow_mut().violated(violation);
        }
    }

    /// Checks I7 and I9 over the full history.
    pub(crate) fn check(&self) {
        let sends = self.sends.borrow();
        let mut violations = keys::violations(&sends, &self.watch.borrow());
        violations.extend(nothing::violations(&sends, &self.watch.borrow()));
        violations.extend(linear::violations(&sends, &self.watch.borrow()));
        violations.into_iter().for_each(|violation| self.watch.borrow_mut().violated(violation));
    }
}

fn kind(said: &Said) -> &'static str {
    match said {
        Said::Settled(Settled::Done { replayed: false, .. }) => "answers: done",
        Said::Settled(Settled::Done { replayed: true, .. }) => "answers: done before",
        Said::Settled(Settled::Refused(Refusal::SoldOut { .. })) => "answers: sold out",
        Said::Settled(Settled::Refused(Refusal::LimitReached { .. })) => "answers: limit reached",
        Said::Settled(Settled::Refused(Refusal::NotFound)) => "answers: not found",
        Said::Settled(Settled::Refused(_)) => "answers: refused otherwise",
        Said::Unsettled(Unsettled::OutcomeUnknown) | Said::Lost => "answers: unknown",
        Said::Unsettled(_) | Said::Refused => "answers: nothing happened",
    }
}

/// Checks I3: an acknowledged write was applied by some replica, so it is durable on a quorum.
fn unfounded(send: &Sent, watch: &Watch) -> Option<String> {
    let mark = send.mark()?;
    let is_known = watch.course(send.shard).marks.contains_key(&mark);
    (!is_known).then(|| format!("I3: {mark:?} was acknowledged, but no replica has applied it"))
}
