//! Leadership transfer messages.

use bincode::{Decode, Encode};
use openraft::raft::{TransferLeaderError, TransferLeaderRequest, TransferLeaderResponse};

use crate::types::{NodeId, Types};
use crate::wire_types::{LogId, Vote};

/// Announces a leadership transfer to `to`, which needs the log up to `last`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct TransferLeader {
    pub(crate) from: Vote,
    to: NodeId,
    last: Option<LogId>,
}

impl From<TransferLeaderRequest<Types>> for TransferLeader {
    fn from(request: TransferLeaderRequest<Types>) -> Self {
        Self {
            from: (*request.from_leader()).into(),
            to: *request.to_node_id(),
            last: request.last_log_id().map(|&id| id.into()),
        }
    }
}

impl From<TransferLeader> for TransferLeaderRequest<Types> {
    fn from(request: TransferLeader) -> Self {
        Self::new(request.from.into(), request.to, request.last.map(Into::into))
    }
}

/// Response to a leadership transfer.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum TransferResponse {
    Accepted,
    VoteChanged { expected: Vote, actual: Vote },
    LogNotFlushed { expected: Option<LogId>, actual: Option<LogId> },
}

impl From<TransferLeaderResponse<Types>> for TransferResponse {
    fn from(response: TransferLeaderResponse<Types>) -> Self {
        match response {
            Ok(()) => Self::Accepted,
            Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                Self::VoteChanged { expected: expected.into(), actual: actual.into() }
            }
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                Self::LogNotFlushed { expected: expected.map(Into::into), actual: actual.map(Into::into) }
            }
        }
    }
}

impl From<TransferResponse> for TransferLeaderResponse<Types> {
    fn from(response: TransferResponse) -> Self {
        match response {
            TransferResponse::Accepted => Ok(()),
            TransferResponse::VoteChanged { expected, actual } => {
                Err(TransferLeaderError::VoteChanged { expected: expected.into(), actual: actual.into() })
            }
            TransferResponse::LogNotFlushed { expected, actual } => Err(TransferLeaderError::LogNotFlushed {
                expected: expected.map(Into::into),
                actual: actual.map(Into::into),
            }),
        }
    }
}
