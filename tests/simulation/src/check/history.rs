//! The history of client operations and their results.

use std::cell::RefCell;
use std::rc::Rc;

use engine::{CommandResult, IdempotencyScope, Refusal, ReservationId, ShardId, ShardResponse, SubmitError};
use node::shard::request::ShardOp;

use super::checker::InvariantChecker;
use super::write_id::WriteId;
use super::{attempt, idempotency, linearizability, not_executed};
use crate::clock::SimClock;
use crate::machine::ClientResult;
use crate::timeline::RunTimeline;

/// One transmission of an operation. Each retry has its own record.
#[derive(Clone, Debug)]
pub(crate) struct OpRecord {
    pub(crate) shard: ShardId,
    pub(crate) op: ShardOp,
    /// Times at which the client sent the request, it reached the node's machine, and the client got a
    /// result.
    pub(crate) invoked_at: u64,
    arrived_at: Option<u64>,
    pub(crate) completed_at: Option<u64>,
    pub(crate) result: Option<ClientResult>,
}

impl OpRecord {
    /// Creates a completed record.
    #[cfg(test)]
    pub(super) fn completed(op: ShardOp, result: ClientResult) -> OpRecord {
        OpRecord {
            shard: ShardId(0),
            op,
            invoked_at: 0,
            arrived_at: Some(0),
            completed_at: Some(0),
            result: Some(result),
        }
    }

    pub(crate) fn scope(&self) -> Option<&IdempotencyScope> {
        match &self.op {
            ShardOp::Command(_, scope) => scope.as_ref(),
            ShardOp::Query(_) => None,
        }
    }

    /// Returns when the request reached the node's machine. A paused node reads it later.
    pub(super) fn arrived_at(&self) -> Option<u64> {
        self.arrived_at
    }

    /// Returns the id of the reservation that this request would create.
    pub(crate) fn reservation(&self) -> Option<ReservationId> {
        attempt::from_op(&self.op).map(|reserve| reserve.reservation)
    }

    pub(crate) fn refusal(&self) -> Option<&Refusal> {
        match &self.result {
            Some(ClientResult::Definite(CommandResult::Refused(refusal))) => Some(refusal),
            _ => None,
        }
    }

    /// Returns the write that the response acknowledged, if any.
    pub(crate) fn acknowledged_write(&self) -> Option<WriteId> {
        match &self.op {
            ShardOp::Command(command, _) => WriteId::from_response(command, self.response()?),
            ShardOp::Query(_) => None,
        }
    }

    pub(crate) fn response(&self) -> Option<&ShardResponse> {
        match &self.result {
            Some(ClientResult::Definite(CommandResult::Done { response, .. })) => Some(response),
            _ => None,
        }
    }
}

/// The operations of all clients.
pub(crate) struct History {
    clock: SimClock,
    timeline: Rc<RunTimeline>,
    checker: Rc<RefCell<InvariantChecker>>,
    records: RefCell<Vec<OpRecord>>,
}

impl History {
    pub(crate) fn new(
        clock: SimClock,
        timeline: Rc<RunTimeline>,
        checker: Rc<RefCell<InvariantChecker>>,
    ) -> Rc<History> {
        Rc::new(History { clock, timeline, checker, records: RefCell::default() })
    }

    /// Records that a client sent `op` and returns the record's id.
    pub(crate) fn record_invocation(&self, shard: ShardId, op: &ShardOp) -> usize {
        let now = self.clock.now();
        if let Some(reserve) = attempt::from_op(op) {
            self.checker.borrow_mut().expiry.on_request(reserve.reservation, now);
        }
        let mut records = self.records.borrow_mut();
        records.push(OpRecord {
            shard,
            op: op.clone(),
            invoked_at: now,
            arrived_at: None,
            completed_at: None,
            result: None,
        });
        records.len() - 1
    }

    /// Records that the request reached a node's machine.
    pub(crate) fn record_arrival(&self, record_id: usize) {
        self.records.borrow_mut()[record_id].arrived_at = Some(self.clock.now());
    }

    /// Records the client's result and checks that an acknowledged write has already been applied.
    pub(crate) fn record_completion(&self, record_id: usize, node: u64, result: &ClientResult) {
        let now = self.clock.now();
        self.timeline.hash_numbers(&[2, record_id as u64, node]);
        self.timeline.hash_bytes(format!("{result:?}").as_bytes());
        self.timeline.increment(counter_name(result));
        let mut records = self.records.borrow_mut();
        let record = &mut records[record_id];
        (record.completed_at, record.result) = (Some(now), Some(result.clone()));
        let violation = check_acknowledged_write(record, &self.checker.borrow());
        if let Some(violation) = violation {
            self.checker.borrow_mut().report_violation(violation);
        }
    }

    /// Checks I7 and I9 over the full history.
    pub(crate) fn check(&self) {
        let records = self.records.borrow();
        let mut violations = idempotency::violations(&records, &self.checker.borrow());
        violations.extend(not_executed::violations(&records, &self.checker.borrow()));
        violations.extend(linearizability::violations(&records, &self.checker.borrow()));
        violations.into_iter().for_each(|violation| self.checker.borrow_mut().report_violation(violation));
    }
}

fn counter_name(result: &ClientResult) -> &'static str {
    match result {
        ClientResult::Definite(CommandResult::Done { replayed: false, .. }) => "answers: done",
        ClientResult::Definite(CommandResult::Done { replayed: true, .. }) => "answers: done before",
        ClientResult::Definite(CommandResult::Refused(Refusal::SoldOut { .. })) => "answers: sold out",
        ClientResult::Definite(CommandResult::Refused(Refusal::LimitReached { .. })) => {
            "answers: limit reached"
        }
        ClientResult::Definite(CommandResult::Refused(Refusal::NotFound)) => "answers: not found",
        ClientResult::Definite(CommandResult::Refused(_)) => "answers: refused otherwise",
        ClientResult::Failed(SubmitError::OutcomeUnknown) | ClientResult::NoResponse => "answers: unknown",
        ClientResult::Failed(_) | ClientResult::ConnectionRefused => "answers: nothing happened",
    }
}

/// Checks I3: an acknowledged write was applied by some replica, so it is durable on a quorum.
fn check_acknowledged_write(record: &OpRecord, checker: &InvariantChecker) -> Option<String> {
    let write = record.acknowledged_write()?;
    let is_applied = checker.reference(record.shard).writes.contains_key(&write);
    (!is_applied).then(|| format!("I3: {write:?} was acknowledged, but no replica has applied it"))
}
