//! Serves one incoming peer connection, dispatching its frames by kind.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::iter;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use telemetry::log_limiter::LogLimiter;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::append_queue::{AppendQueue, IncomingAppend};
use super::handler::{IncomingCall, PeerRequestHandler};
use super::receive_snapshot::{
    IncomingSnapshot, SnapshotMessage, SnapshotTransferInfo, SnapshotTransferLimits,
};
use super::requests::{RaftRequest, handle_call, handle_raft_request, handle_voter_instances};
use super::responder::{CallResponder, Responder, ResponseSink};
use crate::peer::instance_registry::RegisterError;
use crate::peer::stream::{
    Backlog, EstablishedConnection, Frame, FrameBody, FrameHeader, FrameKind, FrameReader, InflightBudget,
    OutdatedPeer, OutgoingFrame, Priority, ReadError, ReadProgress, UnregisteredPeer, body_bytes_max,
    new_send_queue, pong_body, write_frames,
};
use crate::peer::wire::{self, DecodeError, check_sender};
use crate::peer::{CallKind, Options, PeerRefusal, TrafficCounters};
use crate::types::NodeId;

#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("the peer closed the connection")]
    Closed,
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("write failed: {0}")]
    Write(std::io::Error),
    #[error("the peer stopped sending")]
    IdleTimeout,
    #[error("this node is shutting down")]
    Stopping,
    #[error(transparent)]
    Registry(#[from] RegisterError),
    #[error(transparent)]
    Outdated(OutdatedPeer),
    #[error("malformed {kind:?} frame: {error}")]
    Malformed { kind: FrameKind, error: DecodeError },
    #[error("expected a request, got a {0:?} frame")]
    NotARequest(FrameKind),
}

impl CloseReason {
    pub(super) fn is_protocol_violation(&self) -> bool {
        match self {
            Self::Read(error) => error.is_protocol_violation(),
            Self::Malformed { .. } | Self::NotARequest(_) => true,
            Self::Closed
            | Self::Write(_)
            | Self::IdleTimeout
            | Self::Stopping
            | Self::Registry(_)
            | Self::Outdated(_) => false,
        }
    }
}

/// State of an incoming connection and its in-flight requests.
struct Session<H> {
    handler: Arc<H>,
    peer_id: NodeId,
    peer_instance_id: u128,
    is_release_known: bool,
    /// `Some` until the peer registry has recorded the peer's instance id, which identifies its data
    /// directory.
    unregistered_peer: Option<UnregisteredPeer>,
    options: Arc<Options>,
    response_sink: Arc<ResponseSink>,
    log_limiter: Arc<LogLimiter>,
    raft_budget: InflightBudget,
    call_budget: InflightBudget,
    urgent_budget: InflightBudget,
    backlog: Backlog,
    last_ping_id: u64,
    intervals_since_ping: u32,
    append_queues: HashMap<u16, AppendQueue>,
    /// Snapshot transfers by the id of the request that started them.
    snapshot_transfers: HashMap<u64, IncomingSnapshot>,
    /// All tasks of this connection except snapshot transfers. Aborted when the connection closes.
    tasks: JoinSet<()>,
    /// Snapshot transfer tasks. They are stopped by cancelling `closed`, because a disk write cannot be
    /// aborted.
    snapshot_tasks: TaskTracker,
    closed: CancellationToken,
}

/// Serves a connection until it closes and all of its tasks have finished.
pub(super) async fn serve_connection<H, R, W>(
    handler: Arc<H>,
    established: EstablishedConnection<R, W>,
    options: Arc<Options>,
    counters: Arc<TrafficCounters>,
    log_limiter: Arc<LogLimiter>,
    stop: &CancellationToken,
) -> CloseReason
where
    H: PeerRequestHandler,
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    let (send_queue, queued_frames) =
        new_send_queue(options.urgent_requests_max, options.raft_requests_max + options.calls_in_flight_max);
    let writing = write_frames(established.writer, queued_frames, options.write_timeout, counters.clone());

    let mut session = Session {
        handler,
        peer_id: established.node,
        peer_instance_id: established.instance_id,
        is_release_known: established.is_release_known,
        unregistered_peer: established.unregistered_peer,
        response_sink: Arc::new(ResponseSink { send_queue, counters }),
        log_limiter,
        raft_budget: InflightBudget::new(options.raft_requests_max, options.raft_bytes_max),
        call_budget: InflightBudget::new(options.calls_in_flight_max, options.call_bytes_max),
        urgent_budget: InflightBudget::new(options.urgent_requests_max, usize::MAX),
        backlog: Backlog::default(),
        last_ping_id: 0,
        intervals_since_ping: 0,
        append_queues: HashMap::new(),
        snapshot_transfers: HashMap::new(),
        tasks: JoinSet::new(),
        snapshot_tasks: TaskTracker::new(),
        closed: CancellationToken::new(),
        options,
    };

    let registry = session.options.peer_registry.clone();
    let traffic = async {
        tokio::select! {
            reason = session.read_loop(established.reader) => reason,
            written = writing => written.map_or_else(CloseReason::Write, |()| CloseReason::Closed),
            () = stop.cancelled() => CloseReason::Stopping,
        }
    };
    let reason = registry.unless_excluded(established.node, established.instance_id, traffic).await;
    let reason = reason.unwrap_or_else(CloseReason::from);

    session.closed.cancel();
    session.snapshot_transfers.clear();
    session.snapshot_tasks.close();
    session.snapshot_tasks.wait().await;
    session.tasks.shutdown().await;
    reason
}

impl<H: PeerRequestHandler> Session<H> {
    /// Logs the failures of `finished` and of all other completed tasks. Tasks are spawned in bursts, so
    /// reaping one at a time would fall behind.
    fn reap_finished_tasks(&mut self, finished: Result<(), JoinError>) {
        let others = iter::from_fn(|| self.tasks.try_join_next());
        for error in iter::once(finished).chain(others).filter_map(Result::err) {
            tracing::error!(from = self.peer_id, "request task failed: {error}");
        }
    }

    /// Dispatches the frames that are already buffered, without returning to the `select!` for each one.
    fn dispatch_buffered<R: AsyncRead + Unpin>(
        &mut self,
        reader: &mut FrameReader<R>,
    ) -> Result<(), CloseReason> {
        while let Some(frame) = reader.try_next()? {
            self.dispatch(frame)?;
        }
        Ok(())
    }

    /// Dispatches a frame from a peer that may not be in the peer registry yet. A Raft message registers the
    /// peer first. So does any other frame from a cluster member, unless the peer connected only to inspect
    /// this node (a probe).
    ///
    /// Pings also come through here, so a joining node is registered soon after it becomes a member.
    async fn dispatch_unregistered(
        &mut self,
        peer: UnregisteredPeer,
        frame: Frame,
    ) -> Result<(), CloseReason> {
        let is_raft = !matches!(frame.header.kind, FrameKind::Ping | FrameKind::Call);
        if is_raft || (!peer.is_probe && self.handler.knows_node(self.peer_id)) {
            self.options.peer_registry.register(self.peer_id, self.peer_instance_id).await?;
            self.unregistered_peer = None;
        }
        self.dispatch(frame)
    }

    async fn read_loop<R: AsyncRead + Unpin>(&mut self, mut reader: FrameReader<R>) -> CloseReason {
        let mut ticks = interval(self.options.ping_interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut silent_intervals = 0;

        loop {
            tokio::select! {
                frame = reader.next() => match frame {
                    Ok(Some(frame)) => {
                        let dispatched = match self.unregistered_peer {
                            None => self.dispatch(frame).and_then(|()| self.dispatch_buffered(&mut reader)),
                            Some(peer) => self.dispatch_unregistered(peer, frame).await,
                        };
                        if let Err(reason) = dispatched {
                            return reason;
                        }
                    }
                    Ok(None) => return CloseReason::Closed,
                    // Peers close TLS connections without `close_notify`, so this is a normal close.
                    Err(ReadError::Io(error)) if error.kind() == ErrorKind::UnexpectedEof => return CloseReason::Closed,
                    Err(error) => return error.into(),
                },
                Some(finished) = self.tasks.join_next() => self.reap_finished_tasks(finished),
                _ = ticks.tick() => {
                    if !self.is_release_known && self.options.peer_registry.is_outdated(self.peer_id) {
                        return CloseReason::Outdated(OutdatedPeer(self.peer_id));
                    }

                    let progress = reader.take_progress();
                    if progress != ReadProgress::Nothing {
                        silent_intervals = 0;
                    }
                    self.report_backlog(progress);

                    // The peer sends the pings, so it should be the first to detect a dead connection. This
                    // side therefore waits twice as long.
                    if silent_intervals > 2 * self.options.silent_intervals_max {
                        return CloseReason::IdleTimeout;
                    }
                    silent_intervals += 1;
                }
            }
        }
    }

    /// Repeats the last pong while bytes arrive ahead of the peer's next ping. On a slow link, the peer would otherwise
    /// hear nothing, and close a connection that is making progress.
    fn report_backlog(&mut self, progress: ReadProgress) {
        // One interval can end without a ping by chance, because the peer's intervals have the same length.
        let is_ping_late = self.intervals_since_ping >= 2;
        self.intervals_since_ping = self.intervals_since_ping.saturating_add(1);

        if progress == ReadProgress::PartOfFrame || (progress == ReadProgress::WholeFrames && is_ping_late) {
            self.backlog.record_progress();
            self.send_pong(FrameBody::new());
        }
    }

    fn send_pong(&self, body: FrameBody) {
        let header = FrameHeader::without_shard_or_deadline(FrameKind::Pong, self.last_ping_id);
        self.response_sink.send_queue.send_or_drop(Priority::Urgent, OutgoingFrame::new(header, body));
    }

    /// Dispatches one frame. Never waits, so a request cannot delay the frames after it.
    fn dispatch(&mut self, frame: Frame) -> Result<(), CloseReason> {
        let Frame { header, body } = frame;
        let kind = header.kind;
        let malformed = |error| CloseReason::Malformed { kind, error };
        if matches!(kind, FrameKind::Append | FrameKind::Heartbeat) {
            self.handler.on_leader_message(header.shard);
        }

        match kind {
            FrameKind::Ping => {
                self.last_ping_id = header.request_id;
                self.intervals_since_ping = 0;
                self.send_pong(pong_body(&body));
                Ok(())
            }
            FrameKind::Append => self.dispatch_append(header, body).map_err(malformed),
            FrameKind::Heartbeat | FrameKind::Vote | FrameKind::PreVote | FrameKind::TransferLeader => {
                let request = self.decode_raft_request(kind, body).map_err(malformed)?;
                self.spawn_raft_request(header, request);
                Ok(())
            }
            FrameKind::GetVote => {
                self.respond_with_vote(header);
                Ok(())
            }
            FrameKind::SnapshotBegin => self.begin_snapshot(header, &body).map_err(malformed),
            FrameKind::SnapshotChunk | FrameKind::SnapshotEnd => {
                self.continue_snapshot(header, body).map_err(malformed)
            }
            FrameKind::SnapshotCancel => {
                self.snapshot_transfers.remove(&header.request_id);
                Ok(())
            }
            FrameKind::Call => self.dispatch_call(header, body).map_err(malformed),
            FrameKind::Hello
            | FrameKind::Welcome
            | FrameKind::Reject
            | FrameKind::Application
            | FrameKind::Verdict
            | FrameKind::Pong
            | FrameKind::Response
            | FrameKind::Refusal => Err(CloseReason::NotARequest(kind)),
        }
    }

    /// Counts a request against the in-flight limit `budget`. Returns its responder, or refuses it as busy.
    fn admit_request(
        &self,
        header: FrameHeader,
        budget: &InflightBudget,
        priority: Priority,
        body_bytes: usize,
    ) -> Option<Responder> {
        let permit = budget.try_acquire(body_bytes);
        let has_capacity = permit.is_some();
        let responder = Responder::new(self.response_sink.clone(), priority, header.request_id, permit);
        if has_capacity {
            return Some(responder);
        }
        responder.refuse_now(&PeerRefusal::Busy);
        None
    }

    fn dispatch_append(&mut self, header: FrameHeader, body: Bytes) -> Result<(), DecodeError> {
        let body_bytes = body.len();
        let (stream_id, append) = wire::decode_append(body, self.peer_id)?;
        let Some(responder) = self.admit_request(header, &self.raft_budget, Priority::Urgent, body_bytes)
        else {
            return Ok(());
        };
        let shard = header.shard;
        if !self.append_queues.contains_key(&shard) {
            if self.handler.raft_group(shard).is_none() {
                self.handler.on_unknown_shard(shard, true);
                responder.refuse_now(&PeerRefusal::UnknownShard);
                return Ok(());
            }
            let (queue, task) = AppendQueue::new(self.handler.clone(), shard);
            self.append_queues.insert(shard, queue);
            self.tasks.spawn(task);
        }
        if let Some(queue) = self.append_queues.get(&shard) {
            queue.push(IncomingAppend { stream_id, append, responder });
        }
        Ok(())
    }

    fn decode_raft_request(&self, kind: FrameKind, body: Bytes) -> Result<RaftRequest, DecodeError> {
        Ok(match kind {
            FrameKind::Heartbeat => {
                let (_, append) = wire::decode_append(body, self.peer_id)?;
                if !append.entries.is_empty() {
                    return Err(DecodeError::HeartbeatWithEntries);
                }
                RaftRequest::Heartbeat(append)
            }
            FrameKind::TransferLeader => {
                let request: wire::TransferLeader = wire::decode(&body)?;
                check_sender(&request.leader_vote, self.peer_id)?;
                RaftRequest::TransferLeader(request)
            }
            kind => {
                let request: wire::VoteRequest = wire::decode(&body)?;
                check_sender(&request.vote, self.peer_id)?;
                if kind == FrameKind::PreVote {
                    RaftRequest::PreVote(request)
                } else {
                    RaftRequest::Vote(request)
                }
            }
        })
    }

    fn spawn_raft_request(&mut self, header: FrameHeader, request: RaftRequest) {
        let Some(responder) = self.admit_request(header, &self.urgent_budget, Priority::Urgent, 0) else {
            return;
        };
        let Some(raft) = self.handler.raft_group(header.shard) else {
            self.handler.on_unknown_shard(header.shard, matches!(request, RaftRequest::Heartbeat(_)));
            return responder.refuse_now(&PeerRefusal::UnknownShard);
        };
        if let RaftRequest::Vote(vote) | RaftRequest::PreVote(vote) = &request
            && !self.handler.may_vote_for(header.shard, vote.last_log_id.map(Into::into))
        {
            return responder
                .refuse_now(&PeerRefusal::failed("this node once had a newer log than the candidate"));
        }
        self.tasks.spawn(handle_raft_request(raft, request, responder, header.time_left()));
    }

    fn respond_with_vote(&self, header: FrameHeader) {
        let Some(responder) = self.admit_request(header, &self.urgent_budget, Priority::Urgent, 0) else {
            return;
        };
        match self.handler.latest_vote(header.shard) {
            Some(vote) => responder.respond_now(wire::encode(&wire::CurrentVote(vote.map(Into::into)))),
            None => responder.refuse_now(&PeerRefusal::UnknownShard),
        }
    }

    fn begin_snapshot(&mut self, header: FrameHeader, body: &[u8]) -> Result<(), DecodeError> {
        let begin: wire::SnapshotBegin = wire::decode(body)?;
        let (vote, meta) = begin.validate(self.peer_id)?;
        let shard = header.shard;
        let Some(responder) = self.admit_request(header, &self.raft_budget, Priority::Urgent, body.len())
        else {
            return Ok(());
        };
        // A new transfer replaces any earlier transfer of the same shard, because the sender has abandoned
        // the earlier transfer.
        self.snapshot_transfers.retain(|_, snapshot| snapshot.is_open() && snapshot.shard != shard);
        if self.snapshot_transfers.len() >= self.options.snapshot_transfers_max {
            responder.refuse_now(&PeerRefusal::Busy);
            return Ok(());
        }
        let transfer_id = responder.request_id();
        let info = SnapshotTransferInfo { shard, vote, meta };
        let limits = SnapshotTransferLimits {
            idle_timeout: self.options.snapshot_chunk_timeout * 2,
            backlog: self.backlog.clone(),
            install_timeout: self.options.snapshot_install_timeout,
            connection_closed: self.closed.clone(),
        };
        let (snapshot, task) = IncomingSnapshot::new(self.handler.clone(), info, responder, limits);
        self.snapshot_transfers.insert(transfer_id, snapshot);
        self.snapshot_tasks.spawn(task);
        Ok(())
    }

    fn continue_snapshot(&mut self, header: FrameHeader, body: Bytes) -> Result<(), DecodeError> {
        let body_bytes = body.len();
        let (transfer_id, message) = if header.kind == FrameKind::SnapshotEnd {
            (wire::decode(&body)?, SnapshotMessage::End)
        } else {
            let wire::SnapshotChunk { transfer_id, offset, bytes } = wire::decode_chunk(body)?;
            (transfer_id, SnapshotMessage::Chunk { offset, bytes })
        };
        let Some(responder) = self.admit_request(header, &self.raft_budget, Priority::Urgent, body_bytes)
        else {
            return Ok(());
        };
        match self.snapshot_transfers.get(&transfer_id) {
            Some(snapshot) => snapshot.push(message, responder),
            None => responder.refuse_now(&PeerRefusal::failed("unknown snapshot transfer")),
        }
        Ok(())
    }

    fn dispatch_call(&mut self, header: FrameHeader, mut body: Bytes) -> Result<(), DecodeError> {
        let bytes = body.len();
        let kind = CallKind(body.try_get_u8().map_err(|_| DecodeError::Truncated { bytes })?);
        self.response_sink.counters.count_call(kind);

        // Replication waits for the voters' ids, so that call counts as a Raft request.
        let is_replication = kind == CallKind::VOTER_INSTANCES;
        let (budget, priority) = if is_replication {
            (&self.raft_budget, Priority::Urgent)
        } else {
            (&self.call_budget, Priority::Bulk)
        };

        if let Some(responder) = self.admit_request(header, budget, priority, bytes) {
            let incoming = IncomingCall {
                from: self.peer_id,
                shard: header.shard,
                kind,
                body,
                time_left: header.time_left(),
            };

            let call_responder = CallResponder::new(responder, body_bytes_max(self.options.frame_bytes_max));
            if is_replication {
                let registry = self.options.peer_registry.clone();
                let log_limiter = self.log_limiter.clone();
                self.tasks.spawn(handle_voter_instances(registry, incoming, call_responder, log_limiter));
            } else if let Some((incoming, call_responder)) =
                self.handler.call_inline(incoming, call_responder)
            {
                self.tasks.spawn(handle_call(self.handler.clone(), incoming, call_responder));
            }
        }
        Ok(())
    }
}
