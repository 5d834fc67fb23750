//! Per-shard checkpoints of the write-ahead log. Each segment file starts with a checkpoint of every shard,
//! so that replay at startup does not need older segments.

use bincode::{Decode, Encode};

use super::entry_range::EntryRange;
use crate::types::LogId;
use crate::wire_types;

/// The state of a shard's log at the start of a segment: the result of replaying all earlier records, without
/// the entries themselves.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Checkpoint {
    vote: Option<wire_types::Vote>,
    committed: Option<wire_types::LogId>,
    purged: Option<wire_types::LogId>,
    first_index: u64,
    next_index: u64,
    /// The first log id of each sequence of consecutive entries from the same leader.
    leader_run_starts: Vec<wire_types::LogId>,
}

impl Checkpoint {
    pub(super) fn new(
        vote: Option<wire_types::Vote>,
        committed: Option<LogId>,
        entry_range: &EntryRange,
    ) -> Checkpoint {
        let run_starts =
            entry_range.leader_runs.iter().map(|&(index, leader_id)| LogId { leader_id, index }.into());
        Checkpoint {
            vote,
            committed: committed.map(Into::into),
            purged: entry_range.last_purged.map(Into::into),
            first_index: entry_range.first_index,
            next_index: entry_range.next_index,
            leader_run_starts: run_starts.collect(),
        }
    }

    pub(super) fn vote(&self) -> Option<wire_types::Vote> {
        self.vote
    }

    pub(super) fn committed(&self) -> Option<LogId> {
        self.committed.map(Into::into)
    }

    pub(super) fn entry_range(&self) -> EntryRange {
        let leader_runs =
            self.leader_run_starts.iter().map(|&id| LogId::from(id)).map(|id| (id.index, id.leader_id));
        EntryRange {
            last_purged: self.purged.map(Into::into),
            first_index: self.first_index,
            next_index: self.next_index,
            leader_runs: leader_runs.collect(),
        }
    }
}
