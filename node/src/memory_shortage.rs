//! Makes a shard refuse new reservations and new queue, waitlist and draw entries while any node with a
//! replica of the shard is short of memory. Every replica stores that data, so checking only the leader's
//! memory is not enough.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use engine::codec;
use futures_util::future::join_all;
use raft::peer::PeerPool;
use raft::types::NodeId;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::replicas::Replicas;
use crate::shard::inbox::InternalWork;
use crate::shard::message::ShardMessage;
use crate::{Node, call_kind};

/// Interval between polls of the peers. At full load, a node's memory grows by about 50 MB in this time.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Node {
    /// Records whether this node is short of memory. The leaders of its shards learn of it within about two
    /// seconds.
    pub fn set_memory_shortage(&self, is_short: bool) {
        self.is_short_of_memory.store(is_short, Ordering::Relaxed);
    }
}

/// Tells each local replica whether a member of its shard is short of memory, until `stop` is cancelled. A
/// peer that does not respond counts as having enough memory.
pub(crate) async fn run(
    own_id: NodeId,
    is_short_of_memory: Arc<AtomicBool>,
    replicas: Replicas,
    peers: PeerPool,
    stop: CancellationToken,
) {
    let mut was_short = false;
    while stop.run_until_cancelled(sleep(POLL_INTERVAL)).await.is_some() {
        let members_and_replicas = Vec::from_iter(
            replicas.open_replicas().into_iter().map(|replica| (replica.membership.get(), replica)),
        );
        let is_member =
            |node: &NodeId| members_and_replicas.iter().any(|(members, _)| members.contains(*node));
        let polls = peers
            .connected_nodes()
            .into_iter()
            .filter(is_member)
            .map(|node| poll_peer_shortage(&peers, node));
        let Some(short_peers) = stop.run_until_cancelled(join_all(polls)).await else { return };
        let own_id_if_short = is_short_of_memory.load(Ordering::Relaxed).then_some(own_id).filter(is_member);
        let short_nodes: BTreeSet<NodeId> =
            short_peers.into_iter().flatten().chain(own_id_if_short).collect();
        for (members, replica) in &members_and_replicas {
            let is_short = members.nodes().any(|node| short_nodes.contains(&node));
            if replica.is_short_of_memory.swap(is_short, Ordering::Relaxed) != is_short {
                let message = InternalWork::Message(ShardMessage::MemoryShortage(is_short));
                replica.while_open(async { replica.inbox.push_work(message) }).await;
            }
        }
        let short_node = own_id_if_short.or(short_nodes.first().copied());
        if std::mem::replace(&mut was_short, short_node.is_some()) == short_node.is_some() {
            continue;
        }
        match short_node {
            Some(short_node) => warn!(short_node, "refusing new holds, because a node is short of memory"),
            None => info!("accepting new holds again"),
        }
    }
}

/// Returns `node` if it is short of memory.
async fn poll_peer_shortage(peers: &PeerPool, node: NodeId) -> Option<NodeId> {
    let deadline = Instant::now() + POLL_INTERVAL;
    let response = peers.call(node, 0, call_kind::MEMORY_SHORTAGE, Vec::new().into(), deadline).await.ok()?;
    codec::decode::<bool>(&response).ok()?.then_some(node)
}
