//! Forwards requests to a remote leader, batching all queued requests into one RPC.

use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::{ShardId, codec};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use traces::Carried;

use super::standing::Standings;
use crate::peer::Peers;
use crate::shard::request::{Ask, Reply, Request};
use crate::shard::round::Rounds;
use crate::shard::standing::Told;
use crate::shard::stats::ShardStats;
use crate::types::NodeId;
use crate::{call, entry};

/// Capacity of each shard's forwarding queue.
const WAITING_MAX: usize = 20_000;
const REQUESTS_PER_CALL: usize = 512;
/// Size limit of a call and of its reply, below the peer transport's 8 MiB frames.
const CALL_BYTES_MAX: usize = 7 << 20;
/// Upper bound on the largest view: a product whose text fields and metadata are all at their limits.
const VIEW_BYTES_MAX: usize = 128 << 10;
/// Typical encoded size of an attempt or its reply, used to preallocate buffers.
const BYTES_EACH: usize = 128;
/// Maximum number of concurrent calls. With only one, a refusal would wait for an unrelated request's fsync.
const CALLS_MAX: usize = 8;
/// Time allowed for the leader's response after the latest deadline in a call.
const GRACE: Duration = Duration::from_millis(200);

/// A batch of forwarded requests, all addressed to the same leader term.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub struct Forward {
    /// The requests.
    pub requests: Vec<Request>,
    /// Trace contexts of the sampled requests.
    pub traces: Vec<[u8; 24]>,
    /// Whether the sender's vote was still for that leader term after the requests arrived. If so, it counts
    /// toward the leadership check ([`crate::shard::leadership_check`]).
    pub vouched: bool,
}

/// Response to a [`ForwardRequest`].
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub struct ForwardReply {
    /// The responder's leader info, if it leads the shard.
    pub told: Option<Told>,
    /// One reply per request, in request order.
    pub replies: Vec<Reply>,
}

impl Forward {
    /// Encodes the request body.
    pub fn encoded(&self) -> Bytes {
        codec::encode_with_room(self, (self.requests.len() + 1) * BYTES_EACH).into()
    }
}

impl ForwardReply {
    /// Encodes the response body.
    pub fn encoded(&self) -> Bytes {
        codec::encode_with_room(self, (self.replies.len() + 1) * BYTES_EACH).into()
    }
}

/// Outcome of forwarding one request.
#[derive(Debug)]
pub enum Forwarded {
    /// The leader replied.
    Replied(Reply),
    /// The request did not reach the leader.
    NotSent,
    /// The request may have reached the leader, but no reply will arrive.
    Unknown,
}

#[derive(Debug)]
struct Outgoing {
    request: Request,
    trace: Option<Carried>,
    wait_until: Instant,
    reply: oneshot::Sender<Forwarded>,
}

/// Handle for forwarding requests to one shard's remote leader.
#[derive(Clone, Debug)]
pub struct Forwarder(mpsc::Sender<Outgoing>);

/// Background task that serves a [`Forwarder`].
pub struct Forwarding {
    shard: ShardId,
    peers: Peers,
    standings: Arc<Standings>,
    rounds: Arc<Rounds>,
    leader: watch::Receiver<Option<NodeId>>,
    waiting: mpsc::Receiver<Outgoing>,
    stats: Arc<ShardStats>,
}

impl Forwarder {
    /// Creates a forwarder and its task, which the caller must run.
    ///
    /// `leader` tracks the shard's known leader. When it changes, calls to the previous leader end with an
    /// unknown outcome.
    pub fn new(
        shard: ShardId,
        peers: Peers,
        standings: Arc<Standings>,
        rounds: Arc<Rounds>,
        leader: watch::Receiver<Option<NodeId>>,
        stats: Arc<ShardStats>,
    ) -> (Forwarder, Forwarding) {
        let (sender, waiting) = mpsc::channel(WAITING_MAX);
        (Forwarder(sender), Forwarding { shard, peers, standings, rounds, leader, waiting, stats })
    }

    /// Queues `request` for the leader that it is addressed to. Returns `None` if the queue is full.
    pub fn send(&self, request: Request, wait_until: Instant) -> Option<oneshot::Receiver<Forwarded>> {
        let (reply, receiver) = oneshot::channel();
        let trace = Carried::current();
        self.0.try_send(Outgoing { request, trace, wait_until, reply }).ok()?;
        Some(receiver)
    }
}

impl Forwarding {
    /// Forwards requests until every [`Forwarder`] is dropped.
    pub async fn run(mut self) {
        let permits = Arc::new(Semaphore::new(CALLS_MAX));
        let mut calls = JoinSet::new();
        let mut gathered = Vec::new();
        loop {
            // Acquire the permit first, so that requests arriving in the meantime are batched.
            let permit = Arc::clone(&permits).acquire_owned().await.expect("the semaphore is never closed");
            while calls.try_join_next().is_some() {}
            if self.waiting.recv_many(&mut gathered, REQUESTS_PER_CALL).await == 0 {
                break;
            }
            let permit = Arc::new(permit);
            for batch in by_leadership(std::mem::take(&mut gathered)).into_iter().flat_map(by_size) {
                let call = Call {
                    _permit: Arc::clone(&permit),
                    shard: self.shard,
                    peers: self.peers.clone(),
                    standings: Arc::clone(&self.standings),
                    rounds: Arc::clone(&self.rounds),
                    leader: self.leader.clone(),
                    stats: Arc::clone(&self.stats),
                };
                calls.spawn(call.make(batch));
            }
        }
        calls.join_all().await;
    }
}

/// Groups requests by leader term, since a call is addressed to only one.
fn by_leadership(gathered: Vec<Outgoing>) -> Vec<Vec<Outgoing>> {
    if gathered.windows(2).all(|pair| pair[0].request.leadership == pair[1].request.leadership) {
        return vec![gathered];
    }
    let mut batches: Vec<Vec<Outgoing>> = Vec::new();
    for outgoing in gathered {
        let same = |batch: &&mut Vec<Outgoing>| batch[0].request.leadership == outgoing.request.leadership;
        match batches.iter_mut().find(same) {
            Some(batch) => batch.push(outgoing),
            None => batches.push(vec![outgoing]),
        }
    }
    batches
}

/// Splits a batch so that each call and its reply fit into a frame.
fn by_size(mut batch: Vec<Outgoing>) -> impl Iterator<Item = Vec<Outgoing>> {
    std::iter::from_fn(move || {
        let mut bytes = bytes_max(&batch.first()?.request);
        let fits = batch[1..].iter().take_while(|outgoing| {
            bytes += bytes_max(&outgoing.request);
            bytes <= CALL_BYTES_MAX
        });
        let rest = batch.split_off(1 + fits.count());
        Some(std::mem::replace(&mut batch, rest))
    })
}

/// Returns an upper bound on the encoded size of `request` or of its reply.
fn bytes_max(request: &Request) -> usize {
    match &request.ask {
        // The reply repeats the text of the request.
        Ask::Command(command, _) if command.attempt().is_some() => {
            (entry::weight(command) + 1) * entry::COMMAND_BYTES_MAX
        }
        _ => VIEW_BYTES_MAX,
    }
}

struct Call {
    _permit: Arc<OwnedSemaphorePermit>,
    shard: ShardId,
    peers: Peers,
    standings: Arc<Standings>,
    rounds: Arc<Rounds>,
    leader: watch::Receiver<Option<NodeId>>,
    stats: Arc<ShardStats>,
}

impl Call {
    async fn make(mut self, batch: Vec<Outgoing>) {
        let traces: Vec<[u8; 24]> = batch.iter().filter_map(|outgoing| Some(outgoing.trace?.0)).collect();
        let (requests, waiters): (Vec<Request>, Vec<_>) = batch
            .into_iter()
            .map(|outgoing| (outgoing.request, (outgoing.wait_until, outgoing.reply)))
            .unzip();
        let Some(leadership) = requests.first().map(|request| request.leadership) else { return };
        let last = waiters.iter().map(|(wait_until, _)| *wait_until).max().unwrap_or_else(Instant::now);
        let (count, vouched) = (requests.len(), self.rounds.votes_for(leadership));
        let body = Forward { requests, traces, vouched }.encoded();
        let began = Instant::now();
        let call = self.peers.call(leadership.node, self.shard.0, call::FORWARD, body, last + GRACE);
        let answer = tokio::select! {
            answer = call => answer.map_err(|error| error.may_have_happened()),
            () = deposed(&mut self.leader, leadership.node) => Err(true),
        };
        let replies = answer.and_then(|answer| self.read(&answer, count));
        match &replies {
            Ok(_) => self.stats.forwarded(began.elapsed(), count),
            Err(_) => self.standings.forget(leadership),
        }
        let mut replies = replies.map(Vec::into_iter);
        for (_, waiter) in waiters {
            let forwarded = match &mut replies {
                Ok(replies) => replies.next().map_or(Forwarded::Unknown, Forwarded::Replied),
                Err(true) => Forwarded::Unknown,
                Err(false) => Forwarded::NotSent,
            };
            // The caller may have stopped waiting.
            drop(waiter.send(forwarded));
        }
    }

    fn read(&self, answer: &[u8], count: usize) -> Result<Vec<Reply>, bool> {
        let reply = codec::decode::<ForwardReply>(answer).map_err(|_| true)?;
        if let Some(told) = reply.told {
            self.standings.told(told);
        }
        if reply.replies.len() == count { Ok(reply.replies) } else { Err(true) }
    }
}

/// Waits until a node other than `node` is known to be the leader.
async fn deposed(leader: &mut watch::Receiver<Option<NodeId>>, node: NodeId) {
    let other = leader.wait_for(|leader| leader.is_some_and(|leader| leader != node)).await.is_ok();
    if !other {
        // The channel is closed, so leave it to the call's deadline.
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use engine::{LogTime, Query};

    use super::*;
    use crate::shard::request::Leadership;

    #[test]
    fn requests_with_large_replies_are_split_in_order() {
        let outgoing = |number| {
            let ask = Ask::Query(Query::Product("shoe".parse().expect("valid id")));
            let leadership = Leadership { term: 1, node: 1 };
            let request = Request { ask, leadership, sent_at: LogTime(number), not_after: LogTime::NEVER };
            Outgoing { request, trace: None, wait_until: Instant::now(), reply: oneshot::channel().0 }
        };
        let calls: Vec<_> = by_size((0..120).map(outgoing).collect()).collect();
        assert_eq!(calls.iter().map(Vec::len).collect::<Vec<_>>(), [56, 56, 8]);
        assert!(calls.iter().flatten().map(|outgoing| outgoing.request.sent_at.0).eq(0..120));
    }
}
