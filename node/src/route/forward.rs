//! Forwards requests to a remote leader, batching all queued requests into one RPC.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::{Command, ShardId, codec};
use raft::fatal_exit::abort_on_panic;
use raft::log::ShardLog;
use raft::peer::PeerPool;
use raft::types::NodeId;
use telemetry::traces::TraceParent;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::leader_cache::LeaderCache;
use super::parkable::{ParkableCalls, QueueKey};
use super::refusals::forwarder_round::run_forwarder_round;
use super::refusals::refuser::Refuser;
use crate::base::handover::Destination;
use crate::base::log_entry;
use crate::base::peer_call::{Call, call};
use crate::replica::replicas::ReplicaSlot;
use crate::replica::shard::leader::info::LeaderInfoResponse;
use crate::replica::shard::reply::ReplyTo;
use crate::replica::shard::request::{LeaderReply, LeaderRequest, NotExecutedReason, ShardOp};
use crate::replica::shard::stats::ShardStats;

/// Capacity of each shard's forwarding queue. By default, a node handles up to 40,000 reservation or purchase
/// requests at a time: 20,000 sent individually and 20,000 sent in HTTP batch requests. The remaining
/// capacity is for payment requests.
pub(super) const QUEUE_CAPACITY: usize = 65_536;
/// An RPC with this many requests takes no more from the queue. The items of an HTTP batch request stay together.
pub(super) const REQUESTS_PER_CALL_MAX: usize = 1_024;
/// Size limit of an RPC and of its reply. It is below the peer transport's frame limit of 8 MiB.
const CALL_BYTES_MAX: usize = 7 << 20;
/// Upper bound on the size of one reply. The largest reply is a product with the longest allowed text fields
/// and metadata.
const REPLY_BYTES_MAX: usize = 128 << 10;
/// Upper bound on the size of a request to join a waiting room or other access list, or of its reply. The
/// reply can include the waiting room's message to buyers, of up to 4,000 bytes.
const ACCESS_JOIN_BYTES_MAX: usize = 5 << 10;
/// Typical encoded size of a reservation request or its reply, used to preallocate buffers.
const TYPICAL_REQUEST_BYTES: usize = 128;
/// Maximum number of concurrent RPCs. If only one ran at a time, a request that the leader can refuse at once
/// would wait for the fsync of an unrelated request in the previous RPC.
pub(super) const CONCURRENT_CALLS_MAX: usize = 8;
/// The first calls to a new leader may all run at once. It answers none until its lineup ends, and the attempts that
/// were still queued here would lose their place.
const FIRST_CALLS_OF_TERM: usize = QUEUE_CAPACITY / REQUESTS_PER_CALL_MAX;
/// Extra time to wait after a deadline, so that the leader's own timeout reply can arrive.
pub(super) const RESPONSE_GRACE: Duration = Duration::from_millis(200);

// Forwards a batch of requests, with their trace contexts, to a shard's leader.
call!(pub(crate) ForwardCall = 1: ForwardRequest => ForwardResponse);

/// A batch of forwarded requests, all addressed to the same leader term.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub struct ForwardRequest {
    pub requests: Vec<LeaderRequest>,
    /// The trace id and parent span id of each request that is being traced.
    pub traces: Vec<[u8; 24]>,
    /// Whether the sender's Raft vote was still for the addressed leader and term after these requests were
    /// queued. If so, the leader counts the sender toward the quorum that confirms its leadership.
    pub sender_votes_for_leader: bool,
}

#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub struct ForwardResponse {
    /// Information about the responding node's leadership, if it leads the shard. The sender stores it in its
    /// [`LeaderCache`].
    pub leader_info: Option<LeaderInfoResponse>,
    /// One reply per request, in request order.
    pub replies: Vec<LeaderReply>,
}

impl ForwardRequest {
    pub fn to_bytes(&self) -> Bytes {
        codec::encode_with_capacity(self, (self.requests.len() + 1) * TYPICAL_REQUEST_BYTES).into()
    }
}

impl ForwardResponse {
    pub fn to_bytes(&self) -> Bytes {
        codec::encode_with_capacity(self, (self.replies.len() + 1) * TYPICAL_REQUEST_BYTES).into()
    }
}

#[derive(Debug)]
pub(super) struct QueuedRequest {
    pub(super) request: LeaderRequest,
    trace_parent: Option<TraceParent>,
    deadline: Instant,
    pub(super) reply_to: ReplyTo,
}

impl AsRef<LeaderRequest> for QueuedRequest {
    fn as_ref(&self) -> &LeaderRequest {
        &self.request
    }
}

impl QueuedRequest {
    pub(super) fn new(request: LeaderRequest, reply_to: ReplyTo, deadline: Instant) -> QueuedRequest {
        QueuedRequest { request, trace_parent: TraceParent::current(), deadline, reply_to }
    }

    fn shed(self) {
        self.reply_to.send(LeaderReply::NotExecuted(NotExecutedReason::Overloaded));
    }
}

/// Handle for forwarding requests to one shard's remote leader.
pub struct Forwarder {
    /// `queued_count` bounds it.
    queue: mpsc::UnboundedSender<Vec<QueuedRequest>>,
    queued_count: Arc<AtomicUsize>,
    parkable_queue: mpsc::Sender<(QueueKey, QueuedRequest)>,
    parkable_calls: ParkableCalls,
    pub(super) refuser: Arc<Refuser>,
}

impl Forwarder {
    /// Creates a forwarder and its task, which the caller must run. The task ends when the
    /// forwarder is dropped. When the shard's leader changes, calls to the previous one end with an unknown outcome.
    pub(super) fn new(
        slot: &ReplicaSlot,
        peers: PeerPool,
        leader_cache: Arc<LeaderCache>,
        refuser: Arc<Refuser>,
        parkable_calls: ParkableCalls,
    ) -> (Forwarder, impl Future<Output = ()> + use<>) {
        let (queue, requests) = mpsc::unbounded_channel();
        let (parkable_queue, parkable_requests) = mpsc::channel(QUEUE_CAPACITY);
        let client = LeaderClient {
            shard: slot.shard,
            peers,
            leader_cache,
            raft_log: slot.log.clone(),
            leader_rx: slot.leader.subscribe(),
            stats: Arc::clone(&slot.stats),
        };

        let queued_count = Arc::<AtomicUsize>::default();
        let forwarder = Forwarder {
            queue,
            queued_count: Arc::clone(&queued_count),
            parkable_queue,
            parkable_calls: parkable_calls.clone(),
            refuser: Arc::clone(&refuser),
        };

        let task = async move {
            let mut parkable_task = JoinSet::new();
            let parkable_client = client.clone();
            parkable_task.spawn(abort_on_panic(async move {
                parkable_calls.run(&parkable_client, parkable_requests).await
            }));
            forward_queued(client, &refuser, requests, &queued_count).await;
            parkable_task.join_all().await;
        };
        (forwarder, task)
    }

    /// Queues `requests` for the leader that they are addressed to, or replies `Overloaded` if the queue is full.
    pub fn send(&self, requests: impl ExactSizeIterator<Item = (LeaderRequest, ReplyTo)>, deadline: Instant) {
        let trace_parent = TraceParent::current();
        self.accept(requests.map(|(request, reply_to)| QueuedRequest {
            request,
            trace_parent,
            deadline,
            reply_to,
        }));
    }
}

impl Destination<QueuedRequest> for Forwarder {
    fn accept(&self, requests: impl ExactSizeIterator<Item = QueuedRequest>) {
        let mut batch = Vec::with_capacity(requests.len());
        for queued in requests {
            match self.parkable_calls.queue_key(&queued.request) {
                None => batch.push(queued),
                Some(key) => {
                    self.parkable_queue
                        .try_send((key, queued))
                        .unwrap_or_else(|full| full.into_inner().1.shed());
                }
            }
        }
        if self.queued_count.load(Ordering::Relaxed) >= QUEUE_CAPACITY {
            for request in batch {
                request.shed();
            }
        } else if !batch.is_empty() {
            self.queued_count.fetch_add(batch.len(), Ordering::Relaxed);
            // The task outlives every sender.
            drop(self.queue.send(batch));
        }
    }
}

async fn forward_queued(
    client: LeaderClient,
    refuser: &Arc<Refuser>,
    mut queue: mpsc::UnboundedReceiver<Vec<QueuedRequest>>,
    queued_count: &AtomicUsize,
) {
    let mut permits = Arc::new(Semaphore::new(CONCURRENT_CALLS_MAX));
    let mut newest_term = None;
    let mut first_calls_left = 0;
    let mut calls = JoinSet::new();
    loop {
        // Acquire the permit first, so that requests arriving in the meantime are batched.
        let permit = Arc::clone(&permits).acquire_owned().await.expect("the semaphore is never closed");
        while calls.try_join_next().is_some() {}

        let Some(mut received) = queue.recv().await else { break };
        received.reserve(
            queued_count.load(Ordering::Relaxed).min(REQUESTS_PER_CALL_MAX).saturating_sub(received.len()),
        );
        while received.len() < REQUESTS_PER_CALL_MAX
            && let Ok(mut more) = queue.try_recv()
        {
            received.append(&mut more);
        }
        queued_count.fetch_sub(received.len(), Ordering::Relaxed);

        let term = received.last().map(|queued| queued.request.leader_term);
        if term > newest_term {
            newest_term = term;
            first_calls_left = FIRST_CALLS_OF_TERM;
            permits = Arc::new(Semaphore::new(FIRST_CALLS_OF_TERM));
        } else if first_calls_left > 0 {
            first_calls_left -= 1;
            if first_calls_left == 0 {
                permits = Arc::new(Semaphore::new(CONCURRENT_CALLS_MAX));
            }
        }

        let permit = Arc::new(permit);
        for mut batch in split_into_calls(received) {
            let candidates = refuser.take_candidates(&mut batch);
            if !batch.is_empty() {
                calls.spawn(client.clone().send(batch, Arc::clone(&permit)));
            }
            if !candidates.is_empty() {
                let refuser = Arc::clone(refuser);
                calls.spawn(run_forwarder_round(refuser, client.clone(), candidates, Arc::clone(&permit)));
            }
        }
    }

    calls.join_all().await;
}

pub(super) fn split_into_calls(requests: Vec<QueuedRequest>) -> impl Iterator<Item = Vec<QueuedRequest>> {
    group_by_leader_term(requests).into_iter().flat_map(split_by_size)
}

/// Groups requests by leader term, since a call is addressed to only one term.
fn group_by_leader_term(received: Vec<QueuedRequest>) -> Vec<Vec<QueuedRequest>> {
    if received.windows(2).all(|pair| pair[0].request.leader_term == pair[1].request.leader_term) {
        return vec![received];
    }
    let mut batches: Vec<Vec<QueuedRequest>> = Vec::new();
    for queued in received {
        let is_same_term =
            |batch: &&mut Vec<QueuedRequest>| batch[0].request.leader_term == queued.request.leader_term;
        match batches.iter_mut().find(is_same_term) {
            Some(batch) => batch.push(queued),
            None => batches.push(vec![queued]),
        }
    }
    batches
}

/// Splits a batch so that each call and its reply fit into a frame.
fn split_by_size(mut batch: Vec<QueuedRequest>) -> impl Iterator<Item = Vec<QueuedRequest>> {
    std::iter::from_fn(move || {
        let mut bytes = encoded_bytes_max(&batch.first()?.request);
        let fitting_requests = batch[1..].iter().take_while(|queued| {
            bytes += encoded_bytes_max(&queued.request);
            bytes <= CALL_BYTES_MAX
        });
        let rest = batch.split_off(1 + fitting_requests.count());
        Some(std::mem::replace(&mut batch, rest))
    })
}

/// Returns an upper bound on the encoded size of `request` or of its reply.
fn encoded_bytes_max(request: &LeaderRequest) -> usize {
    match &request.op {
        // The reply to a reservation request repeats the request's long fields, so one bound covers both.
        ShardOp::Command(command, _) if command.reservation_attempt().is_some() => {
            (log_entry::command_weight(command) + 1) * log_entry::BYTES_PER_WEIGHT_UNIT
        }
        ShardOp::Command(Command::Access(command), _) if command.is_join() => ACCESS_JOIN_BYTES_MAX,
        // A new sale can be larger than any reply.
        ShardOp::Command(command, _) if matches!(command.unrecorded(), Command::CreateSale(_)) => {
            REPLY_BYTES_MAX + log_entry::command_weight(command) * log_entry::BYTES_PER_WEIGHT_UNIT
        }
        _ => REPLY_BYTES_MAX,
    }
}

/// Why a forwarded batch has no replies.
#[derive(Clone, Copy)]
enum ForwardFailure {
    /// The leader executed none of the requests.
    NotExecuted,
    OutcomeUnknown,
}

impl ForwardFailure {
    fn of(error: &raft::peer::Error) -> ForwardFailure {
        if error.is_outcome_unknown() { ForwardFailure::OutcomeUnknown } else { ForwardFailure::NotExecuted }
    }

    fn reply(self) -> LeaderReply {
        match self {
            ForwardFailure::NotExecuted => LeaderReply::NotExecuted(NotExecutedReason::NotLeader),
            ForwardFailure::OutcomeUnknown => LeaderReply::Unknown,
        }
    }
}

/// Sends batches to a shard's leader. Each call uses its own clone.
#[derive(Clone)]
pub(super) struct LeaderClient {
    shard: ShardId,
    peers: PeerPool,
    leader_cache: Arc<LeaderCache>,
    /// The shard's Raft log, from which this node's current vote is read.
    raft_log: ShardLog,
    pub(super) leader_rx: watch::Receiver<Option<NodeId>>,
    stats: Arc<ShardStats>,
}

impl LeaderClient {
    pub(super) async fn send(mut self, batch: Vec<QueuedRequest>, _permit: Arc<OwnedSemaphorePermit>) {
        let mut traces: Vec<[u8; 24]> =
            batch.iter().filter_map(|queued| Some(queued.trace_parent?.0)).collect();
        // The items of one HTTP batch request share a trace. Send it once, so that the leader creates only
        // one span for it.
        traces.dedup();

        let (requests, waiters): (Vec<LeaderRequest>, Vec<_>) =
            batch.into_iter().map(|queued| (queued.request, (queued.deadline, queued.reply_to))).unzip();
        let Some(leader_term) = requests.first().map(|request| request.leader_term) else { return };
        let latest_deadline =
            waiters.iter().map(|(deadline, _)| *deadline).max().unwrap_or_else(Instant::now);
        let request_count = requests.len();

        // The vote is read after the requests arrived, so it counts toward the quorum that their refusals need.
        let sender_votes_for_leader = leader_term.has_vote(self.raft_log.certain_vote());
        let body = ForwardRequest { requests, traces, sender_votes_for_leader }.to_bytes();

        let started_at = Instant::now();
        let call = self.peers.call(
            leader_term.node,
            self.shard.0,
            ForwardCall::KIND,
            body,
            latest_deadline + RESPONSE_GRACE,
        );
        let response = tokio::select! {
            response = call => ForwardCall::response(leader_term.node, response).map_err(|error| ForwardFailure::of(&error)),
            // The old leader may never answer, but it may have replicated the batch to the new one.
            () = wait_for_new_leader(&mut self.leader_rx, leader_term.node) => Err(ForwardFailure::OutcomeUnknown),
        };
        let replies = response.and_then(|response| self.take_replies(response, request_count));

        let has_reason =
            |replies: &[LeaderReply], reason| replies.contains(&LeaderReply::NotExecuted(reason));
        match &replies {
            // The leader may have waited in vain for another shard. If that counted as queue delay, this node
            // would shed the attempts for all products of the shard.
            Ok(replies) if has_reason(replies, NotExecutedReason::KeyFenced) => {
                self.stats.forward_us.record_durations(started_at.elapsed(), request_count);
            }
            Ok(_) => self.stats.record_forward(started_at.elapsed(), request_count),
            Err(_) => {}
        }
        if replies.as_ref().map_or(true, |replies| has_reason(replies, NotExecutedReason::NotLeader)) {
            self.leader_cache.invalidate(leader_term);
        }

        let replies = replies.unwrap_or_else(|failure| vec![failure.reply(); request_count]);
        for ((_, reply_to), reply) in waiters.into_iter().zip(replies) {
            reply_to.send(reply);
        }
    }

    fn take_replies(
        &self,
        response: ForwardResponse,
        request_count: usize,
    ) -> Result<Vec<LeaderReply>, ForwardFailure> {
        if let Some(leader_info) = response.leader_info {
            self.leader_cache.update(leader_info);
        }

        // Replies are matched to requests by position, so with a wrong number none can be trusted.
        if response.replies.len() == request_count {
            Ok(response.replies)
        } else {
            Err(ForwardFailure::OutcomeUnknown)
        }
    }
}

/// Waits until a node other than `old_leader` is known to be the leader.
pub(super) async fn wait_for_new_leader(leader_rx: &mut watch::Receiver<Option<NodeId>>, old_leader: NodeId) {
    let has_changed =
        leader_rx.wait_for(|leader| leader.is_some_and(|leader| leader != old_leader)).await.is_ok();
    if !has_changed {
        // The channel is closed, so no new leader will be reported. Never return: the RPC that runs alongside
        // this future ends at its own deadline.
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use engine::{Query, UnixMillis};

    use super::*;
    use crate::replica::shard::request::{LeaderTerm, SentAt};

    #[test]
    fn requests_with_large_replies_are_split_in_order() {
        let queued_request = |number| {
            let op = ShardOp::Query(Query::Product("shoe".parse().expect("valid id")));
            let leader_term = LeaderTerm { term: 1, node: 1 };
            let request = LeaderRequest {
                op,
                leader_term,
                is_minimal: Default::default(),
                extension: Default::default(),
                sent_at: SentAt(UnixMillis(number)),
                not_after: UnixMillis::NEVER,
            };
            QueuedRequest {
                request,
                trace_parent: None,
                deadline: Instant::now(),
                reply_to: ReplyTo::local().0,
            }
        };
        let calls: Vec<_> = split_by_size((0..120).map(queued_request).collect()).collect();
        assert_eq!(calls.iter().map(Vec::len).collect::<Vec<_>>(), [56, 56, 8]);
        assert!(calls.iter().flatten().map(|queued| queued.request.sent_at.0.0).eq(0..120));
    }
}
