//! Periodically compares state hashes with peers and exits if this node has diverged.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engine::{ShardId, codec};
use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use super::agreement::{self, Comparison, Hashes, Verdict};
use super::replica::Replica;
use crate::call;
use crate::data_dir::Conviction;
use crate::peer::{Peers, Refusal};
use crate::process;
use crate::types::NodeId;

const EVERY: Duration = Duration::from_secs(1);
/// Timeout for a peer's hashes. A slower peer is skipped until the next check.
const TOLD_WITHIN: Duration = Duration::from_millis(800);
/// Interval between repeated log messages about an ongoing mismatch.
const REPEAT_EVERY: Duration = Duration::from_secs(60);
/// Maximum number of hashes per request. Larger than the sample that a peer sends.
const ASKED_MAX: usize = 64;

/// Checks every shard until `stop` is cancelled. Makes one call per shard and peer each second, of a few
/// hundred bytes each way.
pub(super) async fn watch(
    replicas: Arc<[Replica]>,
    peers: Peers,
    conviction: Conviction,
    stop: CancellationToken,
) {
    let mut rounds = tokio::time::interval(EVERY);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut told: Vec<Option<Instant>> = vec![None; replicas.len()];
    loop {
        tokio::select! {
            _ = rounds.tick() => {}
            () = stop.cancelled() => return,
        }
        let compared = join_all(replicas.iter().map(|replica| compare(replica, &peers)));
        let compared = tokio::select! {
            compared = compared => compared,
            () = stop.cancelled() => return,
        };
        for ((replica, told), comparison) in replicas.iter().zip(&mut told).zip(compared) {
            if let Some(comparison) = comparison {
                judge(replica, &comparison, &conviction, told);
            }
        }
    }
}

/// Compares one shard with all connected peers. Returns `None` if they have no sampled index in common.
async fn compare(replica: &Replica, peers: &Peers) -> Option<Comparison> {
    let (me, others) = (*replica.raft.node_id(), peers.connected());
    if others.is_empty() {
        return None;
    }
    let own: Hashes = replica.inbox.look(|core| core.hashes().sample()).await?;
    let indexes: Vec<u64> = own.iter().map(|&(index, _)| index).collect();
    let deadline = Instant::now() + TOLD_WITHIN;
    let asked = others.into_iter().map(|node| ask(peers, node, replica.shard, &indexes, deadline));
    let told: Vec<(NodeId, Hashes)> = join_all(asked).await.into_iter().flatten().collect();
    let members = {
        let metrics = replica.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().voter_ids().collect()
    };
    agreement::compare(me, &members, &own, &told)
}

async fn ask(
    peers: &Peers,
    node: NodeId,
    shard: ShardId,
    indexes: &Vec<u64>,
    deadline: Instant,
) -> Option<(NodeId, Hashes)> {
    let answer =
        peers.call(node, shard.0, call::HASHES, codec::encode(indexes).into(), deadline).await.ok()?;
    Some((node, codec::decode(&answer).ok()?))
}

/// Handles a peer's request for state hashes.
pub(super) async fn answer(replica: &Replica, body: &[u8]) -> Result<Bytes, Refusal> {
    let asked: Vec<u64> = codec::decode(body).map_err(Refusal::failed)?;
    if asked.len() > ASKED_MAX {
        return Err(Refusal::failed("too many hashes requested"));
    }
    let known = replica.inbox.look(move |core| {
        let hashes = core.hashes();
        let known = asked.into_iter().filter_map(|index| Some((index, hashes.at(index)?)));
        known.collect::<Hashes>()
    });
    Ok(codec::encode(&known.await.ok_or(Refusal::Stopping)?).into())
}

fn judge(replica: &Replica, comparison: &Comparison, conviction: &Conviction, told: &mut Option<Instant>) {
    let (shard, me) = (replica.shard, *replica.raft.node_id());
    if let Verdict::Theirs(right) = comparison.verdict {
        let own = comparison.hashes.get(&me).copied().unwrap_or_default();
        let index = comparison.index;
        let said = format!(
            "node {me} diverged: its state of shard {shard} has hash {own:016x} at log index {index}, but a \
             quorum has {right:016x}"
        );
        conviction.note(&said);
        process::fail(&format!(
            "{said}; exiting, the cluster continues without this node: keep {} for investigation and \
             replace the node",
            conviction.dir().display()
        ));
    }
    let differing = comparison.others_than(me).count();
    replica.stats.compared(comparison.index, differing);
    if differing == 0 {
        if told.take().is_some() {
            info!(%shard, "replicas agree again {comparison}");
        }
    } else if told.is_none_or(|told| told.elapsed() >= REPEAT_EVERY) {
        *told = Some(Instant::now());
        let who = match comparison.verdict {
            Verdict::Nobody => {
                "no hash has a quorum, so no node will exit: keep the data of all nodes and determine which \
                 is correct"
            }
            _ => {
                "this node agrees with the quorum and the diverged node should exit: stop it if it does \
                 not, keep its data and replace it"
            }
        };
        error!(%shard, "replica states differ {comparison}; {who}");
    }
}
