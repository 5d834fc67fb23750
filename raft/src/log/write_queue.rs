//! The FIFO queue of records waiting to be written to the write-ahead log, bounded by size in bytes.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, PoisonError};

use openraft::storage::IOFlushed;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::record::WalRecord;
use super::shard_state::SharedShardLogState;
use crate::blocking::lock;
use crate::types::RaftTypes;

/// A record to write. If several records are queued together, only the last has a waiter.
pub(super) struct WriteRequest {
    pub(super) shard: Arc<SharedShardLogState>,
    pub(super) record: WalRecord,
    /// For a Raft entry, the id returned by [`super::shard_state::ShardLogState::append`]. 0 for other
    /// records.
    pub(super) append_id: u64,
    pub(super) waiter: Option<SyncWaiter>,
}

/// Holds the callback to run, and the queue capacity to release, once a record is synced. The callback always
/// runs, even if the writer panics.
pub(super) struct SyncWaiter {
    callback: Option<IOFlushed<RaftTypes>>,
    _permit: OwnedSemaphorePermit,
}

impl SyncWaiter {
    pub(super) fn new(callback: Option<IOFlushed<RaftTypes>>, permit: OwnedSemaphorePermit) -> SyncWaiter {
        SyncWaiter { callback, _permit: permit }
    }

    pub(super) fn complete(mut self, result: io::Result<()>) {
        if let Some(callback) = self.callback.take() {
            callback.io_completed(result);
        }
    }
}

impl Drop for SyncWaiter {
    fn drop(&mut self) {
        if let Some(callback) = self.callback.take() {
            callback.io_completed(Err(io::Error::other("the log stopped before this record was written")));
        }
    }
}

/// Requests waiting for the writer.
pub(super) struct WriteQueue {
    inner: Mutex<QueueState>,
    not_empty: Condvar,
    capacity_permits: Arc<Semaphore>,
    capacity_bytes: u32,
}

#[derive(Default)]
struct QueueState {
    requests: VecDeque<WriteRequest>,
    is_closed: bool,
    is_writer_waiting: bool,
}

impl WriteQueue {
    pub(super) fn new(capacity_bytes: u32) -> WriteQueue {
        let capacity_permits = Arc::new(Semaphore::new(capacity_bytes as usize));
        WriteQueue { inner: Mutex::default(), not_empty: Condvar::new(), capacity_permits, capacity_bytes }
    }

    /// Waits until `bytes` of capacity are available and reserves them. A request larger than the queue
    /// reserves all of it.
    ///
    /// # Errors
    /// Fails if the queue is closed.
    pub(super) async fn reserve(&self, bytes: usize) -> io::Result<OwnedSemaphorePermit> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(self.capacity_bytes);
        Arc::clone(&self.capacity_permits).acquire_many_owned(bytes).await.map_err(|_| closed_error())
    }

    /// Returns the number of bytes queued or being written.
    pub(super) fn queued_bytes(&self) -> usize {
        self.capacity_bytes as usize
            - self.capacity_permits.available_permits().min(self.capacity_bytes as usize)
    }

    /// Appends `requests`. If the queue is closed, drops them, which fails their waiters.
    pub(super) fn push(&self, requests: impl IntoIterator<Item = WriteRequest>) {
        let mut inner = lock(&self.inner);
        if inner.is_closed {
            return;
        }
        inner.requests.extend(requests);

        // A notification can cost a system call. A busy writer needs none, because it looks at the queue
        // again after its sync.
        if inner.is_writer_waiting {
            inner.is_writer_waiting = false;
            // Unlock first, or the writer would wake up only to wait for the lock.
            drop(inner);
            self.not_empty.notify_one();
        }
    }

    /// Waits for a request, then moves all queued requests into `batch`, which must be empty. Returns `false`
    /// once the queue is closed and drained.
    pub(super) fn wait_for_batch(&self, batch: &mut VecDeque<WriteRequest>) -> bool {
        debug_assert!(batch.is_empty(), "the previous batch was written, so the swap reorders no records");

        let mut inner = lock(&self.inner);
        while inner.requests.is_empty() && !inner.is_closed {
            inner.is_writer_waiting = true;
            inner = self.not_empty.wait(inner).unwrap_or_else(PoisonError::into_inner);
        }
        std::mem::swap(&mut inner.requests, batch);
        !batch.is_empty()
    }

    /// Moves all queued requests into `batch`, which must be empty, without waiting. Returns `false` if there
    /// were none.
    pub(super) fn try_take_batch(&self, batch: &mut VecDeque<WriteRequest>) -> bool {
        debug_assert!(batch.is_empty(), "the previous batch was written, so the swap reorders no records");

        std::mem::swap(&mut lock(&self.inner).requests, batch);
        !batch.is_empty()
    }

    /// Stops accepting requests. Those already queued can still be taken.
    pub(super) fn close(&self) {
        self.capacity_permits.close();
        lock(&self.inner).is_closed = true;
        self.not_empty.notify_one();
    }
}

/// Returns the error for calls to a closed or failed log.
pub(super) fn closed_error() -> io::Error {
    io::Error::other("the log is closed, or has failed and the process is about to exit")
}
