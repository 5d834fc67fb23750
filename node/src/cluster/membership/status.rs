//! The RPC by which a node reports its status to a peer, and the cluster topology built from those reports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::ShardId;
use raft::members::Members;
use raft::peer::PeerPool;
use raft::replacement_history::ReplacementHistory;
use raft::types::NodeId;
use tokio::time::Instant;

use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::view::{ClusterView, STATUS_WAIT_MAX};
use crate::replica::Replica;
use crate::replica::replicas::ReplicaSlot;

pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

// Fetches the node's status and the memberships of its Raft groups.
call!(pub(crate) NodeStatusCall = 16: StatusRequest => PeerStatus);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct StatusRequest {
    /// Whether to include each shard's random hashing secret. Reading the secrets costs one query per shard.
    pub(crate) include_hash_secrets: bool,
}

/// A node's view of itself and its Raft groups.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PeerStatus {
    pub(crate) node: NodeId,
    /// HTTP address for clients.
    pub(crate) http_address: String,
    /// Currently connected peers.
    pub(crate) connected_peers: BTreeSet<NodeId>,
    /// The node replacements and the retired node ids that this node knows of.
    pub(crate) replacements: ReplacementHistory,
    /// Status of every shard, in shard order.
    pub(crate) shards: Vec<PeerShardStatus>,
}

/// A node's view of one shard.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PeerShardStatus {
    /// Membership of the shard's Raft group. It is `None` if the node has no initialized replica and has not
    /// heard of the group. It is empty if the node knows only that the group exists.
    pub(crate) members: Option<Members>,
    /// The shard's random hashing secret. It differs between clusters, so it identifies the cluster that
    /// created the shard. `None` if the secret was not requested or the shard is not initialized.
    pub(crate) hash_secret: Option<[u8; 16]>,
}

/// Cluster topology as reported by the reachable nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterTopology {
    /// HTTP address of each node that responded.
    pub http_addresses: BTreeMap<NodeId, String>,
    /// Newest reported membership of each shard.
    pub members: BTreeMap<ShardId, Members>,
}

impl ClusterView {
    /// Queries all known nodes and merges their views of the cluster.
    pub async fn topology(&self) -> ClusterTopology {
        let own_id = self.config.node;
        let mut members: BTreeMap<ShardId, Members> =
            self.replicas.slots().iter().map(|slot| (slot.shard, self.members(slot.shard))).collect();
        let nodes = self.nodes();
        let mut http_addresses = BTreeMap::from([(own_id, self.config.http_address.clone())]);
        let peer_ids = nodes.into_iter().filter(|&node| node != own_id).collect();
        for status in fetch_statuses(&self.peers, peer_ids, STATUS_WAIT_MAX).await {
            http_addresses.insert(status.node, status.http_address);
            for (newest, reported) in members.values_mut().zip(status.shards) {
                *newest = std::mem::take(newest).newer(reported.members.unwrap_or_default());
            }
        }
        ClusterTopology { http_addresses, members }
    }

    pub(crate) async fn local_status(&self, request: StatusRequest) -> PeerStatus {
        let mut shards = Vec::new();
        for slot in self.replicas.slots() {
            shards.push(shard_status(slot, self, request).await);
        }

        PeerStatus {
            node: self.config.node,
            http_address: self.config.http_address.clone(),
            connected_peers: self.peers.connected_nodes().into_iter().collect(),
            replacements: self.peer_registry.replacements(),
            shards,
        }
    }
}

async fn shard_status(
    slot: &ReplicaSlot,
    cluster_view: &ClusterView,
    request: StatusRequest,
) -> PeerShardStatus {
    // Report only a membership from the Raft log. The initial voters from the configuration may include a
    // node that has not joined yet.
    let is_from_raft_log = |members: &Members| members.log_index.is_some();
    let known_members = Some(cluster_view.members(slot.shard)).filter(is_from_raft_log);
    let is_group_known = slot.has_tombstone() || cluster_view.is_raft_group_known(slot.shard);
    let Some(replica) = slot.replica() else {
        return PeerShardStatus {
            members: is_group_known.then(|| known_members.unwrap_or_default()),
            hash_secret: None,
        };
    };
    // `is_group_known` can lag behind the Raft log, so also ask Raft whether the group exists. Wrongly
    // reporting no group would let other nodes bootstrap a second group for the shard. For the same reason,
    // assume that the group exists if Raft has stopped and cannot answer.
    let has_group = is_group_known || replica.raft.is_initialized().await.unwrap_or(true);
    let members = has_group
        .then(|| Some(slot.membership.get()).filter(is_from_raft_log).or(known_members).unwrap_or_default());
    let hash_secret = if request.include_hash_secrets { read_hash_secret(&replica).await } else { None };
    PeerShardStatus { members, hash_secret }
}

/// Returns the shard's secret, or `None` if the shard is not initialized.
pub(crate) async fn read_hash_secret(replica: &Replica) -> Option<[u8; 16]> {
    replica.inbox.inspect(|core| core.engine().hash_key().copied()).await?
}

/// Returns the statuses of those `nodes` that respond within `timeout`.
pub(crate) async fn fetch_statuses(
    peers: &PeerPool,
    nodes: Vec<NodeId>,
    timeout: Duration,
) -> Vec<PeerStatus> {
    let request = StatusRequest { include_hash_secrets: false };
    let deadline = Instant::now() + timeout;
    let requests =
        nodes.into_iter().map(|node| NodeStatusCall::send(peers, node, ANY_SHARD, &request, deadline));
    futures_util::future::join_all(requests).await.into_iter().flatten().collect()
}
