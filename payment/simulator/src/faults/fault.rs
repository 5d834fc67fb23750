//! The faults that the Stripe simulator can inject into API requests and webhook deliveries.

use std::time::Duration;

use crate::card::Decline;
use crate::object::RefundStatus;

/// A fault injected into one request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RequestFault {
    /// Resets the connection without executing the request.
    ResetBefore,
    /// Executes the request, then resets the connection.
    ResetAfter,
    /// Delays execution.
    DelayBefore(Duration),
    /// Executes the request immediately and delays the response.
    DelayAfter(Duration),
    /// Stalls, then resets the connection without executing the request.
    StallBefore(Duration),
    /// Executes the request, stalls, then resets the connection.
    StallAfter(Duration),
    /// Returns 409 (idempotency key in use) without executing the request.
    Conflict,
    /// Returns 429 without executing the request. The field is the reason for the rate limit, or `None` to
    /// report a lock timeout instead.
    TooManyRequests(Option<&'static str>),
    /// Returns 400, with an optional error code and parameter name, without executing the request.
    Refused { code: Option<String>, param: Option<String> },
    /// Returns a 500 without executing the request, and stores that response under the idempotency key. The
    /// field is the value of the `Stripe-Should-Retry` header, or `None` to omit the header.
    ErrorBefore(Option<bool>),
    /// Like `ErrorBefore`, but executes the request first.
    ErrorAfter(Option<bool>),
    /// Like `ErrorBefore`, but executes a write `delay_ms` later, as Stripe may when it repairs a failed request.
    ErrorLate { should_retry: Option<bool>, delay_ms: i64 },
    /// Executes the request with a forced outcome.
    Override(OutcomeOverride),
}

impl RequestFault {
    /// Returns whether the fault affects only the connection. Such a fault also applies when a stored
    /// response is replayed for a repeated idempotency key.
    pub(super) fn is_transport_fault(&self) -> bool {
        matches!(
            self,
            RequestFault::ResetBefore
                | RequestFault::ResetAfter
                | RequestFault::DelayBefore(_)
                | RequestFault::DelayAfter(_)
                | RequestFault::StallBefore(_)
                | RequestFault::StallAfter(_)
        )
    }
}

/// A payment or refund outcome forced by a fault.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum OutcomeOverride {
    /// The card is declined.
    Decline(Decline),
    /// The card requires authentication.
    Authenticate,
    /// The refund starts as `initial` and changes to `eventual` after `delay_ms`.
    Refund { initial: RefundStatus, eventual: RefundStatus, delay_ms: i64 },
    /// The authorization expires after this many seconds.
    AuthorizationExpiry(i64),
}

/// A fault injected into the delivery of one event to one endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WebhookFault {
    /// Never sends the event.
    Drop,
    /// Sends the event `copies` times.
    Duplicate { copies: u32 },
    /// Delays the event by `ms` milliseconds, so that later events overtake it.
    Delay { ms: i64 },
}
