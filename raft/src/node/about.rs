//! Node status RPC and the cluster topology built from it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::{ShardId, codec};
use tokio::time::Instant;

use super::Node;
use super::replica::Replica;
use crate::call;
use crate::members::Members;
use crate::peer::{Acquaintances, Error, Peers, Refusal};
use crate::turnover::Turnover;
use crate::types::NodeId;

/// Timeout for a peer's status response.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Request for a node's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AboutRequest {
    /// Whether to include each shard's origin, which costs one actor query per shard.
    pub(crate) origins: bool,
}

/// A node's view of itself and its Raft groups.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct About {
    pub(crate) node: NodeId,
    /// HTTP address for clients.
    pub(crate) http: String,
    /// Currently connected peers.
    pub(crate) connected: BTreeSet<NodeId>,
    /// Replacements and retired ids known to the node.
    pub(crate) turnover: Turnover,
    /// Status of every shard, in shard order.
    pub(crate) shards: Vec<AboutShard>,
}

/// A node's view of one shard.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AboutShard {
    /// Group membership, or `None` if the group is not initialized on this node. Comes from the configuration
    /// until the log has been read.
    pub(crate) members: Option<Members>,
    /// The shard's initial secret, which uniquely identifies its history. `None` if it was not requested or
    /// the shard is not initialized.
    pub(crate) origin: Option<[u8; 16]>,
}

/// Cluster topology as reported by the reachable nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Census {
    /// HTTP address of each node that responded.
    pub http: BTreeMap<NodeId, String>,
    /// Newest reported membership of each shard.
    pub members: BTreeMap<ShardId, Members>,
}

impl Node {
    /// Queries all known nodes and merges their views of the cluster.
    pub async fn census(&self) -> Census {
        let own = self.config.node;
        let mut members: BTreeMap<ShardId, Members> =
            self.replicas.iter().map(|replica| (replica.shard, replica.roster.get())).collect();
        let nodes: BTreeSet<NodeId> = members.values().flat_map(Members::nodes).collect();
        let mut http = BTreeMap::from([(own, self.config.http.clone())]);
        let (request, deadline) = (AboutRequest { origins: false }, Instant::now() + ANSWER_WITHIN);
        let asked = nodes
            .into_iter()
            .filter(|&node| node != own)
            .map(|node| ask(&self.peers, node, request, deadline));
        for about in futures_util::future::join_all(asked).await.into_iter().flatten() {
            http.insert(about.node, about.http);
            for (known, said) in members.values_mut().zip(about.shards) {
                *known = std::mem::take(known).newer(said.members.unwrap_or_default());
            }
        }
        Census { http, members }
    }
}

/// Returns this node's status.
pub(super) async fn of(
    node: NodeId,
    http: &str,
    peers: &Peers,
    acquaintances: &Acquaintances,
    replicas: &[Replica],
    request: AboutRequest,
) -> About {
    let mut shards = Vec::new();
    for replica in replicas {
        shards.push(of_shard(replica, request).await);
    }
    let (connected, turnover) = (peers.connected().into_iter().collect(), acquaintances.turnover());
    About { node, http: http.to_owned(), connected, turnover, shards }
}

async fn of_shard(replica: &Replica, request: AboutRequest) -> AboutShard {
    let members = replica.roster.get();
    // The shared membership lags behind Raft just after startup, so check Raft too: wrongly reporting no
    // group would let other nodes bootstrap a second one. A group that has stopped counts as initialized.
    let has_group = members.entry.is_some() || replica.raft.is_initialized().await.unwrap_or(true);
    let members = has_group.then_some(members);
    let origin = if request.origins { origin(replica).await } else { None };
    AboutShard { members, origin }
}

/// Returns the secret that identifies the shard's history, or `None` if the shard is not initialized.
pub(super) async fn origin(replica: &Replica) -> Option<[u8; 16]> {
    replica.inbox.look(|core| core.engine().secret().copied()).await?
}

/// Fetches the status of `node`.
///
/// # Errors
/// Fails if the call fails or the response cannot be decoded.
pub(super) async fn ask(
    peers: &Peers,
    node: NodeId,
    request: AboutRequest,
    deadline: Instant,
) -> Result<About, Error> {
    let body = Bytes::from(codec::encode(&request));
    let answer = peers.call(node, 0, call::ABOUT, body, deadline).await?;
    codec::decode(&answer).map_err(|error| Error::Refused { node, refusal: Refusal::failed(error) })
}
