//! Errors of peer requests, and the refusals that a node sends in response.

use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use openraft::RPCTypes;
use openraft::errors::{NetworkError, RPCError, Timeout, Unreachable};

use crate::types::{NodeId, RaftTypes};

/// Maximum length of a failure reason in bytes. Longer ones are truncated.
const REASON_BYTES_MAX: usize = 512;

/// Error of a request to a peer. Check [`Error::is_outcome_unknown`] before retrying.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No address is known for the node. Nothing was sent.
    #[error("no address is known for node {node}: add it to the cluster's configuration")]
    NoAddress { node: NodeId },
    /// There is no connection. Nothing was sent.
    #[error("node {node} is unreachable, request not sent: {reason}")]
    Unreachable { node: NodeId, reason: Arc<str> },
    /// The remote node belongs to another cluster. That cluster rejects the local node's id, because it has
    /// retired the id or knows it with a different data directory. Nothing was sent. Only
    /// [`super::PeerPool::call_via_temporary_connection`] returns this error.
    #[error(
        "node {node} belongs to another cluster of the same name, and a new node needs an empty directory and an \
         unused id"
    )]
    OtherCluster { node: NodeId },
    /// The connection stayed at its in-flight limit until the deadline. Nothing was sent.
    #[error("too many requests in flight to node {node}, request not sent: try again later")]
    Overloaded { node: NodeId },
    /// The request exceeds the maximum frame size. Nothing was sent.
    #[error(
        "a request of {bytes} bytes to node {node} exceeds the frame limit of {bytes_max}: \
         make batches smaller or raise the limit on every node"
    )]
    TooLarge { node: NodeId, bytes: usize, bytes_max: usize },
    /// The node did not execute the request, or did not complete it.
    #[error("node {node} refused: {refusal}")]
    Refused { node: NodeId, refusal: PeerRefusal },
    /// The request was sent, but no response arrived before the deadline.
    #[error("node {node} did not respond within {after:?}; the request may have taken effect")]
    Timeout { node: NodeId, after: Duration },
    /// The request was sent, but the connection closed before the response.
    #[error(
        "the connection to node {node} closed before the response, the request may have taken effect: {reason}"
    )]
    ConnectionLost { node: NodeId, reason: Arc<str> },
    /// The node is missing log entries that it acknowledged to this leader.
    #[error(
        "node {node} is missing entry {missing} of shard {shard}, but acknowledged up to entry {acknowledged}: \
         replace the node"
    )]
    LogLoss { node: NodeId, shard: u16, missing: u64, acknowledged: u64 },
    /// The response could not be decoded or does not match the request.
    #[error("invalid response from node {node}, the request may have taken effect: {reason}")]
    InvalidResponse { node: NodeId, reason: Arc<str> },
}

impl Error {
    /// Returns whether the request may have taken effect. If so, only idempotent requests are safe to retry.
    /// If not, the request had no effect and never will.
    pub fn is_outcome_unknown(&self) -> bool {
        match self {
            Self::NoAddress { .. }
            | Self::Unreachable { .. }
            | Self::OtherCluster { .. }
            | Self::Overloaded { .. }
            | Self::TooLarge { .. } => false,
            Self::Refused { refusal, .. } => refusal.is_outcome_unknown(),
            Self::Timeout { .. }
            | Self::ConnectionLost { .. }
            | Self::LogLoss { .. }
            | Self::InvalidResponse { .. } => true,
        }
    }

    /// Converts the error for openraft, which backs off after `Unreachable` and otherwise retries at once.
    pub(super) fn to_rpc_error(&self, from: NodeId, target: NodeId, action: RPCTypes) -> RPCError<RaftTypes> {
        match self {
            Self::Timeout { after, .. } => {
                RPCError::Timeout(Timeout { action, id: from, target, timeout: *after })
            }
            Self::ConnectionLost { .. } => RPCError::Network(NetworkError::new(self)),
            _ => RPCError::Unreachable(Unreachable::new(self)),
        }
    }
}

/// Response of a node that did not execute a request, or did not complete it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum PeerRefusal {
    /// The node does not host the shard. Not executed.
    #[error("the node does not host the shard")]
    UnknownShard,
    /// The node does not support this kind of application-level RPC. Not executed.
    #[error("unsupported call kind")]
    UnknownCallKind,
    /// The connection is at its in-flight limit. Not executed; retry later.
    #[error("too many requests in flight on this connection")]
    Busy,
    /// The node is shutting down. Not executed.
    #[error("the node is shutting down")]
    Stopping,
    /// An earlier pipelined `AppendEntries` request failed. The refused request may have been executed.
    #[error("an earlier append in the pipeline failed")]
    PipelineFailed,
    /// The deadline expired during execution. May have been executed.
    #[error("the request deadline expired")]
    Expired,
    /// The request was dropped without a response. May have been executed.
    #[error("the request was dropped without a response")]
    Abandoned,
    /// Execution failed. May have been partly or fully executed.
    #[error("the request failed: {reason}")]
    Failed { reason: String },
}

impl PeerRefusal {
    /// Creates a [`PeerRefusal::Failed`], truncating the reason to 512 bytes.
    pub fn failed(reason: impl ToString) -> Self {
        let mut reason = reason.to_string();
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
        Self::Failed { reason }
    }

    /// Returns whether the request may have taken effect despite the refusal.
    pub fn is_outcome_unknown(&self) -> bool {
        match self {
            Self::UnknownShard | Self::UnknownCallKind | Self::Busy | Self::Stopping => false,
            Self::PipelineFailed | Self::Expired | Self::Abandoned | Self::Failed { .. } => true,
        }
    }
}
