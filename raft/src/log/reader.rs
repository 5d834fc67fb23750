//! openraft's [`RaftLogReader`] implementation for one shard.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds, RangeInclusive};

use futures_util::{Stream, TryStreamExt, stream};
use openraft::OptionalSend;
use openraft::storage::RaftLogReader;

use super::entry_loading;
use super::options::WriteMode;
use super::shard_log::ShardLog;
use super::shard_state::{EntrySource, ShardLogState, entry_bytes};
use crate::blocking;
use crate::types::{Entry, LogId, RaftTypes, Vote};

/// The size limit for one call of [`RaftLogReader::limited_get_log_entries`] and for one batch of
/// `entries_stream`. A single entry that exceeds the limit is still returned.
const READ_BYTES_MAX: usize = 4 << 20;

impl ShardLog {
    /// Reads the available entries in `from..to`, in order, up to `bytes_max` bytes. The first entry is
    /// returned even if it exceeds the limit.
    async fn read_entries(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let sources = locate_entries(&self.shard.lock_state(), from, to, bytes_max);
        let cached_count = sources.iter().filter(|source| matches!(source, EntrySource::Cached(_))).count();
        let uncached_count = sources.len() - cached_count;
        self.writer_driver.log_state.counters.record_rereads(uncached_count);
        let shard = self.shard.id;
        if uncached_count == 0 || self.writer_driver.log_state.options.write_mode == WriteMode::CallerThread {
            return entry_loading::load_entries(shard, sources);
        }
        blocking::run(move || entry_loading::load_entries(shard, sources)).await?
    }

    /// Reads the next batch for `entries_stream`. The batch is empty at the end of the range or of the log.
    /// The first batch skips entries that were removed from the log. For a later batch, a removed entry is an
    /// error.
    async fn next_batch(&self, from: u64, to: u64, is_later_batch: bool) -> io::Result<Vec<Entry>> {
        let entries = self.read_entries(from, to, READ_BYTES_MAX).await?;
        if is_later_batch && entries.first().is_some_and(|first| first.log_id.index != from) {
            let message = format!("shard {}: entry {from} was removed during the read", self.shard.id);
            return Err(io::Error::other(message));
        }
        Ok(entries)
    }
}

/// Finds each entry in the cache or in a segment. It does no I/O, because the caller holds the shard's lock.
fn locate_entries(state: &ShardLogState, from: u64, to: u64, bytes_max: usize) -> Vec<EntrySource> {
    let mut bytes = 0;
    let mut sources = Vec::new();
    for index in from.max(state.entry_range.first_index)..to.min(state.entry_range.next_index) {
        let source = state.find_entry(index).expect("every index in the log's range has an entry");
        bytes += match &source {
            EntrySource::Cached(entry) => entry_bytes(entry),
            EntrySource::Stored(_, location) => location.record_bytes as usize,
        };
        if bytes > bytes_max && !sources.is_empty() {
            break;
        }
        sources.push(source);
    }
    sources
}

/// Converts `range` to the bounds of a half-open range.
fn to_half_open_bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(from) => *from,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(to) => *to,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

impl RaftLogReader<RaftTypes> for ShardLog {
    /// Reads uncached entries from segments on a blocking thread.
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = to_half_open_bounds(&range);
        self.read_entries(from, to, usize::MAX).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.shard.lock_state().vote)
    }

    /// Only replication calls this. An error would stop the group, so a failed read returns no entries, which openraft
    /// tolerates. The follower gets a snapshot once the node has purged the damaged segment.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let entries = self.read_entries(start, end, READ_BYTES_MAX).await;
        if entries.is_err() {
            self.shard.lock_state().unreadable_from = Some(start);
        }
        Ok(entries.unwrap_or_default())
    }

    /// Reads a few megabytes at a time. openraft collects the whole stream, but the replay at startup does not.
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = to_half_open_bounds(&range);
        let log = self.clone();
        let batches = stream::try_unfold((log, from, false), move |(log, next, is_later_batch)| async move {
            let entries = log.next_batch(next, to, is_later_batch).await?;
            let next = entries.last().map(|last| last.log_id.index + 1);
            Ok::<_, io::Error>(next.map(|next| (entries, (log, next, true))))
        });
        Box::pin(batches.map_ok(|entries| stream::iter(entries.into_iter().map(Ok))).try_flatten())
    }

    /// Needs no I/O, because the shard's in-memory state records the leader of each entry.
    async fn get_key_log_ids(&mut self, range: RangeInclusive<LogId>) -> io::Result<Vec<LogId>> {
        let first = *range.start();
        let last = *range.end();
        Ok(self.shard.lock_state().entry_range.last_log_id_per_leader(first.index, last.index))
    }
}
