//! An in-memory Raft log for tests. Its contents survive a restart of the node, as they would on a disk.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use raft::types::{Entry, LogId, RaftTypes, Vote};

#[derive(Clone, Default)]
pub(crate) struct MemoryLog {
    contents: Arc<Mutex<LogContents>>,
}

#[derive(Default)]
struct LogContents {
    vote: Option<Vote>,
    last_committed: Option<LogId>,
    last_purged: Option<LogId>,
    entries: BTreeMap<u64, Entry>,
    /// Flush callbacks that are withheld while flushes are paused.
    pending_flushes: Option<Vec<IOFlushed<RaftTypes>>>,
}

impl MemoryLog {
    fn contents(&self) -> MutexGuard<'_, LogContents> {
        self.contents.lock().unwrap()
    }

    /// Returns the first index that has not been purged.
    pub(crate) fn first_index(&self) -> Option<u64> {
        self.contents().entries.keys().next().copied()
    }

    /// Stops reporting appends as durable.
    pub(crate) fn pause_flushes(&self) {
        self.contents().pending_flushes.get_or_insert_default();
    }

    /// Reports all pending appends as durable, and stops withholding later ones.
    pub(crate) fn resume_flushes(&self) {
        let pending_flushes = self.contents().pending_flushes.take();
        pending_flushes.into_iter().flatten().for_each(|callback| callback.io_completed(Ok(())));
    }

    pub(crate) fn entries(&self) -> Vec<Entry> {
        self.contents().entries.values().cloned().collect()
    }
}

impl RaftLogReader<RaftTypes> for MemoryLog {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        Ok(self.contents().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.contents().vote)
    }
}

impl RaftLogStorage<RaftTypes> for MemoryLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<RaftTypes>> {
        let contents = self.contents();
        let last = contents.entries.values().next_back().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: contents.last_purged, last_log_id: last.or(contents.last_purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.contents().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.contents().last_committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.contents().last_committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<RaftTypes>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut contents = self.contents();
        contents.entries.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        match &mut contents.pending_flushes {
            Some(pending_flushes) => pending_flushes.push(callback),
            None => callback.io_completed(Ok(())),
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.contents().entries.split_off(&last.map_or(0, |last| last.index + 1));
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let mut contents = self.contents();
        contents.entries = contents.entries.split_off(&(upto.index + 1));
        contents.last_purged = Some(upto);
        Ok(())
    }
}
