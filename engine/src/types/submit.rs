//! The result of submitting a request to a shard: a definite result, or the reason why there is none.

use super::query::ShardResponse;
use super::refusal::Refusal;

/// The definite result of a command or query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandResult {
    /// The request succeeded.
    Done {
        /// The response for the caller.
        response: ShardResponse,
        /// Whether this replays an earlier request with the same idempotency key.
        replayed: bool,
    },
    /// The request was refused and changed nothing.
    Refused(Refusal),
}

/// The reason why a request has no definite result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// Load shedding dropped the request before it was executed.
    #[error("overloaded; the request was not executed")]
    Overloaded,
    /// No leader was reachable, so the request was not executed.
    #[error("shard unavailable; the request was not executed")]
    Unavailable,
    /// The request was sent but timed out. It may have been executed.
    #[error("timed out waiting for a response; the request may have been executed")]
    OutcomeUnknown,
}
