//! Disputes: chargebacks and inquiries that a cardholder's bank opens against a captured charge.

use serde::{Deserialize, Serialize};

use super::intent::Metadata;

/// The status of a dispute. A status that starts with `Warning` marks an inquiry: the bank asks about the
/// charge but withdraws no funds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DisputeStatus {
    WarningNeedsResponse,
    WarningUnderReview,
    WarningClosed,
    NeedsResponse,
    UnderReview,
    Won,
    Lost,
}

impl DisputeStatus {
    pub(crate) fn is_inquiry(self) -> bool {
        matches!(self, Self::WarningNeedsResponse | Self::WarningUnderReview | Self::WarningClosed)
    }

    pub(crate) fn is_closed(self) -> bool {
        matches!(self, Self::WarningClosed | Self::Won | Self::Lost)
    }

    /// Returns whether the bank has withdrawn the disputed funds. The charge cannot be refunded in that case.
    pub(crate) fn is_charged_back(self) -> bool {
        matches!(self, Self::NeedsResponse | Self::UnderReview | Self::Lost)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Dispute {
    pub(crate) id: String,
    /// The serial number that `id` embeds. It grows with every object that the simulator creates.
    pub(crate) serial: u64,
    pub(crate) charge: String,
    pub(crate) intent: String,
    pub(crate) created: i64,
    pub(crate) amount: i64,
    pub(crate) currency: String,
    pub(crate) status: DisputeStatus,
    pub(crate) reason: String,
    /// Deadline for evidence, in seconds since the Unix epoch.
    pub(crate) due_by: i64,
    /// The fields of [`EVIDENCE_FIELDS`] that are set.
    pub(crate) evidence: Metadata,
    pub(crate) submission_count: u32,
    pub(crate) metadata: Metadata,
}

/// The text fields of a dispute's evidence. Stripe's other fields refer to uploaded files.
pub(crate) const EVIDENCE_FIELDS: &[&str] = &[
    "access_activity_log",
    "billing_address",
    "cancellation_policy_disclosure",
    "cancellation_rebuttal",
    "customer_email_address",
    "customer_name",
    "customer_purchase_ip",
    "duplicate_charge_explanation",
    "duplicate_charge_id",
    "product_description",
    "refund_policy_disclosure",
    "refund_refusal_explanation",
    "service_date",
    "shipping_address",
    "shipping_carrier",
    "shipping_date",
    "shipping_tracking_number",
    "uncategorized_text",
];
