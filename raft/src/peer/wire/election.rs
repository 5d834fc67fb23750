//! Election messages: votes, pre-votes and leadership transfers.

use bincode::{Decode, Encode};
use openraft::raft::{TransferLeaderError, TransferLeaderRequest, TransferLeaderResponse};

use crate::types::{self, NodeId, RaftTypes};
use crate::wire_types::{LogId, Vote};

/// A vote or pre-vote request.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct VoteRequest {
    pub(crate) vote: Vote,
    pub(crate) last_log_id: Option<LogId>,
    pub(crate) is_leadership_transfer: bool,
}

impl From<openraft::raft::VoteRequest<RaftTypes>> for VoteRequest {
    fn from(request: openraft::raft::VoteRequest<RaftTypes>) -> Self {
        Self {
            vote: request.vote.into(),
            last_log_id: request.last_log_id.map(Into::into),
            is_leadership_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl VoteRequest {
    /// Returns a pre-vote that no node grants, and that `sender` sends only for the response.
    pub(crate) fn probe(sender: NodeId, last_log_id: Option<types::LogId>) -> VoteRequest {
        VoteRequest {
            vote: Vote { term: 0, node: sender, is_committed: false },
            last_log_id: last_log_id.map(Into::into),
            is_leadership_transfer: false,
        }
    }

    /// Converts the request for a node whose vote is `own_vote`.
    ///
    /// openraft ends a lease only for a transfer that the lease's holder started, but the message does not
    /// name that leader. A transfer's target campaigns in the next term, so a leader of the previous term is
    /// taken to be the source. A delayed request then cannot depose the leader of a later term.
    pub(crate) fn into_request(
        self,
        own_vote: Option<types::Vote>,
    ) -> openraft::raft::VoteRequest<RaftTypes> {
        let is_source =
            |vote: &types::Vote| vote.committed && Some(vote.leader_id.term) == self.vote.term.checked_sub(1);
        openraft::raft::VoteRequest {
            vote: self.vote.into(),
            last_log_id: self.last_log_id.map(Into::into),
            leadership_transfer_from: own_vote.filter(|vote| self.is_leadership_transfer && is_source(vote)),
        }
    }
}

/// A node's current vote, or `None` if it has never voted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct CurrentVote(pub(crate) Option<Vote>);

/// Response to a vote or pre-vote request.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct VoteResponse {
    vote: Vote,
    is_granted: bool,
    last_log_id: Option<LogId>,
}

impl From<openraft::raft::VoteResponse<RaftTypes>> for VoteResponse {
    fn from(response: openraft::raft::VoteResponse<RaftTypes>) -> Self {
        Self {
            vote: response.vote.into(),
            is_granted: response.vote_granted,
            last_log_id: response.last_log_id.map(Into::into),
        }
    }
}

impl From<VoteResponse> for openraft::raft::VoteResponse<RaftTypes> {
    fn from(response: VoteResponse) -> Self {
        Self {
            vote: response.vote.into(),
            vote_granted: response.is_granted,
            last_log_id: response.last_log_id.map(Into::into),
        }
    }
}

/// Announces a leadership transfer to node `target_node`, which must have the log up to `last_log_id`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct TransferLeader {
    pub(crate) leader_vote: Vote,
    target_node: NodeId,
    last_log_id: Option<LogId>,
}

impl From<TransferLeaderRequest<RaftTypes>> for TransferLeader {
    fn from(request: TransferLeaderRequest<RaftTypes>) -> Self {
        Self {
            leader_vote: (*request.from_leader()).into(),
            target_node: *request.to_node_id(),
            last_log_id: request.last_log_id().map(|&id| id.into()),
        }
    }
}

impl From<TransferLeader> for TransferLeaderRequest<RaftTypes> {
    fn from(request: TransferLeader) -> Self {
        Self::new(request.leader_vote.into(), request.target_node, request.last_log_id.map(Into::into))
    }
}

/// Response to a leadership transfer.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum TransferLeaderReply {
    Accepted,
    VoteChanged { expected: Vote, actual: Vote },
    LogNotFlushed { expected: Option<LogId>, actual: Option<LogId> },
}

impl From<TransferLeaderResponse<RaftTypes>> for TransferLeaderReply {
    fn from(response: TransferLeaderResponse<RaftTypes>) -> Self {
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

impl From<TransferLeaderReply> for TransferLeaderResponse<RaftTypes> {
    fn from(response: TransferLeaderReply) -> Self {
        match response {
            TransferLeaderReply::Accepted => Ok(()),
            TransferLeaderReply::VoteChanged { expected, actual } => {
                Err(TransferLeaderError::VoteChanged { expected: expected.into(), actual: actual.into() })
            }
            TransferLeaderReply::LogNotFlushed { expected, actual } => {
                Err(TransferLeaderError::LogNotFlushed {
                    expected: expected.map(Into::into),
                    actual: actual.map(Into::into),
                })
            }
        }
    }
}
