//! The handler with which the nodes in these tests answer requests from their peers.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use openraft::Raft;
use raft::peer::{CallKind, CallResponder, IncomingCall, PeerRefusal, PeerRequestHandler};
use raft::types::{NodeId, RaftTypes, SnapshotMeta, Vote};
use tokio::time::sleep;

use super::state_machine::{MemorySnapshotSink, MemoryStateMachine};

/// Responds with the caller's id, the shard and the body.
pub(crate) const ECHO_CALL: CallKind = CallKind(1);
/// Never responds.
pub(crate) const NEVER_ANSWERED_CALL: CallKind = CallKind(2);
/// Panics.
pub(crate) const PANICKING_CALL: CallKind = CallKind(3);
/// Responds with more bytes than fit in a frame.
pub(crate) const OVERSIZED_RESPONSE_CALL: CallKind = CallKind(4);
/// Is handled without spawning a task. The request body is a number, and the response has that many bytes. If
/// the body is not a number, the handler drops the responder.
pub(crate) const INLINE_CALL: CallKind = CallKind(5);

/// The only shard that test nodes host.
pub(crate) const HOSTED_SHARD: u16 = 7;

/// A node that is waiting to join the cluster. Test nodes treat every other id as belonging to their cluster.
pub(crate) const JOINING_NODE: NodeId = 404;

#[derive(Default)]
pub(crate) struct TestHandler {
    raft: Mutex<Option<Raft<RaftTypes, MemoryStateMachine>>>,
    running_call_count: AtomicUsize,
    peak_running_call_count: AtomicUsize,
    /// Cloned into each snapshot sink, so that the reference count tracks active transfers.
    pub(crate) snapshot_sink_counter: Arc<()>,
}

impl TestHandler {
    pub(crate) fn set_raft(&self, raft: Raft<RaftTypes, MemoryStateMachine>) {
        *self.raft.lock().unwrap() = Some(raft);
    }

    pub(crate) fn running_call_count(&self) -> usize {
        self.running_call_count.load(Ordering::SeqCst)
    }

    pub(crate) fn peak_running_call_count(&self) -> usize {
        self.peak_running_call_count.load(Ordering::SeqCst)
    }

    /// Returns the number of snapshots being received.
    pub(crate) fn snapshot_transfer_count(&self) -> usize {
        Arc::strong_count(&self.snapshot_sink_counter) - 1
    }
}

/// Counts a call as running until dropped.
struct RunningCallGuard<'a>(&'a TestHandler);

impl<'a> RunningCallGuard<'a> {
    fn new(handler: &'a TestHandler) -> Self {
        let running = handler.running_call_count.fetch_add(1, Ordering::SeqCst) + 1;
        handler.peak_running_call_count.fetch_max(running, Ordering::SeqCst);
        Self(handler)
    }
}

impl Drop for RunningCallGuard<'_> {
    fn drop(&mut self) {
        self.0.running_call_count.fetch_sub(1, Ordering::SeqCst);
    }
}

impl PeerRequestHandler for TestHandler {
    type StateMachine = MemoryStateMachine;
    type Sink = MemorySnapshotSink;

    fn raft_group(&self, shard: u16) -> Option<Raft<RaftTypes, MemoryStateMachine>> {
        self.raft.lock().unwrap().clone().filter(|_| shard == HOSTED_SHARD)
    }

    fn latest_vote(&self, shard: u16) -> Option<Option<Vote>> {
        (shard == HOSTED_SHARD).then_some(None)
    }

    fn knows_node(&self, node: NodeId) -> bool {
        node != JOINING_NODE
    }

    async fn create_snapshot_sink(
        &self,
        _shard: u16,
        _meta: &SnapshotMeta,
    ) -> io::Result<MemorySnapshotSink> {
        Ok(MemorySnapshotSink::new(self.snapshot_sink_counter.clone()))
    }

    fn call_inline(
        &self,
        call: IncomingCall,
        responder: CallResponder,
    ) -> Option<(IncomingCall, CallResponder)> {
        if call.kind != INLINE_CALL {
            return Some((call, responder));
        }
        if let Ok(response_len) = str::from_utf8(&call.body).unwrap().parse() {
            responder.send_now(Ok(vec![0; response_len].into()));
        }
        None
    }

    async fn call(
        &self,
        from: NodeId,
        shard: u16,
        kind: CallKind,
        body: Bytes,
    ) -> Result<Bytes, PeerRefusal> {
        let _running = RunningCallGuard::new(self);
        match kind {
            ECHO_CALL => Ok([from.to_string().as_bytes(), b" ", shard.to_string().as_bytes(), b" ", &body]
                .concat()
                .into()),
            NEVER_ANSWERED_CALL => {
                sleep(Duration::from_secs(3600)).await;
                Err(PeerRefusal::Stopping)
            }
            PANICKING_CALL => panic!("injected handler panic"),
            OVERSIZED_RESPONSE_CALL => Ok(vec![0; 9 << 20].into()),
            _ => Err(PeerRefusal::UnknownCallKind),
        }
    }
}
