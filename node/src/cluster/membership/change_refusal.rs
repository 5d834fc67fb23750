//! The reasons to refuse a cluster change, an abort or a node replacement before it has changed anything.

use raft::replacement_history::ReplacementConflict;
use raft::types::NodeId;

use crate::cluster::membership::capacity::Shortage;
use crate::cluster::membership::change_warnings::LOST_QUORUM_RUNBOOK;
use crate::cluster::membership::node_reports::ReportError;

/// Why a request cannot start. Each message gives the reason and the remedy.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ChangeRefusal {
    // The request names the wrong nodes.
    #[error("no node was named; give the id and the peer address of each node to add")]
    NoNodeNamed,
    #[error("node {node} is not a member; `flashsale cluster status` lists the members")]
    NotMember { node: NodeId },
    #[error(
        "node {old} is not a member with shards, and no replacement by node {new} is recorded: `--old` names the \
         node to remove and `--new` the node to add; `flashsale cluster status` lists the members; to replace a \
         gateway, remove it and add one with a new id"
    )]
    NothingToReplace { old: NodeId, new: NodeId },
    #[error("node {node} is already a member: the new node needs an unused id")]
    AlreadyMember { node: NodeId },
    #[error(
        "node {node} was removed or replaced, and its id cannot be reused: give the new node an unused id and \
         an empty directory"
    )]
    RetiredId { node: NodeId },

    // A node is not set up for the change.
    #[error("node {node} is a gateway and holds no shards; give it the role \"storage\"")]
    Gateway { node: NodeId },
    #[error(
        "node {node} has no peer address, so other nodes cannot reach it: give it one in its configuration \
         and restart it"
    )]
    NoPeerAddress { node: NodeId },
    #[error(
        "node {node} has {theirs} shards, but this cluster has {ours}: correct `cluster.shards` and start it \
         with an empty directory{suffix}"
    )]
    OtherShardCount { node: NodeId, theirs: usize, ours: usize, suffix: &'static str },
    #[error(
        "node {node} already has data from another cluster: start it with an empty directory, an unused id, \
         and a configuration that lists this cluster's nodes"
    )]
    OtherCluster { node: NodeId },

    // The cluster would have an unsupported number of nodes or replicas.
    #[error(
        "{replica_count} replicas are not supported: use 1, 3, 5 or 7; an even number tolerates no more \
         failures than the odd number below it"
    )]
    UnsupportedReplicaCount { replica_count: u16 },
    #[error("a cluster has at most {nodes_max} nodes: remove one first")]
    TooManyNodes { nodes_max: usize },
    #[error("node {node} is the only storage node: add another one first")]
    OnlyStorageNode { node: NodeId },
    #[error(
        "node {old} has the only replica of shard {shard}: use `flashsale cluster add-node`, then `flashsale \
         cluster remove-node {old}`"
    )]
    OnlyReplica { old: NodeId, shard: usize },
    #[error(
        "removing node {node} would leave {storage_node_count} storage nodes for {replica_count} replicas: \
         {remedy}"
    )]
    TooFewNodesAfterRemoval { node: NodeId, storage_node_count: usize, replica_count: u16, remedy: String },
    #[error(
        "{replica_count} replicas need {replica_count} storage nodes, but the cluster would have \
         {storage_node_count}: add more nodes"
    )]
    TooFewNodes { storage_node_count: usize, replica_count: u16 },
    #[error("too few storage nodes would remain for shard {shard}: let the change finish")]
    TooFewNodesAfterAbort { shard: usize },

    // The request conflicts with another change.
    #[error("{reason}")]
    ChangeInProgress { reason: String },
    #[error("the change in progress has just ended: run the command again")]
    ChangeEnded,
    #[error("node {new} is still replacing node {old}: end that with `flashsale cluster abort`, or {remedy}")]
    ReplacementInProgress { old: NodeId, new: NodeId, remedy: String },
    #[error(transparent)]
    ConflictingReplacement(ReplacementConflict),

    #[error(
        "a rejoin cannot be aborted: let it finish or, if node {node} is permanently lost, remove or replace that node"
    )]
    RejoinNotAbortable { node: NodeId },

    // The cluster must not heal itself now.
    #[error("another change must finish first: {change}")]
    CureMustWait { change: String },
    #[error(
        "another change must finish first: {change}; it needs node {node}, so run `flashsale cluster rejoin {node}`"
    )]
    RejoinNeededByChange { change: String, node: NodeId },
    #[error(
        "another change must finish first: {change}; it needs node {node}, so bring that node back, or use \
         `flashsale cluster replace` or `remove-node`"
    )]
    LostNodeNeededByChange { change: String, node: NodeId },
    #[error(
        "node {other} is lost too, and the cluster does not heal several nodes by itself; bring one back, or use \
         `flashsale cluster rejoin`, `replace` or `remove-node`"
    )]
    SeveralLost { other: NodeId },
    #[error("node {node} does not respond, but other nodes still reach it; check its network, or stop it")]
    ReachedByOthers { node: NodeId },
    #[error(
        "no other storage node can take its replicas; start it, add a storage node with `flashsale cluster add-node`, \
         or use `flashsale cluster replace`"
    )]
    NoSpare,
    #[error(
        "moving its replicas would put a majority of shard {shard} in one zone; start it, or add a storage node in its \
         zone"
    )]
    NoSpareInZone { shard: usize },
    #[error("there is no room for shard {shard}: {shortage}")]
    NoRoom { shard: u16, shortage: Shortage },
    #[error(
        "its evacuation was aborted; start it, move its replicas with `flashsale cluster rebalance`, or use `flashsale \
         cluster replace`"
    )]
    EvacuationAborted,
    #[error(
        "shard {shard} has no quorum without node {node}: start its other nodes or, if they are permanently lost, \
         follow {runbook}",
        runbook = LOST_QUORUM_RUNBOOK
    )]
    NoQuorumWithout { node: NodeId, shard: usize },

    // A node that the change needs does not respond. The same request can succeed once it does.
    #[error(
        "node {node} cannot join: {reason}; check that {peer_address} is its peer address (`peer.advertise`), \
         and that it runs with this cluster's name and node list"
    )]
    NewNodeUnreachable { node: NodeId, peer_address: String, reason: ReportError },
    #[error(
        "node {node} is not responding ({reason}): shard {shard} has no quorum without it{suffix}; bring it \
         back first"
    )]
    NoQuorumForMove { node: NodeId, shard: usize, reason: ReportError, suffix: String },
    #[error(
        "node {node} has the only replica of shard {shard} and is not responding: bring it back, or use \
         `flashsale restore`"
    )]
    OnlyReplicaUnreachable { node: NodeId, shard: usize },
    #[error(
        "node {node} is not responding ({reason}), and shard {shard} needs it: bring it back, or {remedy}"
    )]
    VoterUnreachableForMove { node: NodeId, shard: usize, reason: ReportError, remedy: String },
    #[error(
        "shard {shard} has no quorum, so its voters cannot change: start its nodes or, if they are \
         permanently lost, follow {runbook}",
        runbook = LOST_QUORUM_RUNBOOK
    )]
    NoQuorumForAbort { shard: usize },
    #[error(
        "node {node} is not responding, and shard {shard} cannot move back without it: bring it back, or \
         {remedy}"
    )]
    VoterUnreachableForAbort { node: NodeId, shard: usize, remedy: String },
}
