//! The payment provider's webhook events. The parser ignores missing or invalid optional fields.

use engine::marks::{PaymentMarks, ReviewHash};
use engine::types::text::{AccountName, IntentId, ProviderEventId, ProviderRefundId};
use engine::{RefundId, ReservationId};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::client::Event;

/// An event that is known to come from the provider. It keeps only the ids of the affected objects, whose
/// current state is then fetched from the provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedEvent {
    /// Event id, for deduplication. The provider resends an event until it gets a success response.
    pub id: ProviderEventId,
    /// The provider account whose webhook secret signed the event. `None` if the secret is not specific to
    /// one account.
    pub account: Option<AccountName>,
    pub intent: Option<IntentId>,
    /// The provider's id of the refund that the event refers to.
    pub refund: Option<ProviderRefundId>,
    /// This server's id of a refund that an operator requested, from the Stripe object's metadata.
    pub operator_refund: Option<RefundId>,
    /// Reservation id, from the Stripe object's metadata.
    pub reservation: Option<ReservationId>,
    pub kind: ProviderEventKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProviderEventKind {
    /// An intent or its charge changed.
    Intent,
    /// A refund changed, or a charge was refunded.
    Refund,
    /// A buyer disputed a charge with their bank.
    Dispute,
    ReviewOpened(ReviewHash),
    ReviewClosed(ReviewHash),
    /// The card's issuer reported that a charge may be fraudulent.
    FraudWarning,
    /// Any event that payment processing ignores.
    Other,
}

impl ProviderEventKind {
    /// Returns what an event of this kind says about its payment.
    pub fn marks(self) -> PaymentMarks {
        let none = PaymentMarks::default();
        match self {
            ProviderEventKind::ReviewOpened(review) => PaymentMarks { open_review: Some(review), ..none },
            ProviderEventKind::ReviewClosed(review) => PaymentMarks { closed_review: Some(review), ..none },
            ProviderEventKind::FraudWarning => PaymentMarks { has_fraud_warning: true, ..none },
            _ => none,
        }
    }
}

pub(crate) fn review_hash(id: &str) -> ReviewHash {
    *Sha256::digest(id).first_chunk().expect("a digest has 32 bytes")
}

/// Parses a webhook's body. Returns `None` if it has no valid id or type.
pub(super) fn parse_event(body: &[u8]) -> Option<VerifiedEvent> {
    to_verified_event(&serde_json::from_slice(body).ok()?)
}

impl VerifiedEvent {
    /// Converts an event that `GET /v1/events` returned for `account`. Returns `None` if it has no valid id.
    pub fn from_listed_event(account: &AccountName, event: &Event) -> Option<VerifiedEvent> {
        Some(VerifiedEvent { account: Some(account.clone()), ..to_verified_event(event)? })
    }
}

fn to_verified_event(event: &Event) -> Option<VerifiedEvent> {
    let object = event.data.as_ref().and_then(|data| data.expose().get("object")).unwrap_or(&Value::Null);
    let string_field = |name: &str| object.get(name).and_then(Value::as_str);
    let object_type = string_field("object").unwrap_or_default();
    let intent =
        if object_type == "payment_intent" { string_field("id") } else { string_field("payment_intent") };
    let refund = string_field("id").filter(|_| object_type == "refund");
    let metadata = |name: &str| object.get("metadata").and_then(|metadata| metadata.get(name)?.as_str());
    Some(VerifiedEvent {
        id: ProviderEventId::new(&event.id).ok()?,
        account: None,
        intent: intent.and_then(|id| id.parse().ok()),
        refund: refund.and_then(|id| id.parse().ok()),
        operator_refund: metadata("refund").and_then(|id| id.parse().ok()),
        reservation: metadata("reservation").and_then(|id| id.parse().ok()),
        kind: event_kind(&event.kind, string_field("id").unwrap_or_default()),
    })
}

fn event_kind(event_type: &str, object_id: &str) -> ProviderEventKind {
    match event_type {
        "review.opened" => ProviderEventKind::ReviewOpened(review_hash(object_id)),
        "review.closed" => ProviderEventKind::ReviewClosed(review_hash(object_id)),
        _ if event_type.starts_with("radar.early_fraud_warning.") => ProviderEventKind::FraudWarning,
        _ if event_type.starts_with("charge.dispute.") => ProviderEventKind::Dispute,
        _ if event_type.starts_with("refund.") || event_type.starts_with("charge.refund") => {
            ProviderEventKind::Refund
        }
        _ if event_type.starts_with("payment_intent.") || event_type.starts_with("charge.") => {
            ProviderEventKind::Intent
        }
        _ => ProviderEventKind::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RESERVATION: &str = "0193a0c0-7001-7a3b-8000-3f0c5a1d2e4f";

    fn parse(event_type: &str, object: &str) -> VerifiedEvent {
        let body = format!(
            r#"{{"id": "evt_1", "type": "{event_type}", "data": {{"object": {object}}}, "new": []}}"#
        );
        parse_event(body.as_bytes()).expect("a valid event")
    }

    #[test]
    fn extracts_kind_and_object_ids() {
        let metadata = format!(r#""metadata": {{"reservation": "{RESERVATION}"}}"#);
        for (event_type, object, expected) in [
            (
                "payment_intent.succeeded",
                format!(r#"{{"object": "payment_intent", "id": "pi_1", {metadata}}}"#),
                (ProviderEventKind::Intent, true, false, true),
            ),
            (
                "payment_intent.invented",
                r#"{"object": "payment_intent", "id": "pi_1"}"#.to_owned(),
                (ProviderEventKind::Intent, true, false, false),
            ),
            (
                "charge.captured",
                format!(r#"{{"object": "charge", "id": "ch_1", "payment_intent": "pi_1", {metadata}}}"#),
                (ProviderEventKind::Intent, true, false, true),
            ),
            (
                "refund.failed",
                format!(r#"{{"object": "refund", "id": "re_1", "payment_intent": "pi_1", {metadata}}}"#),
                (ProviderEventKind::Refund, true, true, true),
            ),
            (
                "charge.refunded",
                r#"{"object": "charge", "payment_intent": null}"#.to_owned(),
                (ProviderEventKind::Refund, false, false, false),
            ),
            (
                "charge.dispute.created",
                r#"{"object": "dispute", "payment_intent": "pi_1"}"#.to_owned(),
                (ProviderEventKind::Dispute, true, false, false),
            ),
            (
                "review.closed",
                r#"{"object": "review", "id": "prv_1", "charge": null, "payment_intent": "pi_1"}"#.to_owned(),
                (ProviderEventKind::ReviewClosed(review_hash("prv_1")), true, false, false),
            ),
            ("payout.paid", "null".to_owned(), (ProviderEventKind::Other, false, false, false)),
            (
                "refund.updated",
                r#"{"object": "refund", "id": 7, "metadata": {"reservation": "no id"}}"#.to_owned(),
                (ProviderEventKind::Refund, false, false, false),
            ),
        ] {
            let event = parse(event_type, &object);
            let actual =
                (event.kind, event.intent.is_some(), event.refund.is_some(), event.reservation.is_some());
            assert_eq!(actual, expected, "{event_type} {object}");
        }
    }

    #[test]
    fn event_without_id_or_type_is_rejected() {
        for body in [
            "",
            "{",
            "[]",
            r#"{"id": "evt_1"}"#,
            r#"{"type": "a"}"#,
            r#"{"id": "", "type": "a"}"#,
            r#"{"id": 1, "type": "a"}"#,
        ] {
            assert_eq!(parse_event(body.as_bytes()), None, "{body}");
        }
    }
}
