//! The simulated Stripe refund object.

use serde::{Deserialize, Serialize};

use super::intent::Metadata;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefundStatus {
    Pending,
    /// The cardholder has received the funds.
    Succeeded,
    /// The cardholder's bank sent the funds back to the merchant, so the amount counts as not refunded.
    Failed,
}

impl RefundStatus {
    /// Returns the status as Stripe's API spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            RefundStatus::Pending => "pending",
            RefundStatus::Succeeded => "succeeded",
            RefundStatus::Failed => "failed",
        }
    }
}

/// A future change of a refund's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ScheduledTransition {
    /// Due time in milliseconds on the simulator's clock.
    pub(crate) at: i64,
    pub(crate) status: RefundStatus,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Refund {
    pub(crate) id: String,
    /// The number from which `id` is derived. Each new object in the simulator gets the next number.
    pub(crate) serial: u64,
    /// The id of the refunded charge.
    pub(crate) charge: String,
    /// The id of the charge's payment intent.
    pub(crate) intent: String,
    /// The creation time, in Unix seconds.
    pub(crate) created: i64,
    pub(crate) amount: i64,
    pub(crate) currency: String,
    pub(crate) status: RefundStatus,
    pub(crate) reason: Option<String>,
    pub(crate) failure_reason: Option<String>,
    pub(crate) metadata: Metadata,
    #[serde(rename = "fate")]
    pub(crate) transition: Option<ScheduledTransition>,
}
