//! Runs the write-ahead log's writer, either on a dedicated thread or on the caller's thread.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use super::doubt::Doubts;
use super::error::Error;
use super::options::WriteMode;
use super::shared_state::SharedLogState;
use super::writer::Writer;
use crate::blocking::lock;

/// Passes queued records to the writer. All shards write to the same log, so they share one driver.
pub(super) struct WriterDriver {
    pub(super) log_state: Arc<SharedLogState>,
    pub(super) doubts: Arc<Doubts>,
    /// The writer, unless it runs on its own thread.
    writer: Mutex<Option<Writer>>,
    writer_thread: Mutex<Option<JoinHandle<()>>>,
    /// In [`WriteMode::Deferred`], wakes the writing task when a record is queued.
    #[cfg(feature = "simulation")]
    record_queued: Arc<tokio::sync::Notify>,
}

impl WriterDriver {
    pub(super) fn start(
        log_state: Arc<SharedLogState>,
        doubts: Doubts,
        writer: Writer,
        dir: &Path,
    ) -> Result<WriterDriver, Error> {
        if log_state.options.write_mode != WriteMode::BackgroundThreads {
            return Ok(WriterDriver::new(log_state, doubts, Some(writer), None));
        }
        let panic_guard = PanicGuard { log_state: Arc::clone(&log_state), dir: dir.to_owned() };
        let writer_thread = thread::Builder::new()
            .name("log-writer".to_owned())
            .spawn(move || run_writer(panic_guard, writer))
            .map_err(|source| Error::ThreadSpawn { source })?;
        Ok(WriterDriver::new(log_state, doubts, None, Some(writer_thread)))
    }

    fn new(
        log_state: Arc<SharedLogState>,
        doubts: Doubts,
        writer: Option<Writer>,
        writer_thread: Option<JoinHandle<()>>,
    ) -> WriterDriver {
        WriterDriver {
            log_state,
            doubts: Arc::new(doubts),
            writer: Mutex::new(writer),
            writer_thread: Mutex::new(writer_thread),
            #[cfg(feature = "simulation")]
            record_queued: Arc::default(),
        }
    }

    /// Spawns the task that writes queued records in [`WriteMode::Deferred`]. Does nothing in other modes.
    #[cfg(feature = "simulation")]
    pub(super) fn spawn_deferred_writer(self: &Arc<WriterDriver>) {
        if self.log_state.options.write_mode != WriteMode::Deferred {
            return;
        }
        let record_queued = Arc::clone(&self.record_queued);
        let driver = Arc::downgrade(self);
        tokio::spawn(async move {
            loop {
                record_queued.notified().await;
                let delay = crate::simulation::sync_delay().unwrap_or_default();
                tokio::time::sleep(delay).await;

                let Some(driver) = driver.upgrade() else { return };
                driver.log_state.counters.set_latest_sync_time(delay);
                driver.write_now();
            }
        });
    }

    /// Writes the queued records now or schedules the deferred write, depending on the mode. Does nothing if
    /// the writer has its own thread.
    pub(super) fn trigger_write(&self) {
        #[cfg(feature = "simulation")]
        if self.log_state.options.write_mode == WriteMode::Deferred {
            return self.record_queued.notify_one();
        }
        self.write_now();
    }

    fn write_now(&self) {
        let mut writer = lock(&self.writer);
        let Some(active_writer) = writer.as_mut() else { return };
        let mut batch = VecDeque::new();
        while self.log_state.queue.try_take_batch(&mut batch) {
            if let Err(error) = active_writer.write(&mut batch) {
                writer.take();
                return self.log_state.fail(&error);
            }
        }
    }

    /// Writes the queued records and each shard's latest commit index, then closes the queue and the writer.
    pub(super) fn close(&self) {
        // A commit index is otherwise written only with the next record of its shard, and none will come.
        self.log_state.queue_commit_indexes();
        self.write_now();
        self.log_state.queue.close();

        // The writer is either here or on its own thread. That thread writes what is still queued, and closes
        // the writer itself.
        if let Some(writer) = lock(&self.writer).take() {
            writer.close();
        }
        if let Some(thread) = lock(&self.writer_thread).take() {
            let _panicked = thread.join();
        }
    }
}

/// Runs the writer thread. Group commit needs no timer: records that arrive during a sync share the next
/// sync.
fn run_writer(panic_guard: PanicGuard, mut writer: Writer) {
    let mut batch = VecDeque::new();
    while panic_guard.log_state.queue.wait_for_batch(&mut batch) {
        if let Err(error) = writer.write(&mut batch) {
            return panic_guard.log_state.fail(&error);
        }
    }
    writer.close();
}

/// Fails the log if the writer thread panics, so that pending callers receive an error.
struct PanicGuard {
    log_state: Arc<SharedLogState>,
    dir: PathBuf,
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if thread::panicking() {
            self.log_state.fail(&Error::ThreadExited { path: self.dir.clone() });
        }
    }
}
