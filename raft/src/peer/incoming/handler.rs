//! The trait through which the server for peer connections passes incoming requests to the application.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use openraft::Raft;
use openraft::storage::RaftStateMachine;

use super::responder::CallResponder;
use crate::peer::{CallKind, PeerRefusal, SnapshotSink};
use crate::types::{LogId, NodeId, RaftTypes, SnapshotMeta, Vote};

/// An application-level RPC (a *call*) from a peer.
#[derive(Debug)]
pub struct IncomingCall {
    pub from: NodeId,
    pub shard: u16,
    pub kind: CallKind,
    pub body: Bytes,
    /// Time left until the caller's deadline.
    pub time_left: Duration,
}

/// Handles requests from peers. Methods are called concurrently from many tasks.
pub trait PeerRequestHandler: Send + Sync + 'static {
    /// State machine of a shard.
    type StateMachine: RaftStateMachine<RaftTypes>;
    /// Assembles a received snapshot for the state machine.
    type Sink: SnapshotSink<Snapshot = <Self::StateMachine as RaftStateMachine<RaftTypes>>::SnapshotData>;

    /// Returns the Raft group of `shard`, if it is hosted here and may take part in Raft. Must be cheap: it runs for
    /// every Raft request.
    fn raft_group(&self, shard: u16) -> Option<Raft<RaftTypes, Self::StateMachine>>;

    /// Returns this node's latest vote in `shard`, even if no peer has seen it yet. The outer `None` means
    /// that the shard is not hosted here. Must be cheap: it runs in the connection's read loop.
    fn latest_vote(&self, shard: u16) -> Option<Option<Vote>>;

    /// Reports that a leader or a candidate addressed a shard that is not hosted here. The request is
    /// refused, and its sender retries. Must be cheap: it runs in the connection's read loop.
    fn on_unknown_shard(&self, _shard: u16, _is_from_leader: bool) {}

    /// Reports a heartbeat or an append for `shard`. Must be cheap: it runs in the connection's read loop.
    fn on_leader_message(&self, _shard: u16) {}

    /// Reports the entry after which a leader starts a replication stream, before openraft sees the stream.
    fn on_replication_start(&self, _shard: u16, _after: Option<LogId>) {}

    /// Returns whether `node` is known to belong to this cluster. Must be cheap: it runs in the connection's
    /// read loop.
    ///
    /// The server remembers the id of each peer's data directory, normally at the peer's first request. If
    /// this method returns `false`, the server does not store that id until the peer sends a Raft message.
    fn knows_node(&self, _node: NodeId) -> bool {
        true
    }

    /// Returns whether openraft may consider a vote or pre-vote for a candidate whose log ends at the given
    /// id.
    fn may_vote_for(&self, _shard: u16, _last_log_id: Option<LogId>) -> bool {
        true
    }

    /// Creates the sink for an incoming snapshot of `shard`. An aborted transfer drops the sink.
    fn create_snapshot_sink(
        &self,
        shard: u16,
        meta: &SnapshotMeta,
    ) -> impl Future<Output = io::Result<Self::Sink>> + Send;

    /// Tries to handle a call without spawning a task. Returns `None` if it took the call. Otherwise it
    /// returns its arguments, and the server runs [`PeerRequestHandler::call`].
    ///
    /// Must be fast: it runs in the connection's read loop. An implementation that keeps the responder must
    /// enforce the caller's deadline.
    fn call_inline(
        &self,
        incoming: IncomingCall,
        responder: CallResponder,
    ) -> Option<(IncomingCall, CallResponder)> {
        Some((incoming, responder))
    }

    /// Executes a call. The future is dropped when the caller's deadline expires or the connection closes.
    fn call(
        &self,
        from: NodeId,
        shard: u16,
        kind: CallKind,
        body: Bytes,
    ) -> impl Future<Output = Result<Bytes, PeerRefusal>> + Send;
}
