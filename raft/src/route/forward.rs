//! Forwarding: requests for a leader elsewhere travel in batches, one call for all that gathered meanwhile.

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

/// How many requests may wait to be forwarded, for each shard.
const WAITING_MAX: usize = 20_000;
/// How many requests go in one call.
const REQUESTS_PER_CALL: usize = 512;
/// Size limit of a call and of its reply, below the peer transport's 8 MiB frames.
const CALL_BYTES_MAX: usize = 7 << 20;
/// Upper bound on the largest view: a product whose text fields and metadata are all at their limits.
const VIEW_BYTES_MAX: usize = 128 << 10;
/// About how many bytes an attempt takes, or the reply to one. Room is made at once, lest a call be moved while it grows.
const BYTES_EACH: usize = 128;
/// How many calls may be unanswered: one alone would make a refusal wait for a neighbour's fsync.
const CALLS_MAX: usize = 8;
/// How long a call is waited for beyond the last deadline in it: the leader answers by then.
const GRACE: Duration = Duration::from_millis(200);

/// Requests for a leader elsewhere, all for one leadership.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub struct Forward {
    /// The requests.
    pub requests: Vec<Request>,
    /// What those of them that are traced are part of.
    pub traces: Vec<[u8; 24]>,
    /// Whether the sender's vote stood for that leadership after they were asked: then they bring its part of a confirmation round
    /// with them ([`crate::shard::round`]).
    pub vouched: bool,
}

/// What comes back for a call.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub struct ForwardReply {
    /// In which leadership this node can be asked, if it leads.
    pub told: Option<Told>,
    /// A reply to each request, in their order.
    pub replies: Vec<Reply>,
}

impl Forward {
    /// As the body of a call.
    pub fn encoded(&self) -> Bytes {
        codec::encode_with_room(self, (self.requests.len() + 1) * BYTES_EACH).into()
    }
}

impl ForwardReply {
    /// As the body of an answer.
    pub fn encoded(&self) -> Bytes {
        codec::encode_with_room(self, (self.replies.len() + 1) * BYTES_EACH).into()
    }
}

/// What became of a forwarded request.
#[derive(Debug)]
pub enum Forwarded {
    /// The leader replied.
    Replied(Reply),
    /// It never got there.
    NotSent,
    /// It may have got there, and no reply will come.
    Unknown,
}

/// A request on its way out.
#[derive(Debug)]
struct Outgoing {
    request: Request,
    /// What it is part of, if it is traced.
    trace: Option<Carried>,
    wait_until: Instant,
    reply: oneshot::Sender<Forwarded>,
}

/// Takes requests for one shard's leader, wherever it is.
#[derive(Clone, Debug)]
pub struct Forwarder(mpsc::Sender<Outgoing>);

/// The task behind a [`Forwarder`].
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
    /// A forwarder, and the task that it needs to be run. `leader` tells which node leads the shard, as far as is known:
    /// when that changes, whatever was sent to the old one is unknown. `rounds` are the shard's on this node.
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

    /// Sends a request to the leader it is addressed to; nothing if too many wait already.
    pub fn send(&self, request: Request, wait_until: Instant) -> Option<oneshot::Receiver<Forwarded>> {
        let (reply, receiver) = oneshot::channel();
        let trace = Carried::current();
        self.0.try_send(Outgoing { request, trace, wait_until, reply }).ok()?;
        Some(receiver)
    }
}

impl Forwarding {
    /// Forwards until every [`Forwarder`] is gone.
    pub async fn run(mut self) {
        let permits = Arc::new(Semaphore::new(CALLS_MAX));
        let mut calls = JoinSet::new();
        let mut gathered = Vec::new();
        loop {
            // The permit comes first: what arrives while none is free travels together.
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

/// Requests are addressed to one leadership, and in one call to one node.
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

/// Upper bound on the encoded size of a request, and of its reply.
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
            // A caller that went away does not need its answer any more.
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

/// Waits until another node than `node` is known to lead.
async fn deposed(leader: &mut watch::Receiver<Option<NodeId>>, node: NodeId) {
    let other = leader.wait_for(|leader| leader.is_some_and(|leader| leader != node)).await.is_ok();
    if !other {
        // Nobody tells any more who leads: the call's own deadline ends it.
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
            let ask = Ask::Query(Query::Product("shoe".parse().expect("an id")));
            let leadership = Leadership { term: 1, node: 1 };
            let request = Request { ask, leadership, sent_at: LogTime(number), not_after: LogTime::NEVER };
            Outgoing { request, trace: None, wait_until: Instant::now(), reply: oneshot::channel().0 }
        };
        let calls: Vec<_> = by_size((0..120).map(outgoing).collect()).collect();
        assert_eq!(calls.iter().map(Vec::len).collect::<Vec<_>>(), [56, 56, 8]);
        assert!(calls.iter().flatten().map(|outgoing| outgoing.request.sent_at.0).eq(0..120));
    }
}
