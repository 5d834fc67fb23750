//! The Stripe simulator's payment intents.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Key-value pairs that a client attaches to an object.
pub(crate) type Metadata = BTreeMap<String, String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IntentStatus {
    /// No payment method is attached, or the last confirmation failed.
    RequiresPaymentMethod,
    /// Has a payment method and awaits confirmation.
    RequiresConfirmation,
    /// The cardholder must authenticate.
    RequiresAction,
    /// Authorized and awaiting capture.
    RequiresCapture,
    /// Captured.
    Succeeded,
    /// Canceled without capturing funds.
    Canceled,
}

impl IntentStatus {
    /// Returns the status as the API spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            IntentStatus::RequiresPaymentMethod => "requires_payment_method",
            IntentStatus::RequiresConfirmation => "requires_confirmation",
            IntentStatus::RequiresAction => "requires_action",
            IntentStatus::RequiresCapture => "requires_capture",
            IntentStatus::Succeeded => "succeeded",
            IntentStatus::Canceled => "canceled",
        }
    }
}

/// When an authorized payment is captured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CaptureMethod {
    Automatic,
    AutomaticAsync,
    Manual,
}

/// How an intent specified the payment methods that it accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum AcceptedMethods {
    /// Cards, listed in `payment_method_types`.
    Named,
    /// Cards, selected by `allowed_payment_method_types` from the Stripe account's payment methods.
    Allowed,
    /// All of the Stripe account's methods, including those that redirect. Confirmation needs a `return_url`.
    Automatic,
    /// The Stripe account's methods, except those that redirect.
    AutomaticWithoutRedirects,
}

/// A pending 3-D Secure authentication.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NextAction {
    /// A random token in the authentication page's URL, so that the URL cannot be guessed from the intent id.
    pub(crate) token: String,
    /// The redirect target after authentication. If it is `None`, the client SDK displays the page instead.
    pub(crate) return_url: Option<String>,
}

/// The reason that the last confirmation failed (`last_payment_error`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastPaymentError {
    /// `true` for a `card_error`, and `false` for an `invalid_request_error`.
    pub(crate) card: bool,
    pub(crate) code: String,
    pub(crate) decline_code: Option<String>,
    pub(crate) message: String,
    pub(crate) charge: Option<String>,
    pub(crate) payment_method: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Intent {
    pub(crate) id: String,
    /// The intent's number among all objects that the simulator has created.
    pub(crate) serial: u64,
    /// The intent's position in creation order among the intents of all accounts, starting at 1. A fault
    /// injection rule can select an intent by this number.
    pub(crate) order: u64,
    /// Random part of the client secret.
    pub(crate) secret: String,
    pub(crate) created: i64,
    pub(crate) amount: i64,
    pub(crate) currency: String,
    pub(crate) status: IntentStatus,
    pub(crate) capture_method: CaptureMethod,
    pub(crate) accepts: AcceptedMethods,
    pub(crate) payment_method: Option<String>,
    pub(crate) customer: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) receipt_email: Option<String>,
    pub(crate) statement_descriptor: Option<String>,
    pub(crate) statement_descriptor_suffix: Option<String>,
    pub(crate) transfer_group: Option<String>,
    pub(crate) metadata: Metadata,
    pub(crate) request_three_d_secure: String,
    pub(crate) amount_received: i64,
    pub(crate) latest_charge: Option<String>,
    pub(crate) action: Option<NextAction>,
    pub(crate) failure: Option<LastPaymentError>,
    pub(crate) canceled_at: Option<i64>,
    pub(crate) cancellation_reason: Option<String>,
    /// The authorization's lifetime, if an injected fault overrides the default of seven days.
    pub(crate) hold_seconds: Option<i64>,
}

impl Intent {
    /// Returns the full amount while the intent awaits capture, and 0 otherwise.
    pub(crate) fn capturable_amount(&self) -> i64 {
        if self.status == IntentStatus::RequiresCapture { self.amount } else { 0 }
    }

    /// Returns the secret with which the buyer's browser accesses the intent.
    pub(crate) fn client_secret(&self) -> String {
        format!("{}_secret_{}", self.id, self.secret)
    }
}
