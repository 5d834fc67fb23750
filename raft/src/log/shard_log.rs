//! openraft's [`RaftLogStorage`] implementation for one shard.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::type_config::TypeConfigExt;

use super::doubt::Doubt;
use super::entry_range::{EntryRange, OutOfSequence};
use super::record::WalRecord;
use super::shard_state::{ShardLogState, SharedShardLogState, entry_bytes};
use super::write_queue::{SyncWaiter, WriteRequest, closed_error};
use super::writer_driver::WriterDriver;
use crate::types::{Entry, LogId, RaftTypes, Vote};

/// Bytes of write queue capacity to reserve for a record that holds no log entry, such as a vote.
const NON_ENTRY_BYTES: usize = 64;

/// Why the log appended none of the entries of a call.
#[derive(Debug, thiserror::Error)]
enum AppendRejection {
    #[error(transparent)]
    OutOfSequence(OutOfSequence),
    #[error("entry of {bytes} bytes exceeds the limit of {limit} bytes (about half a segment)")]
    EntryTooLarge { bytes: usize, limit: usize },
}

/// A handle to one shard's log. Clones share the log; openraft writes through one clone and reads through the
/// others.
///
/// A shard's changes take effect in memory immediately and reach the disk in the same order. `purge` and
/// `save_committed` do not wait for a sync, but their changes are durable before any later change is
/// acknowledged.
#[derive(Clone)]
pub struct ShardLog {
    pub(super) writer_driver: Arc<WriterDriver>,
    pub(super) shard: Arc<SharedShardLogState>,
}

impl ShardLog {
    /// Returns this node's latest vote, which may not be synced yet. No peer learns of a vote before it is
    /// visible here.
    pub fn vote(&self) -> Option<Vote> {
        self.shard.lock_state().vote
    }

    /// Like [`ShardLog::vote`], but returns `None` while this node may have forgotten a later vote. Only this vote may
    /// confirm a leader.
    pub fn certain_vote(&self) -> Option<Vote> {
        if self.doubt() == Some(Doubt::VotesAndEntries) { None } else { self.vote() }
    }

    /// Returns the id of the entry at `index`, unless the log has none or has purged it.
    pub fn log_id(&self, index: u64) -> Option<LogId> {
        self.shard.lock_state().entry_range.log_id(index)
    }

    /// Returns the id of the latest membership entry appended since the node started, even if that entry has
    /// since been removed from the log.
    pub fn latest_membership(&self) -> Option<LogId> {
        self.shard.lock_state().latest_membership
    }

    /// Returns the id of the last entry, even if it is purged.
    pub fn last_log_id(&self) -> Option<LogId> {
        self.shard.lock_state().entry_range.last_log_id()
    }

    /// Returns whether damage keeps the entries after `prev` from being sent to a follower.
    pub(crate) fn is_unreadable_after(&self, prev: Option<LogId>) -> bool {
        self.shard.lock_state().unreadable_from == Some(prev.map_or(0, |prev| prev.index + 1))
    }

    pub(crate) fn latest_sync_time(&self) -> Duration {
        self.writer_driver.log_state.counters.latest_sync_time()
    }

    /// Counts the frames of all shards.
    pub(crate) fn written_frame_count(&self) -> u64 {
        self.writer_driver.log_state.counters.frames_written()
    }

    /// Durably removes everything but the vote, so that the log can start again at any index. No openraft
    /// group may be using the log.
    pub async fn reset(&self) -> io::Result<()> {
        let is_empty = {
            let state = self.shard.lock_state();
            state.entry_range == EntryRange::default() && state.committed.is_none()
        };
        if is_empty { Ok(()) } else { self.update_and_sync(WalRecord::Reset, ShardLogState::reset).await }
    }

    /// Writes the commit index, even if it is unchanged, and waits until it is synced.
    pub async fn write_commit_index(&self) -> io::Result<()> {
        let (sender, synced) = RaftTypes::oneshot();
        let waiter = self.reserve_queue_capacity(NON_ENTRY_BYTES, Some(IOFlushed::signal(sender))).await?;
        self.writer_driver.log_state.update_shard(&self.shard, |state| {
            let request = self.write_request(WalRecord::Committed(state.committed), 0, Some(waiter));
            self.writer_driver.log_state.queue.push([request]);
        });
        self.writer_driver.trigger_write();
        synced.await.map_err(|_| closed_error())?
    }

    /// Atomically applies `update` to the in-memory state and queues `record` for writing. If the commit
    /// index has changed, a record with the new index is queued before `record`.
    ///
    /// The commit index needs no sync of its own, because it only tells the node how many entries it can
    /// reapply at startup. The commit record must keep its place among the shard's other records, or recovery
    /// could mark the wrong entries as committed.
    fn update_and_enqueue(
        &self,
        waiter: SyncWaiter,
        record: WalRecord,
        update: impl FnOnce(&mut ShardLogState),
    ) {
        self.writer_driver.log_state.update_shard(&self.shard, |state| {
            update(state);
            let request = self.write_request(record, 0, Some(waiter));
            self.writer_driver
                .log_state
                .queue
                .push(self.take_commit_request(state).into_iter().chain([request]));
        });
        self.writer_driver.trigger_write();
    }

    /// Updates the shard, queues a record that has no entry, and waits until it is synced.
    async fn update_and_sync(
        &self,
        record: WalRecord,
        update: impl FnOnce(&mut ShardLogState),
    ) -> io::Result<()> {
        let (sender, synced) = RaftTypes::oneshot();
        let waiter = self.reserve_queue_capacity(NON_ENTRY_BYTES, Some(IOFlushed::signal(sender))).await?;
        self.update_and_enqueue(waiter, record, update);
        synced.await.map_err(|_| closed_error())?
    }

    /// Returns a request to write the commit index, if the index has changed since it was last queued.
    fn take_commit_request(&self, state: &mut ShardLogState) -> Option<WriteRequest> {
        let is_dirty = std::mem::take(&mut state.is_committed_dirty);
        is_dirty.then(|| self.write_request(WalRecord::Committed(state.committed), 0, None))
    }

    fn write_request(&self, record: WalRecord, append_id: u64, waiter: Option<SyncWaiter>) -> WriteRequest {
        WriteRequest { shard: Arc::clone(&self.shard), record, append_id, waiter }
    }

    async fn reserve_queue_capacity(
        &self,
        bytes: usize,
        callback: Option<IOFlushed<RaftTypes>>,
    ) -> io::Result<SyncWaiter> {
        match self.writer_driver.log_state.queue.reserve(bytes).await {
            Ok(permit) => Ok(SyncWaiter::new(callback, permit)),
            Err(error) => {
                if let Some(callback) = callback {
                    callback.io_completed(Err(closed_error()));
                }
                Err(error)
            }
        }
    }

    /// Atomically makes `entries` readable and queues them. Appends none if they are out of sequence.
    fn enqueue_entries(&self, entries: Vec<Entry>, waiter: SyncWaiter) -> io::Result<()> {
        let mut waiter = Some(waiter);
        let mut requests = Vec::with_capacity(entries.len() + 1);
        let result: Result<(), OutOfSequence> =
            self.writer_driver.log_state.update_shard(&self.shard, |state| {
                // Check all entries before the first is appended, so that a refused call changes nothing.
                state.entry_range.check_contiguous(entries.iter().map(|entry| entry.log_id))?;
                requests.extend(self.take_commit_request(state));

                // Records are synced in order, so the sync of the last entry covers the whole call.
                let last_pos = entries.len() - 1;
                for (pos, entry) in entries.into_iter().enumerate() {
                    let record = WalRecord::Append(entry.clone());
                    let append_id = state.append(entry).expect("entries were checked to be contiguous");
                    requests.push(self.write_request(record, append_id, waiter.take_if(|_| pos == last_pos)));
                }

                // Queue them under the shard's lock, or another change could reach the disk in a different
                // order than it had in memory.
                self.writer_driver.log_state.queue.push(requests.drain(..));
                Ok(())
            });

        match result {
            Ok(()) => {
                debug_assert!(waiter.is_none(), "the waiter is queued with the last entry");
                self.writer_driver.trigger_write();
                Ok(())
            }
            Err(error) => Err(self.reject_append(waiter, AppendRejection::OutOfSequence(error))),
        }
    }

    fn reject_append(&self, waiter: Option<SyncWaiter>, reason: AppendRejection) -> io::Error {
        let error =
            || io::Error::new(io::ErrorKind::InvalidInput, format!("shard {}: {reason}", self.shard.id));
        if let Some(waiter) = waiter {
            waiter.complete(Err(error()));
        }
        error()
    }
}

impl RaftLogStorage<RaftTypes> for ShardLog {
    type LogReader = ShardLog;

    async fn get_log_state(&mut self) -> io::Result<LogState<RaftTypes>> {
        let state = self.shard.lock_state();
        Ok(LogState {
            last_purged_log_id: state.entry_range.last_purged,
            last_log_id: state.entry_range.last_log_id(),
        })
    }

    async fn get_log_reader(&mut self) -> ShardLog {
        self.clone()
    }

    /// Returns once the vote is synced.
    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        #[cfg(feature = "injected-bugs")]
        if primitives::injected_bugs::is_active(primitives::injected_bugs::Bug::VoteNotPersisted) {
            self.shard.lock_state().vote = Some(*vote);
            return Ok(());
        }
        self.update_and_sync(WalRecord::Vote(*vote), |state| state.vote = Some(*vote)).await
    }

    /// Does no I/O. The commit index is written with the shard's next record.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let mut state = self.shard.lock_state();
        state.committed = committed;
        state.is_committed_dirty = true;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.shard.lock_state().committed)
    }

    /// Makes the entries readable before returning. The log writer calls `callback` once they are synced.
    /// Waits while the write queue is full.
    async fn append<I>(&mut self, entries: I, callback: IOFlushed<RaftTypes>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        if entries.is_empty() {
            callback.io_completed(Ok(()));
            return Ok(());
        }

        let bytes = entries.iter().map(entry_bytes).sum();
        let waiter = self.reserve_queue_capacity(bytes, Some(callback)).await?;

        // A record cannot span segments. If one that fits in none reached the writer, it would stop the log
        // for every shard.
        let largest_entry_bytes = entries.iter().map(entry_bytes).max().unwrap_or_default();
        let limit = self.writer_driver.log_state.options.entry_bytes_max();
        if largest_entry_bytes > limit {
            let reason = AppendRejection::EntryTooLarge { bytes: largest_entry_bytes, limit };
            return Err(self.reject_append(Some(waiter), reason));
        }

        self.enqueue_entries(entries, waiter)
    }

    /// Returns once the truncation is synced. Otherwise a snapshot that replaces the truncated entries could
    /// become durable first. After a crash, those entries would reappear and conflict with the snapshot.
    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.update_and_sync(WalRecord::TruncateAfter(last), |state| state.truncate_after(last)).await
    }

    async fn purge(&mut self, last: LogId) -> io::Result<()> {
        let waiter = self.reserve_queue_capacity(NON_ENTRY_BYTES, None).await?;
        self.update_and_enqueue(waiter, WalRecord::Purge(last), |state| state.purge(last));
        Ok(())
    }
}
