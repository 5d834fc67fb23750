//! Errors of peer requests.

use std::sync::Arc;
use std::time::Duration;

use super::Refusal;
use crate::types::NodeId;

/// Error of a request to a peer. Check [`Error::is_outcome_unknown`] before retrying.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No address is known for the node. Nothing was sent.
    #[error("no address is known for node {node}: add it to the cluster's configuration")]
    NoAddress {
        /// The target node.
        node: NodeId,
    },
    /// There is no connection. Nothing was sent.
    #[error("node {node} is unreachable, request not sent: {reason}")]
    Unreachable {
        /// The target node.
        node: NodeId,
        /// Result of the last connection attempt.
        reason: Arc<str>,
    },
    /// The connection stayed at its in-flight limit until the deadline. Nothing was sent.
    #[error("too many requests in flight to node {node}, request not sent: try again later")]
    Overloaded {
        /// The target node.
        node: NodeId,
    },
    /// The request exceeds the frame limit. Nothing was sent.
    #[error(
        "a request of {bytes} bytes to node {node} exceeds the frame limit of {bytes_max}: \
         make batches smaller or raise the limit on every node"
    )]
    TooLarge {
        /// The target node.
        node: NodeId,
        /// Size of the request.
        bytes: usize,
        /// Maximum allowed size.
        bytes_max: usize,
    },
    /// The node did not execute the request, or did not complete it.
    #[error("node {node} refused: {refusal}")]
    Refused {
        /// The target node.
        node: NodeId,
        /// The node's reason.
        refusal: Refusal,
    },
    /// The request was sent, but no response arrived before the deadline.
    #[error("node {node} did not respond within {after:?}; the request may have taken effect")]
    Timeout {
        /// The target node.
        node: NodeId,
        /// Time spent waiting.
        after: Duration,
    },
    /// The request was sent, but the connection closed before the response.
    #[error(
        "the connection to node {node} closed before the response, the request may have taken effect: {reason}"
    )]
    ConnectionLost {
        /// The target node.
        node: NodeId,
        /// Reason the connection closed.
        reason: Arc<str>,
    },
    /// The node is missing log entries that it acknowledged to this leader.
    #[error(
        "node {node} is missing entry {missing} of shard {shard}, but acknowledged up to entry {acknowledged}: \
         replace the node"
    )]
    LogLoss {
        /// The target node.
        node: NodeId,
        /// The affected shard.
        shard: u16,
        /// Index of a missing entry.
        missing: u64,
        /// Highest index that the node acknowledged.
        acknowledged: u64,
    },
    /// The response could not be decoded or does not match the request.
    #[error("invalid response from node {node}, the request may have taken effect: {reason}")]
    InvalidResponse {
        /// The target node.
        node: NodeId,
        /// Description of the defect.
        reason: Arc<str>,
    },
}

impl Error {
    /// Returns whether the request may have taken effect. If so, only idempotent requests are safe to retry.
    /// If not, the request had no effect and never will.
    pub fn is_outcome_unknown(&self) -> bool {
        match self {
            Self::NoAddress { .. }
            | Self::Unreachable { .. }
            | Self::Overloaded { .. }
            | Self::TooLarge { .. } => false,
            Self::Refused { refusal, .. } => refusal.is_outcome_unknown(),
            Self::Timeout { .. }
            | Self::ConnectionLost { .. }
            | Self::LogLoss { .. }
            | Self::InvalidResponse { .. } => true,
        }
    }
}
