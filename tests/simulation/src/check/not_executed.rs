//! Checks that a request which got a "not executed" error had no effect, so that the buyer can safely buy
//! elsewhere. Violations are reported as invariant I7 of `docs/reliability.md`.

use std::collections::BTreeMap;

use engine::{ShardId, SubmitError};

use super::checker::InvariantChecker;
use super::history::OpRecord;
use super::idempotency;
use super::write_id::WriteId;
use crate::machine::ClientResult;

/// Returns the writes that were applied although every request for them was reported as not executed.
pub(super) fn violations(records: &[OpRecord], checker: &InvariantChecker) -> Vec<String> {
    find_applied_writes(records, |shard, write| checker.reference(shard).writes.contains_key(write))
}

fn find_applied_writes(records: &[OpRecord], is_applied: impl Fn(ShardId, &WriteId) -> bool) -> Vec<String> {
    let mut by_write: BTreeMap<(ShardId, WriteId), Vec<&OpRecord>> = BTreeMap::new();
    for record in records {
        if let Some(write) = idempotency::intended_write(record) {
            by_write.entry((record.shard, write)).or_default().push(record);
        }
    }
    let offending = by_write.into_iter().filter(|((shard, write), records)| {
        records.iter().all(|record| was_reported_not_executed(record)) && is_applied(*shard, write)
    });
    offending
        .map(|((_, write), _)| {
            format!("I7: {write:?} was applied, but was reported to the client as not executed")
        })
        .collect()
}

fn was_reported_not_executed(record: &OpRecord) -> bool {
    matches!(record.result, Some(ClientResult::Failed(SubmitError::Overloaded | SubmitError::Unavailable)))
}

#[cfg(test)]
mod tests {
    use engine::command::AdjustStock;
    use engine::{AdjustmentId, Command};
    use node::shard::request::ShardOp;

    use super::*;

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
    fn detects_applied_write_reported_as_not_executed() {
        let all_not_executed = [failed_with(SubmitError::Unavailable), failed_with(SubmitError::Overloaded)];
        assert_eq!(find_applied_writes(&all_not_executed, |_, _| true).len(), 1);
        assert!(find_applied_writes(&all_not_executed, |_, _| false).is_empty());
        let one_unknown = [failed_with(SubmitError::Unavailable), failed_with(SubmitError::OutcomeUnknown)];
        assert!(find_applied_writes(&one_unknown, |_, _| true).is_empty());
    }
}
