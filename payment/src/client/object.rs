//! The API objects of the payment provider, limited to the fields in use. Unknown fields are ignored and
//! unknown statuses are preserved.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::redacted::Redacted;

/// Body of a successful response.
#[derive(Clone, Debug, PartialEq)]
pub enum ProviderObject {
    Intent(Box<Intent>),
    Refund(Refund),
    Intents(Page<Intent>),
    Refunds(Page<Refund>),
    Disputes(Page<Dispute>),
    Events(Page<Event>),
    EarlyFraudWarnings(Page<EarlyFraudWarning>),
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(from = "String")]
pub enum IntentStatus {
    /// No card was supplied, or the card was declined.
    RequiresPaymentMethod,
    RequiresConfirmation,
    /// The buyer must complete an action, such as 3D Secure.
    RequiresAction,
    /// The provider or a bank is processing the payment.
    Processing,
    /// The funds are authorized and can be captured.
    RequiresCapture,
    /// The funds were captured.
    Succeeded,
    Canceled,
    /// A status that this release does not know.
    Unknown(String),
}

impl From<String> for IntentStatus {
    fn from(status: String) -> IntentStatus {
        match status.as_str() {
            "requires_payment_method" => IntentStatus::RequiresPaymentMethod,
            "requires_confirmation" => IntentStatus::RequiresConfirmation,
            "requires_action" => IntentStatus::RequiresAction,
            "processing" => IntentStatus::Processing,
            "requires_capture" => IntentStatus::RequiresCapture,
            "succeeded" => IntentStatus::Succeeded,
            "canceled" => IntentStatus::Canceled,
            _ => IntentStatus::Unknown(status),
        }
    }
}

impl IntentStatus {
    /// Returns the status as the provider spells it.
    pub fn as_str(&self) -> &str {
        match self {
            IntentStatus::RequiresPaymentMethod => "requires_payment_method",
            IntentStatus::RequiresConfirmation => "requires_confirmation",
            IntentStatus::RequiresAction => "requires_action",
            IntentStatus::Processing => "processing",
            IntentStatus::RequiresCapture => "requires_capture",
            IntentStatus::Succeeded => "succeeded",
            IntentStatus::Canceled => "canceled",
            IntentStatus::Unknown(status) => status,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Intent {
    pub id: String,
    pub status: IntentStatus,
    /// Requested amount, in minor units.
    #[serde(default)]
    pub amount: Option<u64>,
    /// Captured amount, in minor units.
    #[serde(default)]
    pub amount_received: Option<u64>,
    #[serde(default)]
    pub currency: Option<String>,
    /// Action that the buyer must complete.
    #[serde(default)]
    pub next_action: Option<Redacted<Value>>,
    /// Secret that the buyer's browser uses, with the publishable key, to access the intent.
    #[serde(default)]
    pub client_secret: Option<Redacted<String>>,
    /// Error from the last card that failed.
    #[serde(default)]
    pub last_payment_error: Option<LastPaymentError>,
    #[serde(default)]
    pub cancellation_reason: Option<String>,
    /// Most recent charge. It is a full object only if the request expanded it.
    #[serde(default)]
    pub latest_charge: Option<Expandable<Charge>>,
    /// Metadata that flashsale attached.
    #[serde(default)]
    pub metadata: Option<BTreeMap<String, String>>,
    /// The quantities and names of the products.
    #[serde(default)]
    pub description: Option<String>,
    /// `false` for a payment in a sandbox, which moves no money.
    #[serde(default)]
    pub livemode: Option<bool>,
    /// Radar's review of the payment. An id does not say whether the review is still open.
    #[serde(default)]
    pub review: Option<Expandable<Review>>,
}

impl Intent {
    /// Returns the capture deadline in Unix seconds.
    pub fn capture_before(&self) -> Option<u64> {
        self.expanded_charge()?.payment_method_details.as_ref()?.card.as_ref()?.capture_before
    }

    /// Returns the provider's id for the card's number. It is the same for every payment with that number.
    pub fn card_fingerprint(&self) -> Option<&str> {
        let card = self.expanded_charge()?.payment_method_details.as_ref()?.card.as_ref()?;
        card.fingerprint.as_deref().filter(|fingerprint| !fingerprint.is_empty())
    }

    /// Returns the most recent charge, if it was expanded.
    pub fn expanded_charge(&self) -> Option<&Charge> {
        match self.latest_charge.as_ref()? {
            Expandable::Object(charge) => Some(charge),
            Expandable::Other(_) => None,
        }
    }

    /// Returns the issuer's decline code for the last failed card, or else the provider's error code.
    pub fn decline_code(&self) -> Option<&str> {
        let error = self.last_payment_error.as_ref()?;
        error.decline_code.as_deref().or(error.code.as_deref())
    }

    pub fn metadata(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.get(name).map(String::as_str)
    }
}

/// A field that holds an object if the request expanded it, and an id otherwise.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(untagged)]
pub enum Expandable<T> {
    Object(T),
    /// The id, or an unrecognized value.
    Other(Value),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct LastPaymentError {
    /// The provider's error code.
    #[serde(default)]
    pub code: Option<String>,
    /// The card issuer's decline code.
    #[serde(default)]
    pub decline_code: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Charge {
    pub id: String,
    /// Refunded amount, in minor units.
    #[serde(default)]
    pub amount_refunded: Option<u64>,
    #[serde(default)]
    pub disputed: Option<bool>,
    #[serde(default)]
    payment_method_details: Option<PaymentMethodDetails>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
struct PaymentMethodDetails {
    #[serde(default)]
    card: Option<CardDetails>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
struct CardDetails {
    #[serde(default)]
    capture_before: Option<u64>,
    #[serde(default)]
    fingerprint: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(from = "Option<String>")]
pub enum RefundState {
    /// The refund is in progress or requires an action.
    Pending,
    Succeeded,
    /// The refund failed. This can happen long after it was reported as succeeded.
    Failed,
    Canceled,
    /// A status that this release does not know.
    Unknown(String),
}

impl From<Option<String>> for RefundState {
    fn from(status: Option<String>) -> RefundState {
        match status.as_deref() {
            Some("pending" | "requires_action") | None => RefundState::Pending,
            Some("succeeded") => RefundState::Succeeded,
            Some("failed") => RefundState::Failed,
            Some("canceled") => RefundState::Canceled,
            Some(unknown) => RefundState::Unknown(unknown.to_owned()),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Refund {
    pub id: String,
    pub status: RefundState,
    /// Amount, in minor units.
    #[serde(default)]
    pub amount: Option<u64>,
    #[serde(default)]
    pub failure_reason: Option<String>,
    /// Metadata that flashsale attached.
    #[serde(default)]
    pub metadata: Option<BTreeMap<String, String>>,
}

impl Refund {
    /// Returns whether the refund has succeeded or may still succeed.
    pub fn has_not_failed(&self) -> bool {
        !matches!(self.status, RefundState::Failed | RefundState::Canceled)
    }

    pub fn metadata(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.get(name).map(String::as_str)
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Dispute {
    pub id: String,
    pub status: String,
    #[serde(default)]
    pub reason: Option<String>,
    /// Disputed amount, in minor units.
    pub amount: u64,
    /// Creation time, in Unix seconds.
    pub created: u64,
    #[serde(default)]
    pub evidence_details: Option<EvidenceDetails>,
    #[serde(default)]
    payment_method_details: Option<DisputedMethod>,
}

impl Dispute {
    /// A resolution prevents a chargeback by refunding the buyer, so for the shop it is a loss.
    pub fn status_for_shop(&self) -> &str {
        let card = self.payment_method_details.as_ref().and_then(|method| method.card.as_ref());
        let is_resolution = card.is_some_and(|card| card.case_type.as_deref() == Some("resolution"));
        if self.status == "prevented" && is_resolution { "lost" } else { &self.status }
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
struct DisputedMethod {
    card: Option<DisputedCard>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
struct DisputedCard {
    case_type: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct EvidenceDetails {
    /// Deadline for evidence in Unix seconds, or 0 if the bank allows no response.
    #[serde(default)]
    pub due_by: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Review {
    pub id: String,
    pub open: bool,
    /// Such as `approved`, `refunded` or `disputed`.
    #[serde(default)]
    pub closed_reason: Option<String>,
}

/// A card issuer's report that a payment may be fraudulent.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct EarlyFraudWarning {
    pub id: String,
    /// Whether the payment is neither disputed nor fully refunded.
    pub actionable: bool,
    #[serde(default)]
    pub fraud_type: Option<String>,
}

/// An event that arrived by webhook or was read from the provider's event list.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Event {
    pub id: String,
    #[serde(rename = "type")]
    pub kind: String,
    /// Creation time, in Unix seconds.
    #[serde(default)]
    pub created: Value,
    /// The changed object. It is hidden from logs, because it may contain a client secret.
    #[serde(default)]
    pub data: Option<Redacted<Value>>,
}

/// A page of a list, newest first.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Page<T> {
    pub data: Vec<T>,
    #[serde(default)]
    pub has_more: bool,
}
