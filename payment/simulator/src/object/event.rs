//! Simulated Stripe events. Each holds a snapshot of the object that changed.

use serde::{Deserialize, Serialize};

use super::charge::Charge;
use super::dispute::Dispute;
use super::intent::Intent;
use super::radar::{EarlyFraudWarning, Review};
use super::refund::Refund;

/// All event types that the simulator emits.
pub(crate) const EVENT_TYPES: &[&str] = &[
    "charge.captured",
    "charge.dispute.closed",
    "charge.dispute.created",
    "charge.dispute.funds_reinstated",
    "charge.dispute.funds_withdrawn",
    "charge.dispute.updated",
    "charge.expired",
    "charge.failed",
    "charge.refund.updated",
    "charge.refunded",
    "charge.succeeded",
    "payment_intent.amount_capturable_updated",
    "payment_intent.canceled",
    "payment_intent.created",
    "payment_intent.payment_failed",
    "payment_intent.requires_action",
    "payment_intent.succeeded",
    "radar.early_fraud_warning.created",
    "radar.early_fraud_warning.updated",
    "refund.created",
    "refund.failed",
    "refund.updated",
    "review.closed",
    "review.opened",
];

/// Returns whether an event type equals `pattern`, in which a trailing `*` matches any suffix.
pub(crate) fn matches_event_type(pattern: &str, event_type: &str) -> bool {
    pattern.strip_suffix('*').map_or(event_type == pattern, |prefix| event_type.starts_with(prefix))
}

/// A snapshot of an object at the time of an event.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EventObject {
    Intent(Box<Intent>),
    Charge(Box<Charge>),
    Refund(Box<Refund>),
    Dispute(Box<Dispute>),
    Review(Box<Review>),
    EarlyFraudWarning(Box<EarlyFraudWarning>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) id: String,
    /// The unique serial number that is embedded in `id`.
    pub(crate) serial: u64,
    pub(crate) created: i64,
    #[serde(rename = "type")]
    pub(crate) event_type: String,
    /// The Stripe account's API version when the event was created. API responses render the event in this
    /// version. So do webhooks, unless the webhook endpoint has its own version.
    pub(crate) api_version: String,
    /// Id of the API request that caused the event.
    pub(crate) request: Option<String>,
    pub(crate) idempotency_key: Option<String>,
    pub(crate) object: EventObject,
}
