//! Handles requests from peers.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use engine::{ShardId, codec};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use traces::{Carried, Span};

use super::about;
use super::replica::Replica;
use super::room::Shortage;
use super::{comparing, replace, report, shortfall};
use crate::blocking;
use crate::call;
use crate::peer::acquaintances::{Acquaintances, Unnoted};
use crate::peer::{Answer, CallKind, Called, Handler, Peers, Refusal};
use crate::route::{Forward, ForwardReply};
use crate::shard::clock::{Moment, NodeTime};
use crate::shard::machine::{Machine, Raft};
use crate::shard::reply::ReplyTo;
use crate::shard::request::{Obstacle, Reply};
use crate::shard::standing::{Standing, Told};
use crate::snapshot::{SnapshotStore, SnapshotWriter};
use crate::turnover::Notice;
use crate::types::{NodeId, SnapshotMeta, Vote};

/// The node's implementation of [`Handler`].
pub(super) struct Answering {
    pub(super) node: NodeId,
    /// HTTP address for clients.
    pub(super) http: String,
    /// Newest rules version that this node supports.
    pub(super) rules: u16,
    pub(super) replicas: Arc<[Replica]>,
    pub(super) peers: Peers,
    pub(super) acquaintances: Acquaintances,
    pub(super) snapshots: SnapshotStore,
    pub(super) shortage: Shortage,
    /// Cancelled when a graceful shutdown starts.
    pub(super) leaving: CancellationToken,
}

impl Answering {
    fn replica(&self, shard: u16) -> Option<&Replica> {
        self.replicas.get(usize::from(shard))
    }

    /// Returns whether this node can accept a leadership transfer.
    fn has_room(&self) -> bool {
        self.shortage.borrow().is_none() && !self.leaving.is_cancelled()
    }

    /// Returns the last match index that `node` acknowledged for `shard`, with its leader term.
    fn acknowledged(&self, node: NodeId, shard: u16) -> shortfall::Acknowledged {
        let (leader, index) = self.peers.acknowledged(node, shard).last()?;
        Some((leader.into(), index))
    }

    async fn about(&self, body: &[u8]) -> Result<Bytes, Refusal> {
        let request = codec::decode(body).map_err(Refusal::failed)?;
        let about =
            about::of(self.node, &self.http, &self.peers, &self.acquaintances, &self.replicas, request).await;
        Ok(codec::encode(&about).into())
    }
}

impl Handler for Answering {
    type Machine = Machine;
    type Sink = SnapshotWriter;

    fn raft(&self, shard: u16) -> Option<Raft> {
        self.replica(shard).map(|replica| replica.raft.clone())
    }

    fn vote(&self, shard: u16) -> Option<Option<Vote>> {
        self.replica(shard).map(|replica| replica.rounds.vote())
    }

    async fn receive_snapshot(&self, shard: u16, meta: &SnapshotMeta) -> io::Result<SnapshotWriter> {
        let (snapshots, meta) = (self.snapshots.clone(), meta.clone());
        let created = blocking::run(move || snapshots.create(ShardId(shard), meta)).await;
        created?.map_err(io::Error::other)
    }

    /// Handles forwarded requests without a task. Each request completes by its deadline, and the last one to
    /// complete sends the response.
    fn take_over(&self, called: Called, answer: Answer) -> Option<(Called, Answer)> {
        if called.kind != call::FORWARD {
            return Some((called, answer));
        }
        match self.replica(called.shard) {
            Some(replica) => forwarded(replica, called.from, &called.body, answer),
            None => answer.send_now(Err(Refusal::UnknownShard)),
        }
        None
    }

    async fn call(&self, from: NodeId, shard: u16, kind: CallKind, body: Bytes) -> Result<Bytes, Refusal> {
        match kind {
            call::ABOUT => return self.about(&body).await,
            call::RULES => return Ok(codec::encode(&self.rules).into()),
            call::TURNOVER => {
                let notice = codec::decode(&body).map_err(Refusal::failed)?;
                let noted = turnover(self.node, &self.acquaintances, &self.peers, notice).await?;
                return Ok(codec::encode(&noted).into());
            }
            _ => {}
        }
        let replica = self.replica(shard).ok_or(Refusal::UnknownShard)?;
        match kind {
            call::STANDING => Ok(codec::encode(&told(&replica.standing)).into()),
            call::ESTIMATE => Ok(codec::encode(&time(replica).await?).into()),
            call::HASHES => comparing::answer(replica, &body).await,
            call::ACKNOWLEDGED => Ok(codec::encode(&self.acknowledged(from, shard)).into()),
            call::ROOM => Ok(codec::encode(&self.has_room()).into()),
            call::REPORT => report::answer(replica, &body).await,
            call::REPORT_PAGE => report::answer_page(replica, &body),
            call::SWAP => replace::answer(replica, &self.peers, &body).await,
            _ => Err(Refusal::UnknownKind),
        }
    }
}

/// Persists a replacement update, disconnects from the nodes that it retires and evicts this node if it is
/// one of them. Returns `Some(reason)`, and persists nothing, if the update conflicts with the history.
pub(super) async fn turnover(
    own: NodeId,
    acquaintances: &Acquaintances,
    peers: &Peers,
    notice: Notice,
) -> Result<Option<String>, Refusal> {
    let retired = notice.news.retired().clone();
    if retired.contains(&own) {
        acquaintances.disown(&format!("node {own} was replaced by another node"));
        return Ok(None);
    }
    match acquaintances.note(notice).await {
        Ok(()) => {}
        Err(Unnoted::Untimely(why)) => return Ok(Some(why.to_string())),
        Err(failed) => return Err(Refusal::failed(failed)),
    }
    retired.into_iter().for_each(|node| peers.forget(node));
    Ok(None)
}

fn told(standing: &watch::Receiver<Option<Standing>>) -> Option<Told> {
    standing.borrow().as_ref().map(|standing| standing.tell(Moment::now()))
}

async fn time(replica: &Replica) -> Result<NodeTime, Refusal> {
    replica.inbox.look(|core| core.time(Moment::now())).await.ok_or(Refusal::Stopping)
}

fn forwarded(replica: &Replica, from: NodeId, body: &[u8], answer: Answer) {
    let Forward { requests, traces, vouched } = match codec::decode(body) {
        Ok(forward) => forward,
        Err(error) => return answer.send_now(Err(Refusal::failed(error))),
    };
    let standing = replica.standing.clone();
    let reply = move |replies: Vec<Reply>| {
        let reply = ForwardReply { told: told(&standing), replies };
        answer.send_now(Ok(reply.encoded()));
    };
    let Some(leadership) = requests.first().map(|request| request.leadership) else {
        return reply(Vec::new());
    };
    // The responses are sent together, so all spans end when the last request completes.
    let traces = traces.into_iter().take(requests.len());
    let spans: Vec<Span> = traces.filter_map(|trace| Span::from_afar(Carried(trace), "lead")).collect();
    let targets = ReplyTo::frame(requests.len(), move |replies| {
        drop(spans);
        reply(replies);
    });
    let confirmed = vouched && replica.rounds.is_confirmed_by(from, leadership);
    for (_, target) in replica.inbox.request_all(requests.into_iter().zip(targets), confirmed) {
        target.send(Reply::NotDone(Obstacle::Overloaded));
    }
}
