//! Outcome of a single provider call.

use std::time::Duration;

use super::object::{Intent, Object};

/// Classified result of a call. [`CallOutcome::Retry`] means that there is no definite result yet.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    /// The call succeeded, now or in an earlier request with the same key.
    Done(Object),
    /// The card issuer declined the card.
    Declined(Decline),
    /// The provider refused the request.
    Refused(Refused),
    /// The idempotency key is no longer usable: the provider stored a failure for it, or forbade retrying
    /// with it. The object can still be read, but another write needs a new key.
    Spent {
        /// HTTP status of the response.
        status: u16,
    },
    /// The result is unknown, or nothing was executed. Retry with the same key.
    Retry(Retry),
}

/// Details of a card decline.
#[derive(Clone, Debug, PartialEq)]
pub struct Decline {
    /// The issuer's decline code, or else the provider's error code.
    pub code: String,
    /// State of the intent after the decline.
    pub intent: Option<Box<Intent>>,
}

/// Details of a request that the provider refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// HTTP status of the response.
    pub status: u16,
    /// Error type and code.
    pub failure: Failure,
    /// Request parameter that caused the error.
    pub param: Option<String>,
}

/// Type and code of a provider error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Error type, such as `invalid_request_error`.
    pub kind: String,
    /// Error code, such as `payment_intent_unexpected_state`.
    pub code: Option<String>,
}

impl Failure {
    /// Returns the error code, or the error type if there is no code.
    pub fn word(&self) -> &str {
        self.code.as_deref().unwrap_or(&self.kind)
    }
}

/// Details of a call that must be retried.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retry {
    /// Minimum delay, if the provider sent `Retry-After`.
    pub after: Option<Duration>,
    /// Cause of the retry.
    pub reason: Reason,
}

/// Reason that a call must be retried.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// A concurrent request with the same idempotency key is in progress.
    InUse,
    /// A rate limit was exceeded. Nothing was executed.
    RateLimited(Limited),
    /// Another request holds the object's lock. Nothing was executed.
    LockTimeout,
    /// The provider returned a 5xx status.
    Server(u16),
    /// The provider sent `Stripe-Should-Retry: true`.
    Asked(u16),
    /// The connection could not be established. Nothing was sent.
    Unreachable,
    /// The connection broke. The request may have been executed.
    Reset,
    /// The call timed out. The request may have been executed.
    TimedOut,
    /// The response is too long or not in the provider's format.
    Garbled,
    /// The provider rejected the account's API key. Needs an operator.
    Unauthorized(u16),
    /// The response did not come from the API. An operator should check any proxy on the path.
    Unexpected(u16),
    /// No account with this name is configured. Needs an operator.
    NoAccount,
    /// The rate limiter's queue is full. Nothing was sent.
    QueueFull,
    /// The call was cancelled locally. The request may have been executed.
    BrokenOff,
}

/// Scope of the rate limit that was exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limited {
    /// The whole account.
    Account,
    /// One endpoint.
    Endpoint,
    /// One object.
    Resource,
}

impl Reason {
    /// Returns whether the error persists until an operator intervenes.
    pub fn needs_an_operator(&self) -> bool {
        matches!(self, Reason::Unauthorized(_) | Reason::Unexpected(_) | Reason::NoAccount)
    }

    /// Returns the name used in metrics and logs.
    pub fn name(&self) -> &'static str {
        match self {
            Reason::InUse => "in_use",
            Reason::RateLimited(_) => "rate_limited",
            Reason::LockTimeout => "lock_timeout",
            Reason::Server(_) => "server",
            Reason::Asked(_) => "asked",
            Reason::Unreachable => "unreachable",
            Reason::Reset => "reset",
            Reason::TimedOut => "timed_out",
            Reason::Garbled => "garbled",
            Reason::Unauthorized(_) => "unauthorized",
            Reason::Unexpected(_) => "unexpected",
            Reason::NoAccount => "no_account",
            Reason::QueueFull => "queue_full",
            Reason::BrokenOff => "broken_off",
        }
    }
}

impl Verdict {
    /// Creates a retry outcome with no minimum delay.
    pub fn retry(reason: Reason) -> Verdict {
        Verdict::Retry(Retry { after: None, reason })
    }
}
