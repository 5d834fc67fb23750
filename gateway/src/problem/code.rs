//! The API's error codes.

use axum::http::StatusCode;

/// A stable, machine-readable error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Code {
    /// A rate limit or the limit on stored idempotency keys was exceeded.
    RateLimited,
    /// The request was shed before any work was done.
    Overloaded,
    /// The request is malformed. The detail names the field and its valid values.
    InvalidRequest,
    IdempotencyKeyMissing,
    /// Credentials are missing or invalid.
    Unauthenticated,
    /// The caller's role does not allow the operation.
    Forbidden,
    /// The object does not exist or belongs to another buyer.
    NotFound,
    /// The idempotency key was already used for a different request.
    IdempotencyKeyReused,
    /// `If-Match`, `If-None-Match`, `expected_sold` or `expected_amount` does not match.
    PreconditionFailed,
    /// The reservation request requires a solved anti-bot challenge.
    ChallengeRequired,
    /// The product is sold through a queue (waiting room) or a draw (lottery), which has not admitted the
    /// buyer.
    NotAdmitted,
    /// `opens_at` is in the future.
    SaleNotStarted,
    /// The product was paused by an operator, or frozen because its stock counts are inconsistent.
    SalePaused,
    /// `closes_at` has passed, or the product is archived.
    SaleEnded,
    /// The request would exceed the per-buyer limit.
    LimitReached,
    /// Fewer units are available than requested.
    SoldOut,
    /// The object's status does not allow the operation.
    Conflict,
    /// The stock adjustment would remove held or sold units.
    StockCommitted,
    /// A queue, waitlist or draw has reached its size limit.
    QueueFull,
    /// Changing how the product is sold would discard buyers who wait in a queue, waitlist or draw.
    BuyersWaiting,
    ReservationExpired,
    /// Events after the cursor are no longer retained.
    EventsMissed,
    /// The shard is unreachable. The request had no effect.
    Unavailable,
    /// The shard did not respond before the deadline. The request may have taken effect.
    OutcomeUnknown,
    InternalError,
    /// Payment error: the provider or the issuing bank declined the payment.
    PaymentDeclined,
    /// Payment error: the payment was not authorized in time.
    PaymentTimedOut,
    /// Payment error: the payment was cancelled.
    PaymentCancelled,
    /// Payment error: the payment was authorized but could not be captured.
    CaptureFailed,
    /// Payment error: the provider refused the request for a reason that the buyer did not cause.
    PaymentRequestFailed,
}

impl Code {
    pub const ALL: [Code; 30] = [
        Code::RateLimited,
        Code::Overloaded,
        Code::InvalidRequest,
        Code::IdempotencyKeyMissing,
        Code::Unauthenticated,
        Code::Forbidden,
        Code::NotFound,
        Code::IdempotencyKeyReused,
        Code::PreconditionFailed,
        Code::ChallengeRequired,
        Code::NotAdmitted,
        Code::SaleNotStarted,
        Code::SalePaused,
        Code::SaleEnded,
        Code::LimitReached,
        Code::SoldOut,
        Code::Conflict,
        Code::StockCommitted,
        Code::QueueFull,
        Code::BuyersWaiting,
        Code::ReservationExpired,
        Code::EventsMissed,
        Code::Unavailable,
        Code::OutcomeUnknown,
        Code::InternalError,
        Code::PaymentDeclined,
        Code::PaymentTimedOut,
        Code::PaymentCancelled,
        Code::CaptureFailed,
        Code::PaymentRequestFailed,
    ];

    /// Returns whether a request can fail with this code. Payments complete asynchronously, so their codes
    /// appear only in a reservation's `payment.error`.
    pub fn is_request_error(self) -> bool {
        self.status() != StatusCode::PAYMENT_REQUIRED
    }

    /// Returns the code as it appears in the API.
    pub fn as_str(self) -> &'static str {
        // Derived from the page's path so that the two cannot diverge.
        &self.page_path()["/problems/".len()..]
    }

    /// Returns the path of the code's documentation page.
    pub fn page_path(self) -> &'static str {
        match self {
            Code::RateLimited => "/problems/rate_limited",
            Code::Overloaded => "/problems/overloaded",
            Code::InvalidRequest => "/problems/invalid_request",
            Code::IdempotencyKeyMissing => "/problems/idempotency_key_missing",
            Code::Unauthenticated => "/problems/unauthenticated",
            Code::Forbidden => "/problems/forbidden",
            Code::NotFound => "/problems/not_found",
            Code::IdempotencyKeyReused => "/problems/idempotency_key_reused",
            Code::PreconditionFailed => "/problems/precondition_failed",
            Code::ChallengeRequired => "/problems/challenge_required",
            Code::NotAdmitted => "/problems/not_admitted",
            Code::SaleNotStarted => "/problems/sale_not_started",
            Code::SalePaused => "/problems/sale_paused",
            Code::SaleEnded => "/problems/sale_ended",
            Code::LimitReached => "/problems/limit_reached",
            Code::SoldOut => "/problems/sold_out",
            Code::Conflict => "/problems/conflict",
            Code::StockCommitted => "/problems/stock_committed",
            Code::QueueFull => "/problems/queue_full",
            Code::BuyersWaiting => "/problems/buyers_waiting",
            Code::ReservationExpired => "/problems/reservation_expired",
            Code::EventsMissed => "/problems/events_missed",
            Code::Unavailable => "/problems/unavailable",
            Code::OutcomeUnknown => "/problems/outcome_unknown",
            Code::InternalError => "/problems/internal_error",
            Code::PaymentDeclined => "/problems/payment_declined",
            Code::PaymentTimedOut => "/problems/payment_timed_out",
            Code::PaymentCancelled => "/problems/payment_cancelled",
            Code::CaptureFailed => "/problems/capture_failed",
            Code::PaymentRequestFailed => "/problems/payment_request_failed",
        }
    }

    /// Returns the HTTP statuses that the code can have besides its default.
    pub fn other_statuses(self) -> &'static [StatusCode] {
        match self {
            Code::InvalidRequest => &[
                StatusCode::METHOD_NOT_ALLOWED,
                StatusCode::REQUEST_TIMEOUT,
                StatusCode::PAYLOAD_TOO_LARGE,
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
            ],
            _ => &[],
        }
    }

    /// Returns the default HTTP status.
    pub fn status(self) -> StatusCode {
        match self {
            Code::RateLimited => StatusCode::TOO_MANY_REQUESTS,
            Code::InvalidRequest | Code::IdempotencyKeyMissing => StatusCode::BAD_REQUEST,
            Code::Unauthenticated => StatusCode::UNAUTHORIZED,
            Code::Forbidden
            | Code::ChallengeRequired
            | Code::NotAdmitted
            | Code::SaleNotStarted
            | Code::SalePaused
            | Code::LimitReached => StatusCode::FORBIDDEN,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::IdempotencyKeyReused => StatusCode::UNPROCESSABLE_ENTITY,
            Code::PreconditionFailed => StatusCode::PRECONDITION_FAILED,
            Code::SaleEnded | Code::ReservationExpired | Code::EventsMissed => StatusCode::GONE,
            Code::SoldOut | Code::Conflict | Code::StockCommitted | Code::QueueFull | Code::BuyersWaiting => {
                StatusCode::CONFLICT
            }
            Code::Overloaded | Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Code::OutcomeUnknown => StatusCode::GATEWAY_TIMEOUT,
            Code::InternalError => StatusCode::INTERNAL_SERVER_ERROR,
            Code::PaymentDeclined
            | Code::PaymentTimedOut
            | Code::PaymentCancelled
            | Code::CaptureFailed
            | Code::PaymentRequestFailed => StatusCode::PAYMENT_REQUIRED,
        }
    }
}

impl std::str::FromStr for Code {
    type Err = UnknownCode;

    fn from_str(text: &str) -> Result<Code, UnknownCode> {
        Code::ALL.into_iter().find(|code| code.as_str() == text).ok_or(UnknownCode)
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown error code")]
pub struct UnknownCode;
