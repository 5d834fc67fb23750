//! Converts overload, unavailability and unknown outcomes to problems.

use super::{Code, Problem};
use crate::port::{ListsUnavailable, SubmitError};

const RETRY_AFTER_SECS: u64 = 1;

impl From<SubmitError> for Problem {
    fn from(error: SubmitError) -> Problem {
        let (code, detail) = match error {
            SubmitError::Overloaded => {
                (Code::Overloaded, "the server is overloaded; the request had no effect")
            }
            SubmitError::Unavailable => {
                (Code::Unavailable, "the shard is temporarily unreachable; the request had no effect")
            }
            SubmitError::OutcomeUnknown => (
                Code::OutcomeUnknown,
                "the request timed out and may have succeeded; retry with the same idempotency key",
            ),
        };
        Problem::new(code, detail).retry_after(RETRY_AFTER_SECS)
    }
}

impl From<ListsUnavailable> for Problem {
    fn from(unavailable: ListsUnavailable) -> Problem {
        tracing::warn!(%unavailable, "failed to read a list");
        Problem::new(
            Code::Unavailable,
            "lists are temporarily unavailable on this node; retry, or use another node",
        )
        .retry_after(RETRY_AFTER_SECS)
    }
}
