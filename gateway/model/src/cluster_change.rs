//! Requests and progress reports for changes to the cluster's nodes and replicas.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Word;

/// A change to the nodes of the cluster or to the placement of its replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterChange {
    AddNodes {
        nodes: Vec<NewNode>,
        replicas_per_shard: Option<u16>,
    },
    RemoveNode {
        node: u64,
    },
    Rebalance {
        replicas_per_shard: Option<u16>,
    },
    Abort,
    SetAddress {
        node: NewNode,
    },
    Rejoin {
        node: u64,
    },
    /// Only the cluster itself starts this and the next.
    Evacuate {
        node: u64,
    },
    Readmit {
        node: u64,
    },
}

/// A node that a change adds, or whose address it sets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NewNode {
    /// The ID of the node.
    pub id: u64,
    /// The address that other nodes connect to.
    #[serde(default)]
    #[schema(required)]
    pub peer: String,
}

/// The kind of a cluster change. Only the cluster itself starts `evacuate` and `readmit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ClusterChangeType {
    AddNodes,
    RemoveNode,
    Rebalance,
    Abort,
    SetAddress,
    Rejoin,
    Evacuate,
    Readmit,
}

crate::api_enum!(ClusterChangeType {
    AddNodes => "add_nodes",
    RemoveNode => "remove_node",
    Rebalance => "rebalance",
    Abort => "abort",
    SetAddress => "set_address",
    Rejoin => "rejoin",
    Evacuate => "evacuate",
    Readmit => "readmit",
});

/// A cluster change and its progress.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClusterChangeStatus {
    /// The kind of change.
    #[schema(value_type = ClusterChangeType, required)]
    #[serde(rename = "type", default)]
    pub kind: Word<ClusterChangeType>,
    /// The nodes of `add_nodes` or `set_address`. Empty otherwise.
    pub nodes: Vec<NewNode>,
    /// The ID of the node of `remove_node`, `rejoin`, `evacuate` or `readmit`. Null otherwise.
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
    #[schema(value_type = bool)]
    pub started: Option<bool>,
    /// How the change lowers fault tolerance, or makes a quorum depend on new nodes.
    #[schema(value_type = Vec<String>)]
    pub warnings: Option<Vec<String>>,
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
            ClusterChange::Rejoin { node } => (ClusterChangeType::Rejoin, Vec::new(), Some(node), None),
            ClusterChange::Evacuate { node } => (ClusterChangeType::Evacuate, Vec::new(), Some(node), None),
            ClusterChange::Readmit { node } => (ClusterChangeType::Readmit, Vec::new(), Some(node), None),
            ClusterChange::Rebalance { replicas_per_shard } => {
                (ClusterChangeType::Rebalance, Vec::new(), None, replicas_per_shard)
            }
        };

        ClusterChangeStatus {
            kind: kind.into(),
            nodes,
            node,
            replicas,
            done,
            moves,
            waiting: waiting_reason,
            started: Some(true),
            warnings: Some(Vec::new()),
        }
    }
}

/// The move of one shard's replicas.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ShardMove {
    /// The shard number.
    pub shard: u16,
    /// The IDs of the voters before the move.
    pub from: Vec<u64>,
    /// The IDs of the voters after the move.
    pub to: Vec<u64>,
    /// The current stage.
    #[schema(value_type = MoveStage)]
    pub stage: Word<MoveStage>,
    /// The number of log entries that a new replica is missing, if the stage is `catching_up` and it is known.
    pub behind: Option<u64>,
    /// The condition that the move is waiting for, if the stage is `waiting`.
    pub reason: Option<String>,
}

/// The stage of a shard's move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "snake_case")]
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

crate::api_enum!(MoveStage {
    Waiting => "waiting",
    Adding => "adding",
    CatchingUp => "catching_up",
    HandingOver => "handing_over",
    Swapping => "swapping",
    Done => "done",
});

/// The progress of a node replacement.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReplacementStatus {
    /// The ID of the node being removed.
    #[serde(default)]
    #[schema(required)]
    pub old: u64,
    /// The ID of the node being added.
    #[serde(default)]
    #[schema(required)]
    pub new: u64,
    /// Whether the replacement is complete.
    pub done: bool,
    /// The progress of each shard.
    pub shards: Vec<ShardReplacementStatus>,
    /// The condition that the replacement is still waiting for after all shards are done, if any.
    pub waiting: Option<String>,
    /// The warnings of the cluster change that this replacement continues. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub warnings: Vec<String>,
}

/// The progress of a node replacement on one shard.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = ReplacementShard)]
pub struct ShardReplacementStatus {
    /// The shard number.
    pub id: u16,
    /// The current stage.
    #[serde(flatten)]
    pub stage: ReplacementStage,
}

/// The stage of a node replacement on one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "stage", rename_all = "snake_case")]
pub enum ReplacementStage {
    /// The new node has replaced the old one.
    Done,
    /// The new node is being added to the shard.
    Adding,
    /// The new node is catching up with the log.
    CatchingUp {
        /// The number of entries that the new node is missing. Null until it has received any.
        behind: Option<u64>,
    },
    /// The old node is transferring leadership.
    HandingOver,
    /// The new node is replacing the old one as a voter.
    Swapping,
    /// The replacement is blocked until a condition is met.
    Waiting {
        /// A human-readable description of the condition.
        reason: String,
    },
    /// A stage of a newer server.
    #[serde(untagged, skip_serializing)]
    Other { stage: String },
}
