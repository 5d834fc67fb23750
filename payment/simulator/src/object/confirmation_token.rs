//! Confirmation tokens. A token passes payment details from Stripe.js in the browser to the merchant's
//! server.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ConfirmationToken {
    pub(crate) id: String,
    /// Position in the creation order of all simulator objects.
    pub(crate) serial: u64,
    pub(crate) created: i64,
    pub(crate) expires_at: i64,
    pub(crate) payment_method: String,
    pub(crate) return_url: Option<String>,
    pub(crate) setup_future_usage: Option<String>,
    /// The intent that was confirmed with this token. A token can be used once.
    pub(crate) intent: Option<String>,
}
