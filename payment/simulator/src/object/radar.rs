//! Signs of fraud that precede a dispute: Radar's reviews, and the card issuers' early fraud warnings.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Review {
    pub(crate) id: String,
    pub(crate) charge: String,
    pub(crate) intent: String,
    pub(crate) created: i64,
    pub(crate) opened_reason: String,
    /// `None` while the review is open.
    pub(crate) closed_reason: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct EarlyFraudWarning {
    pub(crate) id: String,
    pub(crate) charge: String,
    pub(crate) intent: String,
    pub(crate) created: i64,
    pub(crate) fraud_type: String,
    /// Whether the charge is neither disputed nor fully refunded.
    pub(crate) actionable: bool,
}
