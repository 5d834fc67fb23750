//! Requests and progress reports for replacing a cluster node with a new one.

use serde::Serialize;
use utoipa::ToSchema;

/// A request to replace the node with id `old_node` by the node with id `new_node`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeReplacement {
    pub old_node: u64,
    pub new_node: u64,
    /// Peer address of the new node, as `host:port`.
    pub peer_address: String,
}

/// The progress of a node replacement.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ReplacementStatus {
    /// The ID of the node being removed.
    pub old: u64,
    /// The ID of the node being added.
    pub new: u64,
    /// Whether the replacement is complete.
    pub done: bool,
    /// The progress of each shard.
    pub shards: Vec<ShardReplacementStatus>,
    /// The condition that the replacement is still waiting for after all shards are done, if any.
    pub waiting: Option<String>,
    /// The warnings of the cluster change that this replacement continues. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The progress of a node replacement on one shard.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = ReplacementShard)]
pub struct ShardReplacementStatus {
    /// The shard number.
    pub id: u16,
    /// The current stage.
    #[serde(flatten)]
    pub stage: ReplacementStage,
}

/// The stage of a node replacement on one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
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
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplacementError {
    /// The replacement is not allowed. Contains a human-readable reason.
    Refused(String),
    /// This node cannot coordinate the replacement. The client should use another node.
    WrongNode,
}
