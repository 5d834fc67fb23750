//! Writes the ledger (the write-ahead log) on one thread, which syncs entries in batches (group commit).

use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use tokio::sync::watch;

use super::frame;
use crate::store::LedgerEntry;

/// Target payload size of a frame. A larger batch is split at the first line break past this size.
const PAYLOAD_TARGET_BYTES: usize = 4 << 20;

/// A ledger write failed, so it is unknown which recent changes are on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WriteFailed;

/// Entries waiting for the writer. Each request waits for its own entry, so the size is bounded by the number
/// of in-flight requests.
#[derive(Debug, Default)]
struct PendingEntries {
    lines: Vec<u8>,
    /// Number of entries appended since the ledger was opened.
    appended_count: u64,
    is_closed: bool,
}

#[derive(Debug, Default)]
struct WriteQueue {
    pending: Mutex<PendingEntries>,
    pending_changed: Condvar,
}

impl WriteQueue {
    fn lock(&self) -> MutexGuard<'_, PendingEntries> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A ledger that is open for appending.
#[derive(Debug)]
pub(crate) struct Ledger {
    /// `None` if the ledger discards its entries.
    queue: Option<Arc<WriteQueue>>,
    /// Number of appended entries that are on disk, or `None` after a write failure.
    durable_count: watch::Receiver<Option<u64>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Ledger {
    pub(super) fn start(file: File, next_frame_number: u64, path: PathBuf) -> io::Result<Ledger> {
        let queue = Arc::new(WriteQueue::default());
        let (durable_tx, durable_count) = watch::channel(Some(0));
        let writer = Writer { file, next_frame_number, path, queue: Arc::clone(&queue), durable_tx };
        let thread =
            std::thread::Builder::new().name("simulator-ledger".into()).spawn(move || writer.run())?;
        Ok(Ledger { queue: Some(queue), durable_count, thread: Mutex::new(Some(thread)) })
    }

    /// Creates a ledger that discards its entries and reports them as durable immediately.
    pub(crate) fn discarding() -> Ledger {
        let (_, durable_count) = watch::channel(Some(u64::MAX));
        Ledger { queue: None, durable_count, thread: Mutex::default() }
    }

    /// Queues an entry. Use [`Ledger::wait_durable`] to wait until it is on disk.
    pub(crate) fn append(&self, entry: &LedgerEntry) {
        let Some(queue) = &self.queue else { return };
        let line = serde_json::to_vec(entry).expect("entries serialize to JSON");
        let mut pending = queue.lock();
        pending.lines.extend_from_slice(&line);
        pending.lines.push(b'\n');
        pending.appended_count += 1;
        queue.pending_changed.notify_one();
    }

    /// Returns the number of the last appended entry. Once that entry is durable, every change that the
    /// caller has seen so far is durable too.
    pub(crate) fn last_entry_number(&self) -> u64 {
        self.queue.as_ref().map_or(0, |queue| queue.lock().appended_count)
    }

    /// Waits until the entry with this number is on disk.
    pub(crate) async fn wait_durable(&self, entry_number: u64) -> Result<(), WriteFailed> {
        let mut durable = self.durable_count.clone();
        let reached = durable.wait_for(|durable| durable.is_none_or(|durable| durable >= entry_number)).await;
        reached.ok().and_then(|durable| *durable).map(|_| ()).ok_or(WriteFailed)
    }

    /// Flushes the queued entries and stops the writer, blocking until it exits.
    pub(crate) fn close(&self) {
        let Some(queue) = &self.queue else { return };
        queue.lock().is_closed = true;
        queue.pending_changed.notify_one();
        let thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner).take();
        if thread.is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("simulator ledger writer panicked");
        }
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        self.close();
    }
}

struct Writer {
    file: File,
    next_frame_number: u64,
    path: PathBuf,
    queue: Arc<WriteQueue>,
    durable_tx: watch::Sender<Option<u64>>,
}

impl Writer {
    fn run(mut self) {
        let mut frame = Vec::new();
        while let Some((lines, last_entry_number)) = self.next_batch() {
            for payload in split_payloads(&lines) {
                frame::encode(self.next_frame_number, payload, &mut frame);
                self.next_frame_number += 1;
                // Sync each frame before writing the next, because recovery assumes that only the last frame
                // can be torn.
                let write_result = self.file.write_all(&frame).and_then(|()| self.file.sync_data());
                frame.clear();
                if let Err(error) = write_result {
                    tracing::error!(path = %self.path.display(), %error, "ledger write failed; no further changes can be stored");
                    let _ = self.durable_tx.send(None);
                    return;
                }
            }
            let _ = self.durable_tx.send(Some(last_entry_number));
        }
    }

    /// Blocks until entries are queued, then returns them with the number of the last one. Returns `None`
    /// once the queue is closed and empty.
    fn next_batch(&self) -> Option<(Vec<u8>, u64)> {
        let pending = self.queue.lock();
        let wait_result = self
            .queue
            .pending_changed
            .wait_while(pending, |pending| pending.lines.is_empty() && !pending.is_closed);
        let mut pending = wait_result.unwrap_or_else(PoisonError::into_inner);
        let lines = std::mem::take(&mut pending.lines);
        (!lines.is_empty()).then_some((lines, pending.appended_count))
    }
}

/// Splits a batch into frame payloads at line boundaries.
fn split_payloads(lines: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = lines;
    std::iter::from_fn(move || {
        let end = match rest.get(PAYLOAD_TARGET_BYTES..) {
            None => rest.len(),
            Some(beyond) => beyond
                .iter()
                .position(|byte| *byte == b'\n')
                .map_or(rest.len(), |offset| PAYLOAD_TARGET_BYTES + offset + 1),
        };
        let (payload, tail) = rest.split_at(end);
        rest = tail;
        (!payload.is_empty()).then_some(payload)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_only_at_line_boundaries() {
        let line = [vec![b'x'; PAYLOAD_TARGET_BYTES / 2], vec![b'\n']].concat();
        let lines = line.repeat(5);
        let payloads: Vec<&[u8]> = split_payloads(&lines).collect();
        assert_eq!(payloads.concat(), lines);
        assert!(
            payloads.len() > 1 && payloads.iter().all(|payload| payload.ends_with(b"\n")),
            "{}",
            payloads.len()
        );
        assert_eq!(split_payloads(b"").count(), 0);
    }
}
