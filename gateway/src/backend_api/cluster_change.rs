//! Requests and progress reports for changes to the cluster's nodes and replicas.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A change to the nodes of the cluster or to the placement of its replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterChange {
    AddNodes { nodes: Vec<NewNode>, replicas_per_shard: Option<u16> },
    RemoveNode { node: u64 },
    Rebalance { replicas_per_shard: Option<u16> },
    Abort,
    SetAddress { node: NewNode },
}

/// A node that a change adds, or whose address it sets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct NewNode {
    /// The ID of the node.
    pub id: u64,
    /// The address that other nodes connect to.
    pub peer: String,
}

/// The kind of a cluster change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ClusterChangeType {
    AddNodes,
    RemoveNode,
    Rebalance,
    Abort,
    SetAddress,
}

/// A cluster change and its progress.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ClusterChangeStatus {
    /// The kind of change.
    #[serde(rename = "type")]
    pub kind: ClusterChangeType,
    /// The nodes of `add_nodes` or `set_address`. Empty otherwise.
    pub nodes: Vec<NewNode>,
    /// The ID of the node being removed. Null unless `type` is `remove_node`.
    pub node: Option<u64>,
    /// The requested number of replicas per shard. Null if the change keeps the number.
    pub replicas: Option<u16>,
    /// Whether the change is complete.
    pub done: bool,
    /// The shards whose voters change. Empty once the change is complete.
    pub moves: Vec<ShardMove>,
    /// The condition that the change as a whole is waiting for, if any.
    pub waiting: Option<String>,
    /// False if this is only the plan of a dry run.
    pub started: bool,
    /// How the change lowers fault tolerance, or makes a quorum depend on new nodes.
    pub warnings: Vec<String>,
}

impl ClusterChangeStatus {
    pub fn new(
        change: ClusterChange,
        done: bool,
        moves: Vec<ShardMove>,
        waiting_reason: Option<String>,
    ) -> Self {
        let (kind, nodes, node, replicas) = match change {
            ClusterChange::AddNodes { nodes, replicas_per_shard } => {
                (ClusterChangeType::AddNodes, nodes, None, replicas_per_shard)
            }
            ClusterChange::Abort => (ClusterChangeType::Abort, Vec::new(), None, None),
            ClusterChange::SetAddress { node } => (ClusterChangeType::SetAddress, vec![node], None, None),
            ClusterChange::RemoveNode { node } => {
                (ClusterChangeType::RemoveNode, Vec::new(), Some(node), None)
            }
            ClusterChange::Rebalance { replicas_per_shard } => {
                (ClusterChangeType::Rebalance, Vec::new(), None, replicas_per_shard)
            }
        };
        ClusterChangeStatus {
            kind,
            nodes,
            node,
            replicas,
            done,
            moves,
            waiting: waiting_reason,
            started: true,
            warnings: Vec::new(),
        }
    }
}

/// The move of one shard's replicas.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ShardMove {
    /// The shard number.
    pub shard: u16,
    /// The IDs of the voters before the move.
    pub from: Vec<u64>,
    /// The IDs of the voters after the move.
    pub to: Vec<u64>,
    /// The current stage.
    pub stage: MoveStage,
    /// The number of log entries that a new replica is missing, if the stage is `catching_up` and it is known.
    pub behind: Option<u64>,
    /// The condition that the move is waiting for, if the stage is `waiting`.
    pub reason: Option<String>,
}

/// The stage of a shard's move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MoveStage {
    /// The move has not started, or is blocked until a condition is met.
    Waiting,
    /// The new replicas are being added as learners.
    Adding,
    /// The new replicas are catching up with the log.
    CatchingUp,
    /// A leader that leaves the shard is transferring leadership.
    HandingOver,
    /// The voters are changing.
    Swapping,
    /// The shard has its new voters.
    Done,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterChangeError {
    /// The change is not allowed, and nothing has changed. The text says why, and what the operator can do.
    Refused(String),
    /// The change may or may not have been recorded. Contains the reason.
    Unavailable(String),
}
