//! Vote, pre-vote and current-vote messages.

use bincode::{Decode, Encode};

use crate::types::Types;
use crate::wire_types::{LogId, Vote};

/// A vote or pre-vote request.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct VoteRequest {
    pub(crate) vote: Vote,
    last: Option<LogId>,
    leadership_transfer: bool,
}

impl From<openraft::raft::VoteRequest<Types>> for VoteRequest {
    fn from(request: openraft::raft::VoteRequest<Types>) -> Self {
        Self {
            vote: request.vote.into(),
            last: request.last_log_id.map(Into::into),
            leadership_transfer: request.leadership_transfer,
        }
    }
}

impl From<VoteRequest> for openraft::raft::VoteRequest<Types> {
    fn from(request: VoteRequest) -> Self {
        Self {
            vote: request.vote.into(),
            last_log_id: request.last.map(Into::into),
            leadership_transfer: request.leadership_transfer,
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
    granted: bool,
    last: Option<LogId>,
}

impl From<openraft::raft::VoteResponse<Types>> for VoteResponse {
    fn from(response: openraft::raft::VoteResponse<Types>) -> Self {
        Self {
            vote: response.vote.into(),
            granted: response.vote_granted,
            last: response.last_log_id.map(Into::into),
        }
    }
}

impl From<VoteResponse> for openraft::raft::VoteResponse<Types> {
    fn from(response: VoteResponse) -> Self {
        Self {
            vote: response.vote.into(),
            vote_granted: response.granted,
            last_log_id: response.last.map(Into::into),
        }
    }
}
