//! A reservation's payment in JSON.

use engine::view::{PaymentError, PaymentStatus, PaymentView, ReservationStatus, ReservationView};
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

use super::{ApiEnum, Audience, Timestamp};
use crate::openapi::schemas;
use crate::problem::Code;

/// The most recent attempt to pay for a reservation.
#[derive(Serialize, ToSchema)]
#[schema(as = Payment)]
pub(super) struct PaymentJson<'a> {
    #[schema(schema_with = schemas::enum_of::<PaymentStatus>)]
    status: &'static str,
    /// The number of this payment attempt, starting at 1.
    #[serde(rename = "try")]
    attempt: u8,
    #[schema(schema_with = schemas::time)]
    pay_by: Timestamp,
    /// The action that the buyer must take to continue, in the payment provider's format. Callers that are
    /// not acting for the buyer see only its `type`.
    #[schema(value_type = Option<Object>)]
    next_action: Option<Value>,
    error: Option<ErrorJson<'a>>,
}

/// The reason that a payment failed.
#[derive(Serialize, ToSchema)]
#[schema(as = PaymentProblem)]
struct ErrorJson<'a> {
    code: &'static str,
    decline_code: Option<&'a str>,
}

impl<'a> PaymentJson<'a> {
    /// Returns the reservation's most recent payment attempt, if any.
    pub(super) fn from_reservation(
        reservation: &'a ReservationView,
        audience: Audience,
    ) -> Option<PaymentJson<'a>> {
        match &reservation.payment {
            Some(payment) => Some(provider_payment(payment, audience)),
            None => (reservation.status == ReservationStatus::Paying).then(|| external_payment(reservation)),
        }
    }
}

fn provider_payment(payment: &PaymentView, audience: Audience) -> PaymentJson<'_> {
    PaymentJson {
        status: payment.status.api_name(),
        attempt: payment.attempt,
        pay_by: Timestamp(payment.pay_by),
        next_action: payment.next_action.as_deref().and_then(|action| next_action(action, audience)),
        error: payment.error.as_ref().map(error),
    }
}

/// Returns the provider's `next_action` JSON. It is enough to continue the payment, so only the buyer gets
/// all of it; observers get its `type`.
fn next_action(action: &str, audience: Audience) -> Option<Value> {
    let action: Value = serde_json::from_str(action).ok()?;
    Some(match audience {
        Audience::Buyer => action,
        Audience::Observer => json!({ "type": action.get("type") }),
    })
}

fn error(error: &PaymentError) -> ErrorJson<'_> {
    let (code, decline_code) = match error {
        PaymentError::Declined(decline) => (Code::PaymentDeclined, Some(&**decline)),
        PaymentError::TimedOut => (Code::PaymentTimedOut, None),
        PaymentError::Cancelled => (Code::PaymentCancelled, None),
        PaymentError::CaptureFailed(decline) => (Code::CaptureFailed, Some(&**decline)),
    };
    ErrorJson { code: code.as_str(), decline_code }
}

/// Returns a placeholder for an external payment, whose details only the shop knows.
fn external_payment(reservation: &ReservationView) -> PaymentJson<'_> {
    PaymentJson {
        status: "processing",
        attempt: 1,
        pay_by: Timestamp(reservation.pay_by.unwrap_or(reservation.expires_at)),
        next_action: None,
        error: None,
    }
}
