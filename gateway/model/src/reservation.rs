//! What clients read of a reservation. The gateway writes the whole object from borrowed fields, for speed.

use engine::view::{PaymentStatus, ReservationStatus};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::{Word, schemas};

#[derive(Debug, Deserialize)]
pub struct ReservationSummary {
    pub id: String,
    pub status: Word<ReservationStatus>,
    pub order_id: Option<String>,
    pub payment: Option<PaymentJson>,
}

/// The most recent attempt to pay for a reservation.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Payment)]
pub struct PaymentJson {
    #[schema(schema_with = schemas::enum_of::<PaymentStatus>)]
    pub status: Word<PaymentStatus>,
    /// The number of this payment attempt, starting at 1.
    #[serde(rename = "try")]
    pub attempt: u8,
    #[schema(schema_with = schemas::time)]
    pub pay_by: String,
    #[schema(schema_with = schemas::next_action_or_null)]
    pub next_action: Option<Value>,
    pub error: Option<PaymentErrorJson>,
    /// The total of this attempt. It differs from the reservation's `amount` if the reservation changed
    /// later.
    #[serde(default)]
    #[schema(required)]
    pub amount: u64,
}

/// The reason that a payment failed.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = PaymentProblem)]
pub struct PaymentErrorJson {
    pub code: String,
    pub decline_code: Option<String>,
}
