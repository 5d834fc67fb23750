//! Request handler of the test nodes.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use openraft::Raft;
use raft::peer::{Answer, CallKind, Called, Handler, Refusal};
use raft::types::{NodeId, SnapshotMeta, Types, Vote};
use tokio::time::sleep;

use super::machine::{Machine, MemorySink};

/// Responds with the caller's id, the shard and the body.
pub(crate) const ECHO: CallKind = CallKind(1);
/// Never responds.
pub(crate) const SLEEP: CallKind = CallKind(2);
/// Panics.
pub(crate) const PANIC: CallKind = CallKind(3);
/// Responds with more bytes than fit in a frame.
pub(crate) const FLOOD: CallKind = CallKind(4);
/// Handled inline, without a task. Responds with the number of bytes given in the body, or drops the
/// responder if the body is not a number.
pub(crate) const TAKEN: CallKind = CallKind(5);

/// The only shard that test nodes host.
pub(crate) const SHARD: u16 = 7;

#[derive(Default)]
pub(crate) struct TestHandler {
    raft: Mutex<Option<Raft<Types, Machine>>>,
    /// Number of calls currently running.
    at_work: AtomicUsize,
    at_work_max: AtomicUsize,
    /// Cloned into each snapshot sink, so that the reference count tracks active transfers.
    pub(crate) sinks: Arc<()>,
}

impl TestHandler {
    pub(crate) fn set_raft(&self, raft: Raft<Types, Machine>) {
        *self.raft.lock().unwrap() = Some(raft);
    }

    pub(crate) fn at_work(&self) -> usize {
        self.at_work.load(Ordering::SeqCst)
    }

    pub(crate) fn at_work_max(&self) -> usize {
        self.at_work_max.load(Ordering::SeqCst)
    }

    /// Returns the number of snapshots being received.
    pub(crate) fn receiving(&self) -> usize {
        Arc::strong_count(&self.sinks) - 1
    }
}

/// Counts a call as running until dropped.
struct AtWork<'a>(&'a TestHandler);

impl<'a> AtWork<'a> {
    fn new(handler: &'a TestHandler) -> Self {
        let now = handler.at_work.fetch_add(1, Ordering::SeqCst) + 1;
        handler.at_work_max.fetch_max(now, Ordering::SeqCst);
        Self(handler)
    }
}

impl Drop for AtWork<'_> {
    fn drop(&mut self) {
        self.0.at_work.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Handler for TestHandler {
    type Machine = Machine;
    type Sink = MemorySink;

    fn raft(&self, shard: u16) -> Option<Raft<Types, Machine>> {
        self.raft.lock().unwrap().clone().filter(|_| shard == SHARD)
    }

    fn vote(&self, shard: u16) -> Option<Option<Vote>> {
        (shard == SHARD).then_some(None)
    }

    async fn receive_snapshot(&self, _shard: u16, _meta: &SnapshotMeta) -> io::Result<MemorySink> {
        Ok(MemorySink::new(self.sinks.clone()))
    }

    fn take_over(&self, called: Called, answer: Answer) -> Option<(Called, Answer)> {
        if called.kind != TAKEN {
            return Some((called, answer));
        }
        if let Ok(bytes) = str::from_utf8(&called.body).unwrap().parse() {
            answer.send_now(Ok(vec![0; bytes].into()));
        }
        None
    }

    async fn call(&self, from: NodeId, shard: u16, kind: CallKind, body: Bytes) -> Result<Bytes, Refusal> {
        let _at_work = AtWork::new(self);
        match kind {
            ECHO => Ok([from.to_string().as_bytes(), b" ", shard.to_string().as_bytes(), b" ", &body]
                .concat()
                .into()),
            SLEEP => {
                sleep(Duration::from_secs(3600)).await;
                Err(Refusal::Stopping)
            }
            PANIC => panic!("injected handler panic"),
            FLOOD => Ok(vec![0; 9 << 20].into()),
            _ => Err(Refusal::UnknownKind),
        }
    }
}
