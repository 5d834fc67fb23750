//! Error responses in the problem details format (RFC 9457).

pub(crate) mod code;
mod explanation;
pub(crate) mod help_page;
pub(crate) mod response;

pub use code::{ErrorCode, UnknownErrorCode};
pub use explanation::ErrorExplanation;
pub(crate) use response::{BotChallenge, Problem, ProblemExtension, ProblemVerbosity};
