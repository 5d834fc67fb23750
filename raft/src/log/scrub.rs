//! Removes the bytes of purged and truncated entries from the log's files, without blocking its writes.
//!
//! Any existing segment can hold such bytes, even an unused one, because files are recycled. A scrub therefore
//! advances to a segment in a new file, copies the live entries there, and deletes all earlier files. It uses
//! ordinary rotation and cleaning, so a crash can interrupt it anywhere.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use super::error::Error;
use super::log::LogHandle;
use super::shard_log::ShardLog;
use super::write_queue::closed_error;
use super::writer::Writer;
use crate::blocking::{self, lock};

/// The writer advances a scrub with each frame, so an idle log is made to write one at this interval.
const STEP_INTERVAL: Duration = Duration::from_millis(50);

/// The most segments that a scrub allocates before it frees one.
const NEW_SEGMENTS_MAX: u64 = 3;

/// A scrub in progress.
pub(super) struct Scrub {
    /// The number of the first segment whose file is created after the scrub started.
    first_clean_segment: u64,
    waiters: Vec<oneshot::Sender<()>>,
}

impl LogHandle {
    /// Fails if the disk has too little space for [`LogHandle::scrub`].
    pub async fn check_scrub_space(&self) -> io::Result<()> {
        let needed = NEW_SEGMENTS_MAX * u64::from(self.driver.log_state.options.segment_bytes);
        let disk = Arc::clone(&self.disk);
        let dir = self.dir.clone();
        if let Ok(Ok(Some(available))) = blocking::run(move || disk.available_space(&dir)).await
            && available < needed
        {
            return Err(io::Error::other(format!(
                "new log files need {needed} bytes, but the disk has only {available}; free some space"
            )));
        }
        Ok(())
    }

    /// Returns once no file of the log contains an entry that was removed before the call.
    ///
    /// # Errors
    /// Fails if the log is closed, or if the disk has too little space for the new segments.
    pub async fn scrub(&self) -> io::Result<()> {
        let state = &self.driver.log_state;
        let Some(shard) = state.any_used_shard() else { return Ok(()) };
        self.check_scrub_space().await?;

        let shard = ShardLog { shard, writer_driver: Arc::clone(&self.driver) };
        // A removed entry may still be queued, and must not reach a clean segment.
        shard.write_commit_index().await?;

        let (waiter, mut done) = oneshot::channel();
        lock(&state.scrub_requests).push(waiter);
        loop {
            // Give up if no segment can be allocated. Each step writes a frame, and the log fails once its
            // current segment is full.
            let allocation_error = state.watch_allocation_error().borrow().clone();
            if let Some(error) = allocation_error {
                return Err(io::Error::other(error.to_string()));
            }
            shard.write_commit_index().await?;
            if let Ok(result) = tokio::time::timeout(STEP_INTERVAL, &mut done).await {
                return result.map_err(|_| closed_error());
            }
        }
    }
}

impl Writer {
    /// Finishes or starts a scrub if one is due. Returns whether to switch to the next segment now.
    pub(super) fn advance_scrub(&mut self) -> Result<bool, Error> {
        let oldest = self.segments[0].number;
        let current = self.current_segment().number;
        if let Some(scrub) = self.scrub.take_if(|scrub| oldest >= scrub.first_clean_segment) {
            self.segment_pool.notify_when_freed(scrub.waiters);
        }

        let mut requests = lock(&self.shared.scrub_requests);
        requests.retain(|waiter| !waiter.is_closed());
        // A request cannot join a running scrub, whose clean segments may already hold entries that were
        // removed since it started.
        if self.scrub.is_none() && !requests.is_empty() {
            let first_clean_segment = self.segment_pool.retire_existing_files(current)?;
            self.scrub = Some(Scrub { first_clean_segment, waiters: std::mem::take(&mut *requests) });
        }

        // Rotate only to a segment that is ready. Waiting for its allocation would block every shard's
        // writes.
        Ok(self.scrub.as_ref().is_some_and(|scrub| current < scrub.first_clean_segment)
            && self.segment_pool.is_next_ready())
    }

    /// Returns whether a scrub waits for the oldest segment to be cleaned.
    pub(super) fn is_scrubbing_oldest_segment(&self) -> bool {
        let later_segments = self.segments[0].number + 1..=self.current_segment().number;
        self.scrub.as_ref().is_some_and(|scrub| later_segments.contains(&scrub.first_clean_segment))
    }
}
