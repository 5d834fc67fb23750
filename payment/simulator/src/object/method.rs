//! Tokenized payment methods. Each belongs to one account.

use serde::{Deserialize, Serialize};

/// A tokenized test card.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PaymentMethod {
    pub(crate) id: String,
    pub(crate) serial: u64,
    pub(crate) created: i64,
    /// Name of the underlying test card (`pm_card_…`).
    pub(crate) card: String,
    pub(crate) exp_month: i64,
    pub(crate) exp_year: i64,
}
