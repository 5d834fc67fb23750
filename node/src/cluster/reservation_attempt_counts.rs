//! Collects every node's counts of reservation and purchase requests (together called attempts), so that any
//! node can report them for the whole cluster.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::UnixMillis;
use futures_util::future::join_all;
use raft::peer::PeerRefusal;
use raft::types::NodeId;
use tokio::time::Instant;

use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::view::ClusterView;

/// Timeout for fetching a peer's counters. It is short because clients poll the counters every second, and a
/// hung peer must not delay them.
const PEER_TIMEOUT: Duration = Duration::from_millis(250);

// Fetches the counters of the node's reservation and purchase requests.
call!(pub(crate) AttemptCountsCall = 14: () => AttemptCounts);

/// The reservation and purchase requests that one node has answered since it started.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AttemptCounts {
    pub started_at: UnixMillis,
    pub counts_by_outcome: BTreeMap<String, u64>,
    /// The number of requests in each latency bucket. Every node must use the same bucket bounds, because
    /// they are not sent. Changing the bounds requires a new RPC in place of
    /// [`AttemptCountsCall`].
    pub latency_buckets: Vec<u64>,
}

/// Holds the function that reads this node's counters from the HTTP layer. Clones share that function.
#[derive(Clone, Default)]
pub struct AttemptCountsReader(Arc<OnceLock<Box<dyn Fn() -> AttemptCounts + Send + Sync>>>);

impl AttemptCountsReader {
    fn read(&self) -> Option<AttemptCounts> {
        self.0.get().map(|read| read())
    }

    /// Handles [`AttemptCountsCall`].
    pub(crate) fn handle_call(&self) -> Result<Bytes, PeerRefusal> {
        let counts = self.read().ok_or_else(|| PeerRefusal::failed("the node does not serve HTTP yet"))?;
        AttemptCountsCall::respond(&counts)
    }

    /// Sets the function that reads this node's counters. Only the first call has an effect.
    pub fn set(&self, read: impl Fn() -> AttemptCounts + Send + Sync + 'static) {
        self.0.get_or_init(|| Box::new(read));
    }

    /// Returns the counters of every node. The value is `None` for a node that is down, is slow, or runs a
    /// release too old to report them. Needs no quorum.
    pub async fn collect(&self, cluster_view: &ClusterView) -> BTreeMap<NodeId, Option<AttemptCounts>> {
        let mut counts = BTreeMap::from_iter(cluster_view.nodes().into_iter().map(|node| (node, None)));
        counts.insert(cluster_view.config.node, self.read());
        let deadline = Instant::now() + PEER_TIMEOUT;
        let fetch = |peer| async move {
            (peer, AttemptCountsCall::send(&cluster_view.peers, peer, ANY_SHARD, &(), deadline).await.ok())
        };
        let connected =
            cluster_view.peers.connected_nodes().into_iter().filter(|peer| counts.contains_key(peer));
        let peer_counts = join_all(connected.map(fetch)).await;
        counts.extend(peer_counts);
        counts
    }
}
