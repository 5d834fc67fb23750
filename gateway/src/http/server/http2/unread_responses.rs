//! Detects responses that an HTTP/2 client does not read. A client can keep its flow-control window closed
//! indefinitely while the connection still looks healthy.

use std::mem::take;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::{Buf, Bytes};

/// Tracks the chunks on one connection that are not fully sent yet. Chunks created in the same timeout period share an
/// `Epoch`. A reference to an old epoch therefore means a stalled response.
#[derive(Default)]
pub(crate) struct UnreadResponses(Mutex<Epoch>);

type Epoch = Arc<()>;

/// A part of a response's body. h2 drops it once it is written.
pub(super) struct Chunk {
    bytes: Bytes,
    _epoch: Option<Epoch>,
}

impl UnreadResponses {
    pub(super) fn track(&self, bytes: Bytes) -> Chunk {
        Chunk { bytes, _epoch: Some(Arc::clone(&self.current_epoch())) }
    }

    /// Waits until a response has been unread for longer than `timeout`. Detection takes less than twice
    /// `timeout`.
    pub(crate) async fn wait_for_stall(&self, timeout: Duration) {
        let mut previous_epoch = Epoch::default();
        loop {
            tokio::time::sleep(timeout).await;
            let ended_epoch = take(&mut *self.current_epoch());
            if Arc::strong_count(&previous_epoch) > 1 {
                return;
            }
            previous_epoch = ended_epoch;
        }
    }

    /// Locks the current epoch. Poisoning is ignored, because no code panics while holding the lock.
    fn current_epoch(&self) -> MutexGuard<'_, Epoch> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Chunk {
    pub(super) fn untracked(bytes: Bytes) -> Chunk {
        Chunk { bytes, _epoch: None }
    }
}

impl Buf for Chunk {
    fn remaining(&self) -> usize {
        self.bytes.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
    }
}
