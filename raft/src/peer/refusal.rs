//! Error responses to peer requests.

use bincode::{Decode, Encode};

/// Maximum length of a failure reason in bytes. Longer ones are truncated.
const REASON_BYTES_MAX: usize = 512;

/// Response of a node that did not execute a request, or did not complete it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum Refusal {
    /// The node does not host the shard. Not executed.
    #[error("the node does not host the shard")]
    UnknownShard,
    /// The node does not support this call kind. Not executed.
    #[error("unsupported call kind")]
    UnknownKind,
    /// The connection is at its in-flight limit. Not executed; retry later.
    #[error("too many requests in flight on this connection")]
    Busy,
    /// The node is shutting down. Not executed.
    #[error("the node is shutting down")]
    Stopping,
    /// An earlier append in the pipeline failed. May have been executed.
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
    Failed {
        /// Description of the failure.
        reason: String,
    },
}

impl Refusal {
    /// Creates a [`Refusal::Failed`], truncating the reason to 512 bytes.
    pub fn failed(reason: impl ToString) -> Self {
        let mut reason = reason.to_string();
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
        Self::Failed { reason }
    }

    /// Returns whether the request may have taken effect despite the refusal.
    pub fn is_outcome_unknown(&self) -> bool {
        match self {
            Self::UnknownShard | Self::UnknownKind | Self::Busy | Self::Stopping => false,
            Self::PipelineFailed | Self::Expired | Self::Abandoned | Self::Failed { .. } => true,
        }
    }
}
