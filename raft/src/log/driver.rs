//! Runs the write-ahead log's writer, either on a dedicated thread or on the caller's thread.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use super::error::Error;
use super::options::WriteMode;
use super::shared::SharedLogState;
use super::writer::Writer;
use crate::blocking::lock;

/// Passes queued records to the writer. All shards write to the same log, so they share one driver.
pub(super) struct WriterDriver {
    pub(super) shared: Arc<SharedLogState>,
    /// The writer, unless it runs on its own thread.
    writer: Mutex<Option<Writer>>,
    thread: Mutex<Option<JoinHandle<()>>>,
    /// In [`WriteMode::Deferred`], wakes the writing task when a record is queued.
    #[cfg(feature = "simulation")]
    record_queued: Arc<tokio::sync::Notify>,
}

impl WriterDriver {
    pub(super) fn start(
        shared: Arc<SharedLogState>,
        writer: Writer,
        dir: &Path,
    ) -> Result<WriterDriver, Error> {
        if shared.options.write_mode != WriteMode::Threads {
            return Ok(WriterDriver::new(shared, Some(writer), None));
        }
        let guard = PanicGuard { shared: Arc::clone(&shared), dir: dir.to_owned() };
        let thread = thread::Builder::new()
            .name("log-writer".to_owned())
            .spawn(move || run_writer(guard, writer))
            .map_err(|source| Error::ThreadSpawn { source })?;
        Ok(WriterDriver::new(shared, None, Some(thread)))
    }

    fn new(
        shared: Arc<SharedLogState>,
        writer: Option<Writer>,
        thread: Option<JoinHandle<()>>,
    ) -> WriterDriver {
        WriterDriver {
            shared,
            writer: Mutex::new(writer),
            thread: Mutex::new(thread),
            #[cfg(feature = "simulation")]
            record_queued: Arc::default(),
        }
    }

    /// Spawns the task that writes queued records in [`WriteMode::Deferred`]. Does nothing in other modes.
    #[cfg(feature = "simulation")]
    pub(super) fn spawn_deferred_writer(self: &Arc<WriterDriver>) {
        if self.shared.options.write_mode != WriteMode::Deferred {
            return;
        }
        let (record_queued, driver) = (Arc::clone(&self.record_queued), Arc::downgrade(self));
        tokio::spawn(async move {
            loop {
                record_queued.notified().await;
                tokio::time::sleep(crate::simulation::sync_delay().unwrap_or_default()).await;
                let Some(driver) = driver.upgrade() else { return };
                driver.write_now();
            }
        });
    }

    /// Writes the queued records now or schedules the deferred write, depending on the mode. Does nothing if
    /// the writer has its own thread.
    pub(super) fn trigger_write(&self) {
        #[cfg(feature = "simulation")]
        if self.shared.options.write_mode == WriteMode::Deferred {
            return self.record_queued.notify_one();
        }
        self.write_now();
    }

    fn write_now(&self) {
        let mut writer = lock(&self.writer);
        let Some(active_writer) = writer.as_mut() else { return };
        let mut batch = VecDeque::new();
        while self.shared.queue.try_take_batch(&mut batch) {
            if let Err(error) = active_writer.write(&mut batch) {
                writer.take();
                return self.shared.fail(&error);
            }
        }
    }

    /// Writes the queued records and each shard's latest commit index, then closes the queue and the writer.
    pub(super) fn close(&self) {
        self.shared.queue_commit_indexes();
        self.write_now();
        self.shared.queue.close();
        if let Some(writer) = lock(&self.writer).take() {
            writer.close();
        }
        if let Some(thread) = lock(&self.thread).take() {
            let _panicked = thread.join();
        }
    }
}

/// Runs the writer thread. Group commit needs no timer: records that arrive during a sync share the next
/// sync.
fn run_writer(guard: PanicGuard, mut writer: Writer) {
    let mut batch = VecDeque::new();
    while guard.shared.queue.wait_for_batch(&mut batch) {
        if let Err(error) = writer.write(&mut batch) {
            return guard.shared.fail(&error);
        }
    }
    writer.close();
}

/// Fails the log if the writer thread panics, so that pending callers receive an error.
struct PanicGuard {
    shared: Arc<SharedLogState>,
    dir: PathBuf,
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if thread::panicking() {
            self.shared.fail(&Error::ThreadExited { path: self.dir.clone() });
        }
    }
}
