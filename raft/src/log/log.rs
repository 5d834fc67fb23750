//! Opens and closes a node's write-ahead log and provides per-shard handles.

use std::collections::VecDeque;
use std::io;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use primitives::ShardId;
use tokio::sync::watch;

use super::doubt::Doubts;
use super::error::Error;
use super::high_water_mark::SegmentHighWaterMark;
use super::options::Options;
use super::recovery::{RecoveredLog, recover};
use super::segment::{self, Segment};
use super::segment_allocator::SegmentAllocator;
use super::segment_pool::SegmentPool;
use super::shard_log::ShardLog;
use super::shared_state::SharedLogState;
use super::shutdown_marker::CleanShutdownMarker;
use super::stats::Stats;
use super::writer::{ResumeState, Writer};
use super::writer_driver::WriterDriver;
use crate::blocking;
use crate::disk::Disk;

/// A node's write-ahead log, shared by all of its shards. Dropping the log closes it like [`Log::close`], but
/// blocks the thread.
pub struct Log(LogHandle);

impl Deref for Log {
    type Target = LogHandle;

    fn deref(&self) -> &LogHandle {
        &self.0
    }
}

/// A handle for watching and maintaining the log. It does not keep the log open.
#[derive(Clone)]
pub struct LogHandle {
    pub(super) driver: Arc<WriterDriver>,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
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

        let mut recovered = recover(&*disk, dir)?;
        let shutdown_marker = CleanShutdownMarker::new(Arc::clone(&disk), dir);
        shutdown_marker.check_log_end(recovered.end, recovered.torn_frame_position)?;
        let shard_states = recovered.replay_state.build_shard_log_states(dir)?;

        let last_used_segment_number = recovered.segments.back().map_or(0, |segment| segment.number);
        let newest_segment_number = |preallocated: &VecDeque<Segment>| {
            preallocated.back().map_or(last_used_segment_number, |segment| segment.number)
        };
        let mut high_water_mark =
            SegmentHighWaterMark::open(&*disk, dir, newest_segment_number(&recovered.preallocated_segments))?;

        let was_closed = shutdown_marker.exists()?;
        // This overwrites a damaged last frame, so it follows every check that can refuse the log.
        let doubts = Doubts::open(Arc::clone(&disk), dir, &recovered, was_closed)?;
        let RecoveredLog {
            replay_state,
            mut segments,
            mut preallocated_segments,
            mut next_frame_offset,
            end,
            ..
        } = recovered;

        // The configured size has changed, and the limit on entries assumes the new size. Lower the mark
        // before removing the files, or a crash in between would make them look lost.
        if preallocated_segments.iter().any(|segment| segment.size_bytes != options.segment_bytes) {
            high_water_mark.write(last_used_segment_number)?;
            remove_preallocated_segments(&*disk, dir, &mut preallocated_segments)?;
        }

        let next_segment_number = newest_segment_number(&preallocated_segments) + 1;
        let mut allocator = SegmentAllocator::open(
            Arc::clone(&disk),
            dir,
            options.segment_bytes,
            next_segment_number,
            high_water_mark,
        )?;

        if segments.is_empty() {
            // Throttling protects the log's syncs. There are none yet, so it would only slow the start.
            let _bypass = allocator.throttle_bypass().engage();
            let first = preallocated_segments.pop_front().map_or_else(|| allocator.allocate(), Ok)?;
            segments.push_back(Arc::new(first));
            next_frame_offset = segment::PAGE_BYTES;
        }

        let shared = SharedLogState::new(options, shard_states);
        // The marker records where the log ended at shutdown. Remove it before a write moves that end.
        shutdown_marker.remove()?;
        let pool = SegmentPool::start(allocator, preallocated_segments, Arc::clone(&shared))?;

        let next_sequence = replay_state.next_sequence.unwrap_or(1);
        let resume_state = ResumeState {
            segments,
            next_frame_offset,
            next_sequence,
            log_end: end,
            written_metadata_by_shard: replay_state.written_metadata_by_shard,
        };

        let writer = Writer::new(Arc::clone(&shared), pool, shutdown_marker, resume_state);
        let driver = Arc::new(WriterDriver::start(shared, doubts, writer, dir)?);
        #[cfg(feature = "simulation")]
        driver.spawn_deferred_writer();
        Ok(Log(LogHandle { driver, disk, dir: dir.to_owned() }))
    }

    /// Returns the log of shard `id`. A new shard's log is empty. Only one openraft instance at a time may
    /// write to a shard's log.
    pub fn shard(&self, id: ShardId) -> ShardLog {
        ShardLog { shard: self.driver.log_state.shard(id), writer_driver: Arc::clone(&self.driver) }
    }

    pub fn entry_bytes_max(&self) -> usize {
        self.driver.log_state.options.entry_bytes_max()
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

impl LogHandle {
    /// Subscribes to the error that currently prevents allocating the next segment, if any.
    ///
    /// While there is an error, allocation is retried every second and writes continue in the current
    /// segment. The log fails if that segment fills up.
    pub fn watch_allocation_error(&self) -> watch::Receiver<Option<Arc<str>>> {
        self.driver.log_state.watch_allocation_error()
    }

    pub fn stats(&self) -> Stats {
        self.driver.log_state.stats()
    }

    /// Syncs a record that changes nothing, which renews [`Stats::latest_sync_time`].
    ///
    /// # Errors
    /// Fails if the log is closed.
    pub async fn measure_sync(&self) -> io::Result<()> {
        let Some(shard) = self.driver.log_state.any_used_shard() else { return Ok(()) };
        ShardLog { shard, writer_driver: Arc::clone(&self.driver) }.write_commit_index().await
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.driver.close();
    }
}

/// Removes unused preallocated segments, newest first, so that a crash cannot leave a gap.
fn remove_preallocated_segments(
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
