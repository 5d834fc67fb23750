//! Checks I7 for idempotency keys.
//!
//! A key has at most one effect and one successful response. A different body under the same key is refused
//! without effect. Once a request is refused, no earlier request with the same key and body may be granted.

use std::collections::{BTreeMap, BTreeSet};

use engine::{Command, Refusal, ShardId};
use node::shard::request::ShardOp;

use super::attempt;
use super::checker::InvariantChecker;
use super::history::OpRecord;
use super::write_id::WriteId;

/// Returns the violations among requests that have an idempotency key.
pub(super) fn violations(records: &[OpRecord], checker: &InvariantChecker) -> Vec<String> {
    let mut by_scope: BTreeMap<(ShardId, String), Vec<&OpRecord>> = BTreeMap::new();
    for record in records {
        if let Some(scope) = record.scope() {
            let name = format!("{} {} {}", scope.principal, scope.route, scope.key);
            by_scope.entry((record.shard, name)).or_default().push(record);
        }
    }
    let check_key = |((shard, name), records): (&(ShardId, String), &Vec<&OpRecord>)| {
        let key_violations = violations_for_key(records, &checker.reference(*shard).writes);
        key_violations.into_iter().map(|violation| format!("I7: key {name} {violation}")).collect::<Vec<_>>()
    };
    by_scope.iter().flat_map(check_key).collect()
}

fn violations_for_key(records: &[&OpRecord], writes: &BTreeMap<WriteId, u64>) -> Vec<String> {
    let mut violations = Vec::new();
    let is_granted =
        |record: &&&OpRecord| intended_write(record).is_some_and(|write| writes.contains_key(&write));
    let granted: Vec<&&OpRecord> = records.iter().filter(is_granted).collect();
    let applied: BTreeSet<WriteId> = granted.iter().filter_map(|record| intended_write(record)).collect();
    if applied.len() > 1 {
        violations.push(format!("caused several writes: {applied:?}"));
    }
    let acknowledged: BTreeSet<WriteId> =
        records.iter().filter_map(|record| record.acknowledged_write()).collect();
    if acknowledged.len() > 1 {
        violations.push(format!("was acknowledged with different writes: {acknowledged:?}"));
    }
    for granted in granted {
        violations.extend(records.iter().filter_map(|record| check_against_granted(record, granted)));
    }
    let bodies: BTreeSet<String> = records.iter().map(|record| body(record)).collect();
    if bodies.len() == 1 && records.iter().any(|record| record.refusal() == Some(&Refusal::KeyReused)) {
        violations.push(format!("was refused as reused, but all its requests had the same body: {bodies:?}"));
    }
    violations
}

/// Checks a request against the granted request with the same key.
fn check_against_granted(record: &OpRecord, granted: &OpRecord) -> Option<String> {
    let is_same_body = body(record) == body(granted);
    if !is_same_body && record.acknowledged_write().is_some() {
        return Some(format!(
            "acknowledged {:?} for request {}, but was granted for request {}",
            record.acknowledged_write(),
            body(record),
            body(granted)
        ));
    }
    let refusal = record.refusal().filter(|refusal| **refusal != Refusal::KeyReused)?;
    (is_same_body && record.arrived_at() > granted.arrived_at()).then(|| {
        format!(
            "was granted for the request that arrived at {:?}, although the later one at {:?} was refused: \
             {refusal:?}",
            granted.arrived_at(),
            record.arrived_at()
        )
    })
}

/// Returns the write that this request would cause. Its id distinguishes the request from others with the
/// same key.
pub(super) fn intended_write(record: &OpRecord) -> Option<WriteId> {
    match &record.op {
        ShardOp::Command(Command::AdjustStock(adjust), _) => Some(WriteId::Adjusted(adjust.id)),
        ShardOp::Command(Command::ChangeStock(change), _) => Some(WriteId::Adjusted(change.id)),
        ShardOp::Command(Command::Refund(refund), _) => Some(WriteId::Refunded(refund.id)),
        op => attempt::from_op(op).map(|reserve| WriteId::Reserved(reserve.reservation)),
    }
}

/// Describes the request's body, without the ids that differ between retries.
fn body(record: &OpRecord) -> String {
    match &record.op {
        ShardOp::Command(Command::AdjustStock(adjust), _) => {
            format!("{} of {}", adjust.delta, adjust.product)
        }
        ShardOp::Command(Command::Refund(refund), _) => {
            format!("{:?} of {}, restocked: {}", refund.amount, refund.order, refund.restock)
        }
        ShardOp::Command(Command::Pay(pay), _) => format!("{} by {:?}", pay.reservation, pay.params),
        ShardOp::Command(Command::Purchase(purchase), _) => {
            let reserve = &purchase.reserve;
            format!("{} of {} by {:?}", reserve.quantity, reserve.product, purchase.params)
        }
        op => attempt::from_op(op)
            .map_or_else(String::new, |reserve| format!("{} of {}", reserve.quantity, reserve.product)),
    }
}
