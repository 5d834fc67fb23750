//! The outcome of one call to the payment provider.

use std::fmt;
use std::time::Duration;

use super::object::{Intent, ProviderObject};

/// The classified result of a call. Every variant except [`CallOutcome::Retry`] is final.
#[derive(Clone, Debug, PartialEq)]
pub enum CallOutcome {
    /// The call succeeded, now or in an earlier request with the same idempotency key.
    Success(ProviderObject),
    /// The card issuer declined the card.
    Declined(Decline),
    /// The provider refused the request.
    Refused(RefusedRequest),
    /// The idempotency key is no longer usable: the provider stored a failure for it, or forbade retrying
    /// with it. The payment intent or refund can still be read, but another write needs a new key.
    IdempotencyKeyUnusable { status: u16 },
    /// The result is unknown, or nothing was executed. Retry with the same key.
    Retry(Retry),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Decline {
    /// The issuer's decline code, or else the provider's error code.
    pub code: String,
    /// State of the payment intent after the decline.
    pub intent: Option<Box<Intent>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedRequest {
    pub status: u16,
    pub error: ErrorTypeAndCode,
    /// Request parameter that caused the error.
    pub param: Option<String>,
    /// The provider's explanation, truncated. It is only for logs, and can quote the buyer's input.
    pub message: Option<String>,
    /// The `Request-Id` header, under which the provider's dashboard lists the request.
    pub request_id: Option<String>,
}

impl RefusedRequest {
    /// Returns whether the buyer's input caused the refusal, rather than this server or its Stripe account.
    pub fn is_caused_by_buyer(&self) -> bool {
        match self.error.code.as_deref() {
            // The Stripe account cannot use this type of payment method, so the buyer is not at fault,
            // whatever `param` is.
            Some("payment_method_unactivated") => false,
            Some(
                "email_invalid"
                | "url_invalid"
                | "payment_method_unexpected_state"
                | "payment_intent_authentication_failure"
                | "payment_intent_confirmation_token_invalid"
                | "payment_intent_incompatible_payment_method"
                | "payment_intent_payment_attempt_failed",
            ) => true,
            _ => matches!(
                self.param.as_deref(),
                Some("payment_method" | "confirmation_token" | "receipt_email")
            ),
        }
    }
}

/// Quotes and escapes the provider's text, so that the text cannot forge a log line.
impl fmt::Display for RefusedRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "status {}, code {:?}", self.status, self.error.code_or_kind())?;
        let details = [("param", &self.param), ("message", &self.message), ("Request-Id", &self.request_id)];
        details.iter().try_for_each(|(name, value)| {
            value.as_ref().map_or(Ok(()), |value| write!(f, ", {name} {value:?}"))
        })
    }
}

/// Type and code of a provider error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorTypeAndCode {
    /// Error type, such as `invalid_request_error`.
    pub kind: String,
    /// Error code, such as `payment_intent_unexpected_state`.
    pub code: Option<String>,
}

impl ErrorTypeAndCode {
    /// Returns the error code, or the error type if there is no code.
    pub fn code_or_kind(&self) -> &str {
        self.code.as_deref().unwrap_or(&self.kind)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retry {
    /// Minimum delay, if the provider sent `Retry-After`.
    pub delay_min: Option<Duration>,
    pub reason: RetryReason,
    /// The provider's explanation of [`RetryReason::Unauthorized`].
    pub refused: Option<Box<RefusedRequest>>,
}

impl fmt::Display for Retry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.reason.name())?;
        self.refused.as_ref().map_or(Ok(()), |refused| write!(f, " ({refused})"))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RetryReason {
    /// A concurrent request with the same idempotency key is in progress.
    KeyInUse,
    /// A rate limit was exceeded. Nothing was executed.
    RateLimited(RateLimitScope),
    /// The provider locked the requested object for another request. Nothing was executed.
    LockTimeout,
    /// The provider returned a 5xx status.
    ServerError(u16),
    /// The provider sent `Stripe-Should-Retry: true`.
    ShouldRetry(u16),
    /// The connection could not be established. Nothing was sent.
    Unreachable,
    /// The connection broke. The request may have been executed.
    Reset,
    /// The call timed out. The request may have been executed.
    TimedOut,
    /// The response is too long or not in the provider's format.
    InvalidResponse,
    /// The provider rejected the API key, or the key lacks a permission. An operator must correct it.
    Unauthorized(u16),
    /// The status suggests that the provider's API did not send the response. An operator should check any
    /// proxy on the path.
    UnexpectedStatus(u16),
    /// The call names a Stripe account that is not configured. An operator must add it.
    UnknownAccount,
    /// Too many calls are waiting for this client's own rate limiter. Nothing was sent.
    QueueFull,
    /// The call was cancelled locally while it waited for a rate limit permit. Nothing was sent.
    Cancelled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RateLimitScope {
    Account,
    Endpoint,
    Resource,
}

impl RetryReason {
    pub fn needs_operator(&self) -> bool {
        matches!(
            self,
            RetryReason::Unauthorized(_) | RetryReason::UnexpectedStatus(_) | RetryReason::UnknownAccount
        )
    }

    /// Returns the name used in metrics and logs.
    pub fn name(&self) -> &'static str {
        match self {
            RetryReason::KeyInUse => "in_use",
            RetryReason::RateLimited(_) => "rate_limited",
            RetryReason::LockTimeout => "lock_timeout",
            RetryReason::ServerError(_) => "server",
            RetryReason::ShouldRetry(_) => "asked",
            RetryReason::Unreachable => "unreachable",
            RetryReason::Reset => "reset",
            RetryReason::TimedOut => "timed_out",
            RetryReason::InvalidResponse => "garbled",
            RetryReason::Unauthorized(_) => "unauthorized",
            RetryReason::UnexpectedStatus(_) => "unexpected",
            RetryReason::UnknownAccount => "no_account",
            RetryReason::QueueFull => "queue_full",
            RetryReason::Cancelled => "broken_off",
        }
    }
}

impl CallOutcome {
    /// Creates a retry outcome with no minimum delay.
    pub fn retry(reason: RetryReason) -> CallOutcome {
        CallOutcome::Retry(Retry { delay_min: None, reason, refused: None })
    }
}
