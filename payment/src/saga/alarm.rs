//! Alarms for payment problems that an operator should investigate.

use engine::ReservationId;

/// A problem with a payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    /// Reservation that the payment belongs to.
    pub reservation: ReservationId,
    /// Payment attempt number.
    pub attempt: u8,
    /// Cause of the alarm.
    pub cause: AlarmCause,
    /// Whether the task's previous alarm had the same cause.
    pub is_repeat: bool,
}

/// Cause of a payment alarm.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AlarmCause {
    /// An object has a status that this release does not know. It is polled until the status changes.
    #[error("the provider returned the unknown status {0:?}")]
    UnknownStatus(String),
    /// The account's key or name, or the route to the provider, is misconfigured.
    #[error("the provider cannot be called: {0}; check the account's key and the base URL")]
    Misconfigured(&'static str),
    /// The provider refused a request that normally succeeds.
    #[error("the provider refused a request with {0:?}; retrying")]
    Refused(String),
    /// The returned object does not match the payment.
    #[error("the provider's object {0:?} does not match this payment")]
    ObjectMismatch(String),
    /// The response has an invalid id, an oversized list or an unexpected object.
    #[error("invalid response from the provider: {0}")]
    InvalidResponse(&'static str),
    /// An order's funds could not be captured.
    #[error("capture failed: {0}")]
    CaptureFailed(String),
    /// A refund failed.
    #[error("refund failed: {0}")]
    RefundFailed(String),
}
