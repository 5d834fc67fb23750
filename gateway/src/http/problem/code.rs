//! The API's error codes.

use api_model::schemas;
use axum::http::StatusCode;
use utoipa::openapi::Object;

/// A stable, machine-readable error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ErrorCode {
    /// A rate limit or the limit on stored idempotency keys was exceeded.
    RateLimited,
    /// The server is overloaded and rejected the request before doing any work.
    Overloaded,
    /// The request is malformed. The response's `detail` names the invalid field and its valid values.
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
    /// A precondition is not met: the `If-Match` or `If-None-Match` header, or the request's `expected_sold`
    /// or `expected_amount` field.
    PreconditionFailed,
    /// The reservation request requires a solved anti-bot challenge.
    ChallengeRequired,
    /// The product is sold through a waiting room or a draw, and the buyer has not been admitted.
    NotAdmitted,
    /// The request needs its access code, which cannot be used.
    AccessCodeRefused,
    /// The product's `opens_at` time is in the future.
    SaleNotStarted,
    /// The product was paused by an operator, or frozen because its stock counts are inconsistent.
    SalePaused,
    /// The product's `closes_at` time has passed, or the product is archived.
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
    /// Some events after the request's pagination cursor are no longer retained.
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

impl ErrorCode {
    pub const ALL: [ErrorCode; 31] = [
        ErrorCode::RateLimited,
        ErrorCode::Overloaded,
        ErrorCode::InvalidRequest,
        ErrorCode::IdempotencyKeyMissing,
        ErrorCode::Unauthenticated,
        ErrorCode::Forbidden,
        ErrorCode::NotFound,
        ErrorCode::IdempotencyKeyReused,
        ErrorCode::PreconditionFailed,
        ErrorCode::ChallengeRequired,
        ErrorCode::NotAdmitted,
        ErrorCode::AccessCodeRefused,
        ErrorCode::SaleNotStarted,
        ErrorCode::SalePaused,
        ErrorCode::SaleEnded,
        ErrorCode::LimitReached,
        ErrorCode::SoldOut,
        ErrorCode::Conflict,
        ErrorCode::StockCommitted,
        ErrorCode::QueueFull,
        ErrorCode::BuyersWaiting,
        ErrorCode::ReservationExpired,
        ErrorCode::EventsMissed,
        ErrorCode::Unavailable,
        ErrorCode::OutcomeUnknown,
        ErrorCode::InternalError,
        ErrorCode::PaymentDeclined,
        ErrorCode::PaymentTimedOut,
        ErrorCode::PaymentCancelled,
        ErrorCode::CaptureFailed,
        ErrorCode::PaymentRequestFailed,
    ];

    /// Returns whether a request can fail with this code. This is false for the payment errors: payments
    /// complete asynchronously, so those codes appear only in a reservation's `payment.error` field.
    pub fn is_request_error(self) -> bool {
        self.status() != StatusCode::PAYMENT_REQUIRED
    }

    /// Returns the code as it appears in the API.
    pub fn as_str(self) -> &'static str {
        // Derived from the path of the documentation page, so that the code and the path cannot diverge.
        &self.docs_page_path()["/problems/".len()..]
    }

    /// Returns the path of the code's documentation page.
    pub fn docs_page_path(self) -> &'static str {
        match self {
            ErrorCode::RateLimited => "/problems/rate_limited",
            ErrorCode::Overloaded => "/problems/overloaded",
            ErrorCode::InvalidRequest => "/problems/invalid_request",
            ErrorCode::IdempotencyKeyMissing => "/problems/idempotency_key_missing",
            ErrorCode::Unauthenticated => "/problems/unauthenticated",
            ErrorCode::Forbidden => "/problems/forbidden",
            ErrorCode::NotFound => "/problems/not_found",
            ErrorCode::IdempotencyKeyReused => "/problems/idempotency_key_reused",
            ErrorCode::PreconditionFailed => "/problems/precondition_failed",
            ErrorCode::ChallengeRequired => "/problems/challenge_required",
            ErrorCode::NotAdmitted => "/problems/not_admitted",
            ErrorCode::AccessCodeRefused => "/problems/access_code_refused",
            ErrorCode::SaleNotStarted => "/problems/sale_not_started",
            ErrorCode::SalePaused => "/problems/sale_paused",
            ErrorCode::SaleEnded => "/problems/sale_ended",
            ErrorCode::LimitReached => "/problems/limit_reached",
            ErrorCode::SoldOut => "/problems/sold_out",
            ErrorCode::Conflict => "/problems/conflict",
            ErrorCode::StockCommitted => "/problems/stock_committed",
            ErrorCode::QueueFull => "/problems/queue_full",
            ErrorCode::BuyersWaiting => "/problems/buyers_waiting",
            ErrorCode::ReservationExpired => "/problems/reservation_expired",
            ErrorCode::EventsMissed => "/problems/events_missed",
            ErrorCode::Unavailable => "/problems/unavailable",
            ErrorCode::OutcomeUnknown => "/problems/outcome_unknown",
            ErrorCode::InternalError => "/problems/internal_error",
            ErrorCode::PaymentDeclined => "/problems/payment_declined",
            ErrorCode::PaymentTimedOut => "/problems/payment_timed_out",
            ErrorCode::PaymentCancelled => "/problems/payment_cancelled",
            ErrorCode::CaptureFailed => "/problems/capture_failed",
            ErrorCode::PaymentRequestFailed => "/problems/payment_request_failed",
        }
    }

    /// Returns the HTTP statuses that the code can have besides its default.
    pub fn non_default_statuses(self) -> &'static [StatusCode] {
        match self {
            ErrorCode::InvalidRequest => &[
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
            ErrorCode::RateLimited => StatusCode::TOO_MANY_REQUESTS,
            ErrorCode::InvalidRequest | ErrorCode::IdempotencyKeyMissing => StatusCode::BAD_REQUEST,
            ErrorCode::Unauthenticated => StatusCode::UNAUTHORIZED,
            ErrorCode::Forbidden
            | ErrorCode::ChallengeRequired
            | ErrorCode::NotAdmitted
            | ErrorCode::AccessCodeRefused
            | ErrorCode::SaleNotStarted
            | ErrorCode::SalePaused
            | ErrorCode::LimitReached => StatusCode::FORBIDDEN,
            ErrorCode::NotFound => StatusCode::NOT_FOUND,
            ErrorCode::IdempotencyKeyReused => StatusCode::UNPROCESSABLE_ENTITY,
            ErrorCode::PreconditionFailed => StatusCode::PRECONDITION_FAILED,
            ErrorCode::SaleEnded | ErrorCode::ReservationExpired | ErrorCode::EventsMissed => {
                StatusCode::GONE
            }
            ErrorCode::SoldOut
            | ErrorCode::Conflict
            | ErrorCode::StockCommitted
            | ErrorCode::QueueFull
            | ErrorCode::BuyersWaiting => StatusCode::CONFLICT,
            ErrorCode::Overloaded | ErrorCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            ErrorCode::OutcomeUnknown => StatusCode::GATEWAY_TIMEOUT,
            ErrorCode::InternalError => StatusCode::INTERNAL_SERVER_ERROR,
            ErrorCode::PaymentDeclined
            | ErrorCode::PaymentTimedOut
            | ErrorCode::PaymentCancelled
            | ErrorCode::CaptureFailed
            | ErrorCode::PaymentRequestFailed => StatusCode::PAYMENT_REQUIRED,
        }
    }

    pub(crate) fn schema() -> Object {
        schemas::string().enum_values(Some(ErrorCode::ALL.iter().map(|code| code.as_str()))).build()
    }
}

impl std::str::FromStr for ErrorCode {
    type Err = UnknownErrorCode;

    fn from_str(text: &str) -> Result<ErrorCode, UnknownErrorCode> {
        ErrorCode::ALL.into_iter().find(|code| code.as_str() == text).ok_or(UnknownErrorCode)
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown error code")]
pub struct UnknownErrorCode;
