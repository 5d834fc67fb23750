//! The simulated Stripe `Charge` object. Each attempt to authorize a payment creates one charge.

use serde::{Deserialize, Serialize};

use super::intent::Metadata;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChargeStatus {
    /// Authorized, whether or not captured.
    Succeeded,
    /// Declined.
    Failed,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Charge {
    pub(crate) id: String,
    /// The sequence number from which `id` is derived.
    pub(crate) serial: u64,
    pub(crate) intent: String,
    pub(crate) created: i64,
    pub(crate) amount: i64,
    pub(crate) amount_captured: i64,
    /// Amount refunded, including pending refunds.
    pub(crate) amount_refunded: i64,
    pub(crate) currency: String,
    pub(crate) status: ChargeStatus,
    pub(crate) captured: bool,
    pub(crate) payment_method: String,
    pub(crate) customer: Option<String>,
    pub(crate) capture_before: Option<i64>,
    /// Whether the authorization expired before capture.
    pub(crate) expired: bool,
    pub(crate) failure_code: Option<String>,
    pub(crate) failure_message: Option<String>,
    pub(crate) decline_code: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) receipt_email: Option<String>,
    pub(crate) statement_descriptor: Option<String>,
    pub(crate) statement_descriptor_suffix: Option<String>,
    pub(crate) transfer_group: Option<String>,
    pub(crate) metadata: Metadata,
    pub(crate) refunds: Vec<String>,
    /// Ids of the charge's disputes. Defaults to empty, because older simulator versions saved charges
    /// without this field.
    #[serde(default)]
    pub(crate) disputes: Vec<String>,
    /// Id of the charge's review, open or closed.
    pub(crate) review: Option<String>,
    /// Id of the charge's early fraud warning.
    pub(crate) early_fraud_warning: Option<String>,
}

impl Charge {
    /// Returns the captured amount that has not been refunded.
    pub(crate) fn refundable_amount(&self) -> i64 {
        if self.captured { self.amount_captured - self.amount_refunded } else { 0 }
    }
}
