//! Periodically compares the hash of each shard's state with the other replicas' hashes. Exits the process if
//! this node's state has diverged from a quorum's.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryFutureExt;
use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use raft::data_dir::DivergenceMarker;
use raft::peer::{PeerPool, PeerRefusal};
use raft::types::NodeId;
use raft::{fatal_exit, operator_advice};
use tokio::time::{Instant, MissedTickBehavior};
use tracing::{error, info};

use crate::base::peer_call::{Call, call};
use crate::cluster::audit::hash_comparison::{self, HashComparison, HashSamples, HashVerdict};
use crate::replica::Replica;
use crate::replica::replicas::Replicas;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for fetching a peer's hashes. A peer that misses it is skipped until the next check.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(800);
/// Interval between repeated log messages about an ongoing mismatch.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of hashes that a peer may request at once. A correct peer requests at most 24.
const HASHES_PER_REQUEST_MAX: usize = 64;

// Fetches the replica's state hashes at the given log indexes.
call!(pub(crate) StateHashesCall = 6: Vec<u64> => HashSamples);

/// Checks every shard, with one small call per shard and peer each second. Before a diverged node exits, it
/// writes the `divergence_marker` file. That file prevents the node from starting again.
pub(crate) async fn run(replicas: Replicas, peers: PeerPool, divergence_marker: DivergenceMarker) {
    replicas.run_for_each(|replica| run_comparison_loop(replica, &peers, &divergence_marker)).await;
}

async fn run_comparison_loop(replica: Arc<Replica>, peers: &PeerPool, divergence_marker: &DivergenceMarker) {
    let mut ticks = tokio::time::interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut mismatch_logged_at = None;
    loop {
        ticks.tick().await;
        if let Some(comparison) = compare_with_peers(&replica, peers).await {
            handle_comparison(&replica, &comparison, divergence_marker, &mut mismatch_logged_at);
        }
    }
}

/// Compares this replica's hashes with those of the shard's other connected replicas. Returns `None` if too
/// few replicas have a hash for the same log index.
async fn compare_with_peers(replica: &Replica, peers: &PeerPool) -> Option<HashComparison> {
    let own_id = *replica.raft.node_id();
    let members = replica.membership.get();
    let mut peer_ids = peers.connected_nodes();
    peer_ids.retain(|&node| members.contains(node));
    if peer_ids.is_empty() {
        return None;
    }
    let own_hashes: HashSamples = replica.inbox.inspect(|core| core.hash_history().sample()).await?;
    let indexes: Vec<u64> = own_hashes.iter().map(|&(index, _)| index).collect();
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let requests = peer_ids.into_iter().map(|node| {
        StateHashesCall::send(peers, node, replica.shard, &indexes, deadline)
            .map_ok(move |hashes| (node, hashes))
    });
    let responses: Vec<(NodeId, HashSamples)> = join_all(requests).await.into_iter().flatten().collect();
    let voters = {
        let metrics = replica.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().voter_ids().collect()
    };
    hash_comparison::compare(own_id, &voters, &own_hashes, &responses)
}

pub(crate) async fn handle_hashes_request(replica: &Replica, body: &[u8]) -> Result<Bytes, PeerRefusal> {
    let indexes = StateHashesCall::request(body)?;
    if indexes.len() > HASHES_PER_REQUEST_MAX {
        return Err(PeerRefusal::failed("too many hashes requested"));
    }
    let hashes = replica.inbox.inspect(move |core| {
        let hashes = core.hash_history();
        let samples = indexes.into_iter().filter_map(|index| Some((index, hashes.get(index)?)));
        samples.collect::<HashSamples>()
    });
    StateHashesCall::respond(&hashes.await.ok_or(PeerRefusal::Stopping)?)
}

fn handle_comparison(
    replica: &Replica,
    comparison: &HashComparison,
    divergence_marker: &DivergenceMarker,
    mismatch_logged_at: &mut Option<Instant>,
) {
    let shard = replica.shard;
    let own_id = *replica.raft.node_id();
    if let HashVerdict::Diverged(quorum_hash) = comparison.verdict {
        let own_hash = comparison.hashes.get(&own_id).copied().unwrap_or_default();
        let index = comparison.index;
        let message = format!(
            "node {own_id} diverged: its state of shard {shard} has hash {own_hash:016x} at log index {index}, but a \
             quorum has {quorum_hash:016x}"
        );
        divergence_marker.write(&message);
        fatal_exit::exit_with_error(&format!(
            "{message}; exiting, the cluster continues without this node: keep {} and replace the node; {}",
            divergence_marker.dir().display(),
            operator_advice::ONLY_COPY_ADVICE
        ));
    }

    let mismatch_count = comparison.mismatched_nodes(own_id).count();
    replica.stats.record_state_comparison(comparison.index, mismatch_count);
    if mismatch_count == 0 {
        if mismatch_logged_at.take().is_some() {
            info!(%shard, "replicas agree again {comparison}");
        }
    } else if mismatch_logged_at.is_none_or(|logged_at| logged_at.elapsed() >= LOG_INTERVAL) {
        *mismatch_logged_at = Some(Instant::now());
        let remedy = match comparison.verdict {
            HashVerdict::NoQuorum => {
                "no hash has a quorum, so no node will exit: keep the data of all nodes and determine which \
                 is correct"
            }
            _ => {
                "this node agrees with the quorum and the diverged node should exit: stop it if it does \
                 not, keep its data and replace it"
            }
        };
        error!(%shard, "replica states differ {comparison}; {remedy}");
    }
}
