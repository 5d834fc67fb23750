//! Checks that the requests of a simulation run were handled idempotently.
//!
//! An idempotency key has at most one effect and one successful response. A different body under the same key
//! is refused without effect. If a retry is refused, an earlier request with the same key and body must not
//! be granted (applied), because the client relies on the refusal.
//!
//! A request that was reported as not executed must have no effect, so that the buyer can safely buy
//! elsewhere.

use std::collections::{BTreeMap, BTreeSet};

use engine::{Command, DurationMillis, Refusal, ShardId, ShardResponse, SubmitError};
use node::replica::shard::request::ShardOp;

use super::checker::InvariantChecker;
use super::op_record::OpRecord;
use super::orders::with_buyer_erased;
use super::reference_shard::ReferenceShard;
use super::write_id::{WriteId, reservation_request_of_op};
use crate::machine::ClientResult;

/// The 24 hours of I7.
const KEY_RETENTION: DurationMillis = DurationMillis(24 * 3_600_000);

/// Returns the violations of each idempotency key, and of the requests reported as not executed.
pub(super) fn violations(records: &[OpRecord], checker: &InvariantChecker) -> Vec<String> {
    let mut by_scope: BTreeMap<(ShardId, String), Vec<&OpRecord>> = BTreeMap::new();
    for record in records {
        if let Some(key) = record.scoped_key() {
            let scoped_key = format!("{} {} {}", key.principal, key.route, key.key);
            by_scope.entry((record.shard, scoped_key)).or_default().push(record);
        }
    }
    let check_key = |((shard, scoped_key), records): (&(ShardId, String), &Vec<&OpRecord>)| {
        let reference = checker.reference_shard(*shard);
        violations_for_key(&until_key_expired(records, reference), &reference.write_indexes)
            .into_iter()
            .map(|violation| format!("idempotency (I7): key {scoped_key} {violation}"))
            .collect::<Vec<_>>()
    };
    let is_applied =
        |shard, write: &WriteId| checker.reference_shard(shard).write_indexes.contains_key(write);
    by_scope.iter().flat_map(check_key).chain(wrongly_applied_writes(records, is_applied)).collect()
}

/// Leaves out the requests that ended after the key's retention. A run can have such requests, because log time leaps
/// when it catches up with the wall clocks after an outage (ADR 8).
fn until_key_expired<'a>(records: &[&'a OpRecord], reference: &ReferenceShard) -> Vec<&'a OpRecord> {
    let writes =
        records.iter().filter_map(|record| reference.write_indexes.get(&record.intended_write_id()?));
    let stored_at = writes.min().and_then(|&index| reference.log_time_at(index));
    let is_retained = |record: &&OpRecord| {
        let ended_at = record.completed_at.unwrap_or(record.invoked_at);
        let now = reference.log_time_at(reference.last_index_at(ended_at));
        stored_at.zip(now).is_none_or(|(stored_at, now)| now < stored_at.after(KEY_RETENTION))
    };
    records.iter().copied().filter(is_retained).collect()
}

fn violations_for_key(records: &[&OpRecord], applied_write_indexes: &BTreeMap<WriteId, u64>) -> Vec<String> {
    let mut violations = Vec::new();
    let is_granted = |record: &&&OpRecord| {
        record.intended_write_id().is_some_and(|write| applied_write_indexes.contains_key(&write))
    };
    let granted_requests: Vec<&&OpRecord> = records.iter().filter(is_granted).collect();
    let applied: BTreeSet<WriteId> =
        granted_requests.iter().filter_map(|record| record.intended_write_id()).collect();
    if applied.len() > 1 {
        violations.push(format!("caused several writes: {applied:?}"));
    }
    let acknowledged: BTreeSet<WriteId> =
        records.iter().filter_map(|record| record.acknowledged_write_id()).collect();
    if acknowledged.len() > 1 {
        violations.push(format!("was acknowledged with different writes: {acknowledged:?}"));
    }
    let mut responses = records.iter().filter_map(|record| record.response());
    if let Some(first) = responses.next()
        && let Some(other) = responses.find(|response| !is_same_response(response, first))
    {
        violations.push(format!("had different responses: {first:?} and {other:?}"));
    }
    for granted in granted_requests {
        violations.extend(records.iter().filter_map(|record| check_against_granted(record, granted)));
    }
    let bodies: BTreeSet<String> = records.iter().map(|record| describe_body(record)).collect();
    if bodies.len() == 1 && records.iter().any(|record| record.refusal() == Some(&Refusal::KeyReused)) {
        violations.push(format!("was refused as reused, but all its requests had the same body: {bodies:?}"));
    }
    violations
}

/// Returns whether two responses are equal. One of them may lack the buyer, because a buyer's personal data
/// can be erased between the two requests.
fn is_same_response(one: &ShardResponse, other: &ShardResponse) -> bool {
    let is_redacted_copy = |copy: &ShardResponse, original: &ShardResponse| {
        let ShardResponse::Return(mut view) = original.clone() else { return false };
        view.order = with_buyer_erased(view.order);
        *copy == ShardResponse::Return(view)
    };
    one == other || is_redacted_copy(one, other) || is_redacted_copy(other, one)
}

/// Checks a request against the granted request with the same key.
fn check_against_granted(record: &OpRecord, granted: &OpRecord) -> Option<String> {
    let is_same_body = describe_body(record) == describe_body(granted);
    if !is_same_body && record.acknowledged_write_id().is_some() {
        return Some(format!(
            "acknowledged {:?} for request {}, but was granted for request {}",
            record.acknowledged_write_id(),
            describe_body(record),
            describe_body(granted)
        ));
    }
    // Ignore `NotReady`, because it is not final. It only asks the client to retry until the shard is
    // initialized and its state machine version is new enough for the request.
    let refusal =
        record.refusal().filter(|refusal| !matches!(refusal, Refusal::KeyReused | Refusal::NotReady))?;
    // A request that reached no node was granted through a copy, which has its own record. That copy can be later than
    // the refusal of another operation with the same key.
    let is_comparable =
        granted.arrived_at.is_some() || record.intended_write_id() == granted.intended_write_id();
    (is_same_body && is_comparable && record.arrived_at > granted.arrived_at).then(|| {
        format!(
            "was granted for the request that arrived at {:?}, although the later one at {:?} was refused: \
             {refusal:?}",
            granted.arrived_at, record.arrived_at
        )
    })
}

/// Describes the request's body, without the ids that differ between retries.
fn describe_body(record: &OpRecord) -> String {
    match &record.op {
        ShardOp::Command(Command::AdjustStock(adjust), _) => {
            format!("{} of {}", adjust.delta, adjust.product)
        }
        ShardOp::Command(Command::Refund(refund), _) => {
            format!("{:?} of {}, restocked: {}", refund.amount, refund.order, refund.restock)
        }
        ShardOp::Command(Command::ReturnUnits(return_command), _) => {
            format!("{} of {}", return_command.quantity, return_command.order)
        }
        ShardOp::Command(Command::EditReservation(edit), _) => format!("{edit:?}"),
        ShardOp::Command(Command::Pay(pay), _) => format!("{} by {:?}", pay.reservation, pay.params),
        ShardOp::Command(Command::Purchase(purchase), _) => {
            let reserve = &purchase.reserve;
            format!("{} of {} by {:?}", reserve.quantity, reserve.product, purchase.params)
        }
        op => reservation_request_of_op(op)
            .map_or_else(String::new, |reserve| format!("{} of {}", reserve.quantity, reserve.product)),
    }
}

/// Reports the writes that were applied although every request for them was reported as not executed.
fn wrongly_applied_writes(
    records: &[OpRecord],
    is_applied: impl Fn(ShardId, &WriteId) -> bool,
) -> Vec<String> {
    let mut by_write: BTreeMap<(ShardId, WriteId), Vec<&OpRecord>> = BTreeMap::new();
    for record in records {
        if let Some(write) = record.intended_write_id() {
            by_write.entry((record.shard, write)).or_default().push(record);
        }
    }
    let offending = by_write.into_iter().filter(|((shard, write), records)| {
        records.iter().all(|record| was_reported_not_executed(record)) && is_applied(*shard, write)
    });
    offending
        .map(|((_, write), _)| {
            format!("idempotency (I7): {write:?} was applied, but was reported to the client as not executed")
        })
        .collect()
}

fn was_reported_not_executed(record: &OpRecord) -> bool {
    matches!(record.result, Some(ClientResult::Failed(SubmitError::Overloaded | SubmitError::Unavailable)))
}

#[cfg(test)]
mod tests {
    use engine::command::AdjustStock;
    use engine::view::{ReservationStatus, ReservationView};
    use engine::{AdjustmentId, CommandResult, ShardResponse};

    use super::*;
    use crate::invariant_checks::fixtures::sample_reservation;

    fn failed_with(error: SubmitError) -> OpRecord {
        let adjust = AdjustStock {
            id: AdjustmentId([1; 16]),
            product: "shoe".parse().expect("valid product id"),
            delta: 1,
            reason: "found one".parse().expect("valid reason"),
        };
        OpRecord::completed(ShardOp::Command(Command::AdjustStock(adjust), None), ClientResult::Failed(error))
    }

    #[test]
    fn detects_replay_that_shows_a_later_edit() {
        let with_quantity = |quantity| {
            let view = ReservationView { quantity, ..sample_reservation(1, ReservationStatus::Held) };
            let result =
                CommandResult::Done { response: ShardResponse::Reservation(Box::new(view)), replayed: true };
            let op = ShardOp::Command(Command::EditReservation(Box::default()), None);
            OpRecord::completed(op, ClientResult::Answered(result))
        };
        assert!(violations_for_key(&[&with_quantity(1), &with_quantity(1)], &BTreeMap::new()).is_empty());
        assert_eq!(violations_for_key(&[&with_quantity(1), &with_quantity(2)], &BTreeMap::new()).len(), 1);
    }

    #[test]
    fn detects_applied_write_reported_as_not_executed() {
        let all_not_executed = [failed_with(SubmitError::Unavailable), failed_with(SubmitError::Overloaded)];
        assert_eq!(wrongly_applied_writes(&all_not_executed, |_, _| true).len(), 1);
        assert!(wrongly_applied_writes(&all_not_executed, |_, _| false).is_empty());
        let one_unknown = [failed_with(SubmitError::Unavailable), failed_with(SubmitError::OutcomeUnknown)];
        assert!(wrongly_applied_writes(&one_unknown, |_, _| true).is_empty());
    }
}
