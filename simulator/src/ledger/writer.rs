//! The ledger writer: one thread that writes and syncs entries in batches (group commit).

use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use tokio::sync::watch;

use super::frame;
use crate::book::Entry;

/// Target payload size of a frame. A larger batch is split at the first line break past this size.
const GATHERED_MAX: usize = 4 << 20;

/// A ledger write failed, so it is unknown which recent changes are on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lost;

/// Entries waiting for the writer. Each request waits for its own entry, so the size is bounded by the number
/// of in-flight requests.
#[derive(Debug, Default)]
struct Gathered {
    lines: Vec<u8>,
    /// Total number of entries appended.
    appended: u64,
    closed: bool,
}

#[derive(Debug, Default)]
struct Inbox {
    gathered: Mutex<Gathered>,
    more: Condvar,
}

impl Inbox {
    fn lock(&self) -> MutexGuard<'_, Gathered> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A ledger that is open for appending.
#[derive(Debug)]
pub(crate) struct Ledger {
    /// `None` if the ledger discards its entries.
    inbox: Option<Arc<Inbox>>,
    /// Number of entries on disk, or `None` after a write failure.
    durable: watch::Receiver<Option<u64>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Ledger {
    pub(super) fn start(file: File, next: u64, path: PathBuf) -> io::Result<Ledger> {
        let inbox = Arc::new(Inbox::default());
        let (tell, durable) = watch::channel(Some(0));
        let writer = Writer { file, next, path, inbox: Arc::clone(&inbox), tell };
        let thread =
            std::thread::Builder::new().name("simulator-ledger".into()).spawn(move || writer.run())?;
        Ok(Ledger { inbox: Some(inbox), durable, thread: Mutex::new(Some(thread)) })
    }

    /// Creates a ledger that discards its entries and reports them as durable immediately.
    pub(crate) fn nowhere() -> Ledger {
        let (_, durable) = watch::channel(Some(u64::MAX));
        Ledger { inbox: None, durable, thread: Mutex::default() }
    }

    /// Queues an entry. Use [`Ledger::wait_durable`] to wait until it is on disk.
    pub(crate) fn append(&self, entry: &Entry) {
        let Some(inbox) = &self.inbox else { return };
        let line = serde_json::to_vec(entry).expect("entries serialize to JSON");
        let mut gathered = inbox.lock();
        gathered.lines.extend_from_slice(&line);
        gathered.lines.push(b'\n');
        gathered.appended += 1;
        inbox.more.notify_one();
    }

    /// Returns the number of the last appended entry. Once that entry is durable, so is all state read before
    /// this call.
    pub(crate) fn last(&self) -> u64 {
        self.inbox.as_ref().map_or(0, |inbox| inbox.lock().appended)
    }

    /// Waits until the entry with this number is on disk.
    pub(crate) async fn durable(&self, number: u64) -> Result<(), Lost> {
        let mut durable = self.durable.clone();
        let reached = durable.wait_for(|durable| durable.is_none_or(|durable| durable >= number)).await;
        reached.ok().and_then(|durable| *durable).map(|_| ()).ok_or(Lost)
    }

    /// Flushes the queued entries and stops the writer, blocking until it exits.
    pub(crate) fn close(&self) {
        let Some(inbox) = &self.inbox else { return };
        inbox.lock().closed = true;
        inbox.more.notify_one();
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
    next: u64,
    path: PathBuf,
    inbox: Arc<Inbox>,
    tell: watch::Sender<Option<u64>>,
}

impl Writer {
    fn run(mut self) {
        let mut frame = Vec::new();
        while let Some((lines, upto)) = self.gather() {
            frame.clear();
            for part in parts(&lines) {
                frame::encode(self.next, part, &mut frame);
                self.next += 1;
                // Sync each frame before writing the next. Replay relies on this: a corrupt frame followed by
                // a valid one must have been acknowledged.
                let written = self.file.write_all(&frame).and_then(|()| self.file.sync_data());
                frame.clear();
                if let Err(error) = written {
                    tracing::error!(path = %self.path.display(), %error, "ledger write failed; no further changes can be stored");
                    let _ = self.tell.send(None);
                    return;
                }
            }
            let _ = self.tell.send(Some(upto));
        }
    }

    /// Blocks until entries are queued and takes them. Returns `None` once the queue is closed and empty.
    fn gather(&self) -> Option<(Vec<u8>, u64)> {
        let gathered = self.inbox.lock();
        let waiting =
            self.inbox.more.wait_while(gathered, |gathered| gathered.lines.is_empty() && !gathered.closed);
        let mut gathered = waiting.unwrap_or_else(PoisonError::into_inner);
        let lines = std::mem::take(&mut gathered.lines);
        (!lines.is_empty()).then_some((lines, gathered.appended))
    }
}

/// Splits a batch into frame payloads at line boundaries.
fn parts(lines: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = lines;
    std::iter::from_fn(move || {
        let end = match rest.get(GATHERED_MAX..) {
            None => rest.len(),
            Some(beyond) => {
                beyond.iter().position(|byte| *byte == b'\n').map_or(rest.len(), |at| GATHERED_MAX + at + 1)
            }
        };
        let (part, left) = rest.split_at(end);
        rest = left;
        (!part.is_empty()).then_some(part)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_cut_between_lines() {
        let line = [vec![b'x'; GATHERED_MAX / 2], vec![b'\n']].concat();
        let lines = line.repeat(5);
        let cut: Vec<&[u8]> = parts(&lines).collect();
        assert_eq!(cut.concat(), lines);
        assert!(cut.len() > 1 && cut.iter().all(|part| part.ends_with(b"\n")), "{}", cut.len());
        assert_eq!(parts(b"").count(), 0);
    }
}
