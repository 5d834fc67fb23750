//! The recent changes of leader, as this node and its peers saw them. They are kept in memory only.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use engine::{ShardId, UnixMillis};

use super::ClusterView;
use crate::replica::departure::DepartureCause;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::request::LeaderTerm;

const CHANGES_MAX: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LeaderChange {
    pub shard: ShardId,
    pub from: LeaderTerm,
    pub to: LeaderTerm,
    /// When the first node learned of it, by that node's clock.
    pub at: UnixMillis,
    pub cause: Option<DepartureCause>,
}

impl LeaderChange {
    /// Returns whether `other` happened within the terms of this change.
    fn spans(&self, other: &LeaderChange) -> bool {
        self.shard == other.shard && self.from <= other.from && other.to <= self.to
    }
}

#[derive(Default)]
pub(super) struct LeaderChanges {
    last_leaders: BTreeMap<ShardId, LeaderTerm>,
    /// Newest first.
    changes: Vec<LeaderChange>,
}

impl LeaderChanges {
    fn add(&mut self, mut new: LeaderChange) {
        if let Some(same) = self.changes.iter().find(|known| known.spans(&new) && new.spans(known)) {
            new.at = new.at.min(same.at);
            new.cause = new.cause.max(same.cause);
        } else if self.changes.iter().any(|known| new.spans(known)) {
            // A node that was away sees several changes as one, and too late.
            return;
        }

        self.changes.retain(|known| !known.spans(&new));
        self.changes.push(new);
        self.changes.sort_by_key(|change| Reverse((change.at, change.to)));
        self.changes.truncate(CHANGES_MAX);
    }
}

impl ClusterView {
    /// Records a change if the reported leader of `shard` is another node than at the last call.
    pub(super) fn observe_leader(&self, shard: ShardId) {
        let Some(to) = self.reported_leader(shard) else { return };
        let last = self.lock_leader_changes().last_leaders.insert(shard, to);
        let Some(from) = last.filter(|last| last.node != to.node) else { return };

        let cause = self.replicas.get(shard).and_then(|replica| replica.expected_departure.take(from.node));
        let at = UnixMillis(ClockReading::now().wall_ms);
        self.lock_leader_changes().add(LeaderChange { shard, from, to, at, cause });
    }

    /// Returns the changes, newest first.
    pub(crate) fn leader_changes(&self) -> Vec<LeaderChange> {
        self.lock_leader_changes().changes.clone()
    }

    pub(crate) fn merge_leader_changes(&self, reported: &[LeaderChange]) {
        let mut changes = self.lock_leader_changes();
        for &change in reported.iter().take(CHANGES_MAX) {
            changes.add(change);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(from_term: u64, to_term: u64, at: u64, cause: Option<DepartureCause>) -> LeaderChange {
        let leader = |term| LeaderTerm { term, node: term };
        LeaderChange {
            shard: ShardId(0),
            from: leader(from_term),
            to: leader(to_term),
            at: UnixMillis(at),
            cause,
        }
    }

    fn merge(reports: impl IntoIterator<Item = LeaderChange>) -> Vec<LeaderChange> {
        let mut merged = LeaderChanges::default();
        for report in reports {
            merged.add(report);
        }
        merged.changes
    }

    #[test]
    fn reports_merge_into_the_earliest_time_and_the_best_known_cause_in_any_order() {
        let mut reports = [
            change(1, 2, 10, None),
            change(1, 2, 11, Some(DepartureCause::Disk)),
            change(1, 2, 12, Some(DepartureCause::Silent)),
            change(2, 3, 20, None),
            change(1, 3, 90, Some(DepartureCause::Silent)),
        ];
        for _ in 0..reports.len() {
            reports.rotate_left(1);
            assert_eq!(
                merge(reports),
                [change(2, 3, 20, None), change(1, 2, 10, Some(DepartureCause::Disk))]
            );
        }
    }

    #[test]
    fn only_the_newest_changes_are_kept() {
        let changes = merge((0..300).map(|term| change(term, term + 1, term, None)));

        assert_eq!(changes.len(), CHANGES_MAX);
        assert_eq!(changes[0].at, UnixMillis(299));
    }
}
