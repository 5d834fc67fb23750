//! Opens and closes a node's write-ahead log and provides per-shard handles.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use primitives::ShardId;
use tokio::sync::watch;

use super::allocator::SegmentAllocator;
use super::driver::WriterDriver;
use super::error::Error;
use super::high_water_mark::SegmentHighWaterMark;
use super::options::Options;
use super::recovery::{RecoveredLog, recover};
use super::segment::{self, Segment};
use super::segment_pool::SegmentPool;
use super::shard_log::ShardLog;
use super::shared::SharedLogState;
use super::shutdown_marker::CleanShutdownMarker;
use super::stats::Stats;
use super::writer::{ResumeState, Writer};
use crate::blocking;
use crate::disk::Disk;

/// A node's write-ahead log, shared by all of its shards. Dropping the log closes it like [`Log::close`], but
/// blocks the thread.
pub struct Log {
    driver: Arc<WriterDriver>,
}

impl Log {
    /// Opens the log in `dir`, creating the directory and the first segment if needed.
    ///
    /// The caller must have exclusive use of the directory; see [`crate::data_dir::DataDir`]. Blocks while it
    /// reads every segment, which takes about one second per gigabyte.
    ///
    /// # Errors
    /// Fails if synced data is corrupt or missing (the error names the file and offset), if the log does not
    /// end where it did at a clean shutdown, if the options are invalid, or on an I/O error.
    pub fn open(disk: Arc<dyn Disk>, dir: &Path, options: Options) -> Result<Log, Error> {
        options.validate()?;
        disk.create_dir(dir).map_err(Error::io("create", dir))?;
        let recovered = recover(&*disk, dir)?;
        let marker = CleanShutdownMarker::new(Arc::clone(&disk), dir);
        marker.check(recovered.end, recovered.torn_at)?;
        let RecoveredLog { mut replay, mut segments, mut preallocated, mut offset, end, torn_at } = recovered;
        warn_if_torn(dir, torn_at);
        let last_used_number = segments.back().map_or(0, |segment| segment.number);
        let newest_number = |preallocated: &VecDeque<Segment>| {
            preallocated.back().map_or(last_used_number, |segment| segment.number)
        };
        let mut high_water_mark = SegmentHighWaterMark::open(&*disk, dir, newest_number(&preallocated))?;
        if preallocated.iter().any(|segment| segment.size_bytes != options.segment_bytes) {
            high_water_mark.write(last_used_number)?;
            remove_preallocated(&*disk, dir, &mut preallocated)?;
        }
        let next_number = newest_number(&preallocated) + 1;
        let mut allocator = SegmentAllocator::open(
            Arc::clone(&disk),
            dir,
            options.segment_bytes,
            next_number,
            high_water_mark,
        )?;
        if segments.is_empty() {
            let _bypass = allocator.throttle_bypass().engage();
            let first = preallocated.pop_front().map_or_else(|| allocator.allocate(), Ok)?;
            segments.push_back(Arc::new(first));
            offset = segment::PAGE_BYTES;
        }
        let shared = SharedLogState::new(options, replay.build_shards(dir)?);
        // The marker records where the log ended at shutdown. Remove it before a write moves that end.
        marker.remove()?;
        let pool = SegmentPool::start(allocator, preallocated, Arc::clone(&shared))?;
        let next_sequence = replay.next_sequence.unwrap_or(1);
        let end = end.filter(|_| torn_at.is_none());
        let resume_state =
            ResumeState { segments, offset, next_sequence, end, written_states: replay.written_states };
        let writer = Writer::new(Arc::clone(&shared), pool, marker, resume_state);
        let driver = Arc::new(WriterDriver::start(shared, writer, dir)?);
        #[cfg(feature = "simulation")]
        driver.spawn_deferred_writer();
        Ok(Log { driver })
    }

    /// Returns the log of shard `id`. A new shard's log is empty. Only one openraft instance at a time may
    /// write to a shard's log.
    pub fn shard(&self, id: ShardId) -> ShardLog {
        ShardLog { shard: self.driver.shared.shard(id), driver: Arc::clone(&self.driver) }
    }

    pub fn entry_bytes_max(&self) -> usize {
        self.driver.shared.options.entry_bytes_max()
    }

    /// Subscribes to the error that currently prevents allocating the next segment, if any.
    ///
    /// While there is an error, allocation is retried every second and writes continue in the current
    /// segment. The log fails if that segment fills up.
    pub fn watch_allocation_error(&self) -> watch::Receiver<Option<Arc<str>>> {
        self.driver.shared.watch_allocation_error()
    }

    pub fn stats(&self) -> Stats {
        self.driver.shared.stats()
    }

    /// Writes and syncs the queued records and each shard's latest commit index, then stops the log's
    /// threads. Later writes to its shards fail.
    ///
    /// A write failure is reported through [`Options::on_fatal`]. If the writes succeed, a marker file
    /// records where the log ends. The next [`Log::open`] fails if the log ends elsewhere.
    pub async fn close(self) {
        let closing = blocking::run(move || drop(self));
        if let Err(error) = closing.await {
            tracing::error!("failed to close the log: {error}");
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.driver.close();
    }
}

fn warn_if_torn(dir: &Path, torn_at: Option<(u64, u32)>) {
    if let Some((number, offset)) = torn_at {
        let path = segment::file_path(dir, number);
        tracing::warn!(
            "discarding torn final frame at byte {offset} of {}; it was never acknowledged",
            path.display()
        );
    }
}

/// Removes unused preallocated segments, newest first, so that a crash cannot leave a gap.
fn remove_preallocated(
    disk: &dyn Disk,
    dir: &Path,
    preallocated: &mut VecDeque<Segment>,
) -> Result<(), Error> {
    while let Some(segment) = preallocated.pop_back() {
        disk.remove(&segment.path).map_err(Error::io("remove", &segment.path))?;
        disk.sync_dir(dir).map_err(Error::sync(dir))?;
    }
    Ok(())
}
