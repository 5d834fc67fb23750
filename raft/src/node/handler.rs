//! What this node does with the requests of its peers.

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

/// Answers the peers.
pub(super) struct Answering {
    pub(super) node: NodeId,
    /// Where clients reach this node.
    pub(super) http: String,
    /// The newest version of the engine's rules that this node knows.
    pub(super) rules: u16,
    pub(super) replicas: Arc<[Replica]>,
    pub(super) peers: Peers,
    pub(super) acquaintances: Acquaintances,
    pub(super) snapshots: SnapshotStore,
    pub(super) shortage: Shortage,
    /// Cancelled when this node is about to stop.
    pub(super) leaving: CancellationToken,
}

impl Answering {
    fn replica(&self, shard: u16) -> Option<&Replica> {
        self.replicas.get(usize::from(shard))
    }

    /// Whether this node can be handed a shard.
    fn has_room(&self) -> bool {
        self.shortage.borrow().is_none() && !self.leaving.is_cancelled()
    }

    /// What `node` acknowledged of a log, last.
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

    /// Forwarded requests: each is answered by its deadline, and whoever answers the last of them answers the call.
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

/// Notes down what is told of the turnover, and has nothing to do any more with nodes that are retired by it; if this one
/// is among them, it ends. Gives what speaks against beginning what is to begin by it; then nothing was noted.
pub(super) async fn turnover(
    own: NodeId,
    acquaintances: &Acquaintances,
    peers: &Peers,
    notice: Notice,
) -> Result<Option<String>, Refusal> {
    let retired = notice.news.retired().clone();
    if retired.contains(&own) {
        acquaintances.disown(&format!("node {own} was replaced by another one"));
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
    // Each ends when all are answered, since they go back together.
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
