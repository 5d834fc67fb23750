//! Reads the log of a stopped node without changing it.

use std::io;
use std::path::Path;
use std::sync::Arc;

use primitives::ShardId;

use super::error::Error;
use super::high_water_mark::SegmentHighWaterMark;
use super::replay::ReplayState;
use super::segment::{self, Segment};
use super::shutdown_marker::CleanShutdownMarker;
use super::{entry_loading, recovery};
use crate::disk::ReadOnlyDisk;
use crate::types::{Entry, LogId};

/// The part of a log before its first damage. The node's log once was exactly that, so a backup can use it.
/// The node must not vote with it, because it may lack acknowledged entries.
#[derive(Default)]
pub struct StoppedLog(ReplayState);

impl StoppedLog {
    /// Reads the log in `dir`. Also returns the error that ended the reading early, if any.
    pub fn read(dir: &Path) -> (StoppedLog, Option<Error>) {
        let mut segments = Vec::new();
        let opened = segment::list_numbers(&ReadOnlyDisk, dir).and_then(|numbers| {
            numbers.into_iter().try_for_each(|number| {
                Segment::open(&ReadOnlyDisk, dir, number).map(|segment| segments.push(Arc::new(segment)))
            })
        });

        let marker = CleanShutdownMarker::new(Arc::new(ReadOnlyDisk), dir);
        let (state, scanned) = recovery::replay_until_damage(&ReadOnlyDisk, dir, &segments, &marker);

        // A log without its newest segments reads as an intact, shorter log. Only the high-water mark reveals
        // that.
        let newest_segment = segments.last().map_or(0, |segment| segment.number);
        let missing_segment = SegmentHighWaterMark::open(&ReadOnlyDisk, dir, newest_segment)
            .err()
            .filter(|error| matches!(error, Error::MissingSegment { .. }));
        (StoppedLog(state), opened.and(scanned).err().or(missing_segment))
    }

    /// Returns the last entry that the node had recorded as committed.
    pub fn committed(&self, shard: ShardId) -> Option<LogId> {
        self.0.written_metadata_by_shard.get(&shard)?.committed
    }

    pub fn last_log_id(&self, shard: ShardId) -> Option<LogId> {
        self.0.written_metadata_by_shard.get(&shard)?.entry_range.last_log_id()
    }

    /// Returns the ids of the consecutive entries that continue a snapshot.
    pub fn ids_after(&self, shard: ShardId, snapshot_end: Option<LogId>) -> impl Iterator<Item = LogId> {
        // A node can stop between receiving a snapshot and removing the entries that conflict with it.
        let metadata =
            self.0.written_metadata_by_shard.get(&shard).filter(|_| self.last_log_id(shard) > snapshot_end);
        (snapshot_end.map_or(0, |end| end.index + 1)..)
            .map_while(move |index| self.0.location(shard, index).and(metadata?.entry_range.log_id(index)))
    }

    pub fn entry(&self, shard: ShardId, index: u64) -> io::Result<Entry> {
        entry_loading::read_entry(shard, index, self.0.location(shard, index).ok_or(io::ErrorKind::NotFound)?)
    }
}
