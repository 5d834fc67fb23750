//! The history of client operations and their results.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use engine::{BuyerId, Command, CommandResult, Query, Refusal, ReservationId, ShardId, SubmitError};
use node::replica::shard::request::ShardOp;

use super::checker::InvariantChecker;
use super::op_record::OpRecord;
use super::write_id::reservation_request_of_op;
use super::{idempotency, linearizability};
use crate::clock::SimClock;
use crate::machine::ClientResult;
use crate::timeline::RunTimeline;

/// The operations of all clients.
pub(crate) struct OpHistory {
    clock: SimClock,
    timeline: Rc<RunTimeline>,
    checker: Rc<RefCell<InvariantChecker>>,
    records: RefCell<Vec<OpRecord>>,
}

impl OpHistory {
    pub(crate) fn new(
        clock: SimClock,
        timeline: Rc<RunTimeline>,
        checker: Rc<RefCell<InvariantChecker>>,
    ) -> Rc<OpHistory> {
        Rc::new(OpHistory { clock, timeline, checker, records: RefCell::default() })
    }

    /// Records that a client sent `op` and returns the record's id.
    pub(crate) fn record_invocation(&self, shard: ShardId, op: &ShardOp) -> usize {
        let now = self.clock.now_ms();
        if let Some(reservation_request) = reservation_request_of_op(op) {
            self.checker.borrow_mut().expiry_check.on_request(reservation_request.reservation, now);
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

    /// Records that the request reached the simulated machine that hosts a node.
    pub(crate) fn record_arrival(&self, record_id: usize) {
        self.records.borrow_mut()[record_id].arrived_at = Some(self.clock.now_ms());
    }

    /// Records the client's result. If the result acknowledges a write, checks that a replica has applied it.
    pub(crate) fn record_completion(&self, record_id: usize, node: u64, result: &ClientResult) {
        let now = self.clock.now_ms();
        self.timeline.hash_numbers(&[2, record_id as u64, node]);
        self.timeline.hash_bytes(format!("{result:?}").as_bytes());
        self.timeline.increment(counter_name(result));
        let mut records = self.records.borrow_mut();
        let record = &mut records[record_id];
        (record.completed_at, record.result) = (Some(now), Some(result.clone()));
        if let (ShardOp::Query(query @ Query::Order(..)), Some(_)) = (&record.op, record.response()) {
            let is_archived =
                self.checker.borrow().reference_shard(record.shard).state().query(query).is_err();
            self.timeline.increment_by("archived orders read", is_archived.into());
        }
        if record.response().is_some() && !self.checker.borrow().membership_check.is_voter(node, record.shard)
        {
            self.timeline.increment("responses from nodes without a replica");
        }
        let violation = check_acknowledged_write(record, &self.checker.borrow());
        self.checker.borrow_mut().report_violations(violation);
    }

    /// Records that the payment provider has accepted a buyer's response to a 3-D Secure challenge.
    pub(crate) fn record_authentication(&self, reservation: ReservationId, payment_attempt: u8) {
        self.checker.borrow_mut().expiry_check.on_authenticated(
            reservation,
            payment_attempt,
            self.clock.now_ms(),
        );
    }

    /// Returns the buyers for whom a request to erase their personal data was acknowledged.
    pub(crate) fn erased_buyers(&self) -> BTreeSet<BuyerId> {
        let erased_buyer = |record: &OpRecord| match &record.op {
            ShardOp::Command(Command::EraseBuyer(buyer), _) => record.response().map(|_| buyer.clone()),
            _ => None,
        };
        self.records.borrow().iter().filter_map(erased_buyer).collect()
    }

    /// Checks idempotency and linearizability over the full history.
    pub(crate) fn check(&self) {
        let records = self.records.borrow();
        let mut violations = idempotency::violations(&records, &self.checker.borrow());
        violations.extend(linearizability::violations(&records, &self.checker.borrow()));
        violations
            .extend(self.checker.borrow().stock_lane_check.sold_out_violations(&records, &self.timeline));
        self.checker.borrow_mut().report_violations(violations);
    }
}

fn counter_name(result: &ClientResult) -> &'static str {
    match result {
        ClientResult::Answered(CommandResult::Done { replayed: false, .. }) => "responses: done",
        ClientResult::Answered(CommandResult::Done { replayed: true, .. }) => "responses: replayed",
        ClientResult::Answered(CommandResult::Refused(Refusal::SoldOut { .. })) => "responses: sold out",
        ClientResult::Answered(CommandResult::Refused(Refusal::LimitReached { .. })) => {
            "responses: limit reached"
        }
        ClientResult::Answered(CommandResult::Refused(Refusal::NotFound)) => "responses: not found",
        ClientResult::Answered(CommandResult::Refused(Refusal::NotAdmitted(_))) => "responses: not admitted",
        ClientResult::Answered(CommandResult::Refused(_)) => "responses: other refusal",
        ClientResult::Failed(SubmitError::OutcomeUnknown) | ClientResult::NoResponse => {
            "responses: outcome unknown"
        }
        ClientResult::Failed(_) | ClientResult::ConnectionRefused => "responses: not executed",
    }
}

/// Checks that some replica has applied an acknowledged write, which implies that a quorum has stored it.
fn check_acknowledged_write(record: &OpRecord, checker: &InvariantChecker) -> Option<String> {
    let write = record.acknowledged_write_id()?;
    let is_applied = checker.reference_shard(record.shard).write_indexes.contains_key(&write);
    (!is_applied)
        .then(|| format!("durability (I3): {write:?} was acknowledged, but no replica has applied it"))
}
