//! Dispatches a connection's incoming frames by kind.

use bytes::{Buf, Bytes};

use super::Handler;
use super::append_queue::{AppendQueue, IncomingAppend};
use super::call_responder::CallResponder;
use super::receive_snapshot::{IncomingSnapshot, TransferInfo, TransferLimits, TransferPart};
use super::requests::{IncomingCall, RaftRequest, handle_call, handle_raft_request};
use super::responder::Responder;
use super::session::{CloseReason, Session};
use crate::peer::stream::{
    Body, Frame, FrameKind, Header, InflightBudget, OutgoingFrame, Priority, body_bytes_max,
};
use crate::peer::wire::{self, DecodeError, check_sender};
use crate::peer::{CallKind, Refusal};

impl<H: Handler> Session<H> {
    /// Dispatches one frame. Never waits, so a request cannot delay the frames after it.
    pub(super) fn dispatch(&mut self, frame: Frame) -> Result<(), CloseReason> {
        let Frame { header, body } = frame;
        let kind = header.kind;
        let malformed = |error| CloseReason::Malformed { kind, error };
        match kind {
            FrameKind::Ping => {
                self.response_sink.send_queue.offer(
                    Priority::Urgent,
                    OutgoingFrame::new(Header::bare(FrameKind::Pong, header.request_id), Body::new()),
                );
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
                self.snapshots.remove(&header.request_id);
                Ok(())
            }
            FrameKind::Call => self.dispatch_call(header, body).map_err(malformed),
            FrameKind::Hello
            | FrameKind::Welcome
            | FrameKind::Reject
            | FrameKind::Pong
            | FrameKind::Response
            | FrameKind::Refusal => Err(CloseReason::NotARequest(kind)),
        }
    }

    /// Reserves budget for a request and returns its responder, or refuses it if the budget is exhausted.
    fn admit(
        &self,
        header: Header,
        budget: &InflightBudget,
        class: Priority,
        bytes: usize,
    ) -> Option<Responder> {
        let permit = budget.try_acquire(bytes);
        let has_capacity = permit.is_some();
        let responder = Responder::new(self.response_sink.clone(), class, header.request_id, permit);
        if has_capacity {
            return Some(responder);
        }
        responder.refuse_now(&Refusal::Busy);
        None
    }

    fn dispatch_append(&mut self, header: Header, body: Bytes) -> Result<(), DecodeError> {
        let bytes = body.len();
        let (stream, append) = wire::decode_append(body, self.from)?;
        let Some(responder) = self.admit(header, &self.raft_budget, Priority::Urgent, bytes) else {
            return Ok(());
        };
        let shard = header.shard;
        if !self.append_queues.contains_key(&shard) {
            if self.handler.raft(shard).is_none() {
                responder.refuse_now(&Refusal::UnknownShard);
                return Ok(());
            }
            let (queue, task) = AppendQueue::new(self.handler.clone(), shard);
            self.append_queues.insert(shard, queue);
            self.tasks.spawn(task);
        }
        if let Some(queue) = self.append_queues.get(&shard) {
            queue.push(IncomingAppend { stream, append, responder });
        }
        Ok(())
    }

    fn decode_raft_request(&self, kind: FrameKind, body: Bytes) -> Result<RaftRequest, DecodeError> {
        Ok(match kind {
            FrameKind::Heartbeat => {
                let (_, append) = wire::decode_append(body, self.from)?;
                if !append.entries.is_empty() {
                    return Err(DecodeError::HeartbeatWithEntries);
                }
                RaftRequest::Heartbeat(append)
            }
            FrameKind::TransferLeader => {
                let request: wire::TransferLeader = wire::decode(&body)?;
                check_sender(&request.from, self.from)?;
                RaftRequest::TransferLeader(request)
            }
            kind => {
                let request: wire::VoteRequest = wire::decode(&body)?;
                check_sender(&request.vote, self.from)?;
                if kind == FrameKind::PreVote {
                    RaftRequest::PreVote(request)
                } else {
                    RaftRequest::Vote(request)
                }
            }
        })
    }

    fn spawn_raft_request(&mut self, header: Header, request: RaftRequest) {
        let Some(responder) = self.admit(header, &self.urgent_budget, Priority::Urgent, 0) else {
            return;
        };
        match self.handler.raft(header.shard) {
            Some(raft) => {
                self.tasks.spawn(handle_raft_request(raft, request, responder, header.time_left()));
            }
            None => responder.refuse_now(&Refusal::UnknownShard),
        }
    }

    fn respond_with_vote(&self, header: Header) {
        let Some(responder) = self.admit(header, &self.urgent_budget, Priority::Urgent, 0) else {
            return;
        };
        match self.handler.vote(header.shard) {
            Some(vote) => responder.respond_now(&wire::CurrentVote(vote.map(Into::into))),
            None => responder.refuse_now(&Refusal::UnknownShard),
        }
    }

    fn begin_snapshot(&mut self, header: Header, body: &[u8]) -> Result<(), DecodeError> {
        let begin: wire::SnapshotBegin = wire::decode(body)?;
        let (vote, meta) = begin.validate(self.from)?;
        let shard = header.shard;
        let Some(responder) = self.admit(header, &self.raft_budget, Priority::Urgent, body.len()) else {
            return Ok(());
        };
        // A new transfer replaces any earlier one for the same shard, which the sender has abandoned.
        self.snapshots.retain(|_, snapshot| snapshot.is_open() && snapshot.shard != shard);
        if self.snapshots.len() >= self.options.snapshots_max {
            responder.refuse_now(&Refusal::Busy);
            return Ok(());
        }
        let transfer_id = responder.request_id();
        let info = TransferInfo { shard, vote, meta };
        let limits = TransferLimits {
            idle_timeout: self.options.snapshot_chunk_timeout * 2,
            install_timeout: self.options.snapshot_install_timeout,
            closed: self.closed.clone(),
        };
        let (snapshot, task) = IncomingSnapshot::new(self.handler.clone(), info, responder, limits);
        self.snapshots.insert(transfer_id, snapshot);
        self.snapshot_tasks.spawn(task);
        Ok(())
    }

    fn continue_snapshot(&mut self, header: Header, body: Bytes) -> Result<(), DecodeError> {
        let bytes = body.len();
        let (transfer, part) = if header.kind == FrameKind::SnapshotEnd {
            (wire::decode(&body)?, TransferPart::End)
        } else {
            let wire::SnapshotChunk { transfer_id: transfer, offset, bytes } = wire::decode_chunk(body)?;
            (transfer, TransferPart::Chunk { offset, bytes })
        };
        let Some(responder) = self.admit(header, &self.raft_budget, Priority::Urgent, bytes) else {
            return Ok(());
        };
        match self.snapshots.get(&transfer) {
            Some(snapshot) => snapshot.push(part, responder),
            None => responder.refuse_now(&Refusal::failed("unknown snapshot transfer")),
        }
        Ok(())
    }

    fn dispatch_call(&mut self, header: Header, mut body: Bytes) -> Result<(), DecodeError> {
        let bytes = body.len();
        let kind = CallKind(body.try_get_u8().map_err(|_| DecodeError::Truncated { bytes })?);
        self.response_sink.counters.count_call(kind);
        if let Some(responder) = self.admit(header, &self.call_budget, Priority::Bulk, bytes) {
            let incoming = IncomingCall {
                from: self.from,
                shard: header.shard,
                kind,
                body,
                time_left: header.time_left(),
            };
            let call_responder = CallResponder::new(responder, body_bytes_max(self.options.frame_bytes_max));
            if let Some((incoming, call_responder)) = self.handler.call_inline(incoming, call_responder) {
                self.tasks.spawn(handle_call(self.handler.clone(), incoming, call_responder));
            }
        }
        Ok(())
    }
}
