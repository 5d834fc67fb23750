//! Webhook signature verification.

use super::event::{VerifiedEvent, parse_event};
use super::signature::SignatureHeader;
use crate::config::WebhookSecret;

/// Maximum size of an event body, in bytes. The HTTP layer should stop reading at this limit.
pub const EVENT_BYTES_MAX: usize = 256 << 10;
/// Maximum difference between the signature's timestamp and the local clock. Late redeliveries still pass,
/// because the payment provider signs each one with a new timestamp.
const TIMESTAMP_TOLERANCE_SECS: u64 = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    #[error("no webhook secret is configured: set payment.webhook_secrets")]
    NoSecret,
    #[error("the event is longer than {EVENT_BYTES_MAX} bytes")]
    TooLong,
    #[error("the Stripe-Signature header must have the form t=TIME,v1=SIGNATURE")]
    BadHeader,
    #[error("the event is not signed with any of the webhook secrets")]
    SignatureMismatch,
    /// The timestamp is this many seconds from the local clock, which exceeds the tolerance.
    #[error(
        "the event's timestamp is {0} s from the current time: the event was replayed or a clock is wrong"
    )]
    TimestampOutOfTolerance(u64),
    /// The signature is valid, but the body is not an event.
    #[error("the event is not JSON or lacks an id or type")]
    Malformed,
}

/// Verifies and parses webhook events. Computes at most one HMAC per secret.
#[derive(Clone, Debug)]
pub struct WebhookVerifier(Vec<WebhookSecret>);

impl WebhookVerifier {
    pub fn new(secrets: Vec<WebhookSecret>) -> WebhookVerifier {
        WebhookVerifier(secrets)
    }

    /// Verifies the signature and timestamp of the raw `body`, then parses it. `now_secs` is the local time
    /// in Unix seconds.
    ///
    /// # Errors
    /// Returns [`VerifyError`] if the signature is invalid, the timestamp is out of tolerance, or the body is
    /// not an event.
    pub fn verify(&self, header: &str, body: &[u8], now_secs: u64) -> Result<VerifiedEvent, VerifyError> {
        if self.0.is_empty() {
            return Err(VerifyError::NoSecret);
        }
        if body.len() > EVENT_BYTES_MAX {
            return Err(VerifyError::TooLong);
        }
        let parsed_header = SignatureHeader::parse(header).ok_or(VerifyError::BadHeader)?;
        // Check the timestamp first. That is cheap, whereas the signature check hashes the body once per
        // secret.
        let skew = now_secs.abs_diff(parsed_header.timestamp_secs);
        if skew > TIMESTAMP_TOLERANCE_SECS {
            return Err(VerifyError::TimestampOutOfTolerance(skew));
        }
        let signer = self.0.iter().find(|signer| parsed_header.is_signed_by(&signer.secret, body));
        let signer = signer.ok_or(VerifyError::SignatureMismatch)?;
        let event = parse_event(body).ok_or(VerifyError::Malformed)?;
        Ok(VerifiedEvent { account: signer.account.clone(), ..event })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::config::Secret;

    const BODY: &str = r#"{"id":"evt_1","type":"payment_intent.succeeded","data":{"object":{}}}"#;
    const SIGNED_AT: u64 = 1_763_856_000;
    // Generated with OpenSSL: `printf '1763856000.BODY' | openssl dgst -sha256 -hmac SECRET`.
    const OLD_SIGNATURE: &str = "b9f824d8e068586ac163bbe859319bc064b687c82797c676b391b52efa0bac08";
    const NEW_SIGNATURE: &str = "9824a48fdef56925b344c9217daa2f2b961db37871fe6072cac3f3d94316d5ed";

    fn verifier() -> WebhookVerifier {
        let secret = |account: Option<&str>, text| WebhookSecret {
            account: account.map(|name| name.parse().expect("a name")),
            secret: Secret::new(text).expect("a secret"),
        };
        WebhookVerifier::new(vec![secret(Some("eu"), "whsec_old"), secret(None, "whsec_new")])
    }

    fn verify(header: &str, body: &str, now: u64) -> Result<Option<String>, VerifyError> {
        let event = verifier().verify(header, body.as_bytes(), now)?;
        assert_eq!(&*event.id, "evt_1");
        Ok(event.account.map(|account| account.to_string()))
    }

    #[test]
    fn event_signed_with_any_configured_secret_is_accepted_for_that_secrets_account() {
        assert_eq!(
            verify(&format!("t={SIGNED_AT},v1={OLD_SIGNATURE}"), BODY, SIGNED_AT),
            Ok(Some("eu".to_owned()))
        );
        assert_eq!(verify(&format!("t={SIGNED_AT},v1={NEW_SIGNATURE}"), BODY, SIGNED_AT), Ok(None));
        assert_eq!(
            verify(&format!("t={SIGNED_AT},v1={},v1={NEW_SIGNATURE}", "0".repeat(64)), BODY, SIGNED_AT),
            Ok(None)
        );
    }

    #[test]
    fn forged_events_are_rejected() {
        let valid_header = format!("t={SIGNED_AT},v1={NEW_SIGNATURE}");
        for (header, body) in [
            (format!("t={SIGNED_AT},v1={}", "0".repeat(64)), BODY.to_owned()),
            (format!("t={},v1={NEW_SIGNATURE}", SIGNED_AT + 1), BODY.to_owned()),
            (format!("t=0{SIGNED_AT},v1={NEW_SIGNATURE}"), BODY.to_owned()),
            (valid_header.clone(), BODY.replace("evt_1", "evt_2")),
            (valid_header.clone(), format!("{BODY} ")),
        ] {
            assert_eq!(
                verify(&header, &body, SIGNED_AT),
                Err(VerifyError::SignatureMismatch),
                "{header} {body}"
            );
        }
        let without_secrets =
            WebhookVerifier::new(Vec::new()).verify(&valid_header, BODY.as_bytes(), SIGNED_AT);
        assert_eq!(without_secrets.err(), Some(VerifyError::NoSecret));
    }

    #[test]
    fn timestamps_outside_tolerance_are_rejected() {
        let header = format!("t={SIGNED_AT},v1={NEW_SIGNATURE}");
        for now in [SIGNED_AT - 300, SIGNED_AT + 300] {
            assert_eq!(verify(&header, BODY, now), Ok(None));
        }
        for skewed_now in [SIGNED_AT - 301, SIGNED_AT + 301] {
            assert_eq!(verify(&header, BODY, skewed_now), Err(VerifyError::TimestampOutOfTolerance(301)));
        }
    }

    #[test]
    fn oversized_or_malformed_bodies_are_rejected() {
        let header = format!("t={SIGNED_AT},v1={NEW_SIGNATURE}");
        assert_eq!(verify(&header, &" ".repeat(EVENT_BYTES_MAX + 1), SIGNED_AT), Err(VerifyError::TooLong));
        let signed = format!(
            "t={SIGNED_AT},v1={}",
            "cbdfd3063f174849b7eebe7c4cd2203c141200ad874ff03109e943cd2690391f"
        );
        assert_eq!(verify(&signed, "{}", SIGNED_AT), Err(VerifyError::Malformed));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(header in "\\PC*", body in proptest::collection::vec(any::<u8>(), 0..2_000)) {
            prop_assert!(verifier().verify(&header, &body, SIGNED_AT).is_err());
            let _parsed = parse_event(&body);
        }

        #[test]
        fn arbitrary_headers_do_not_panic(
            items in proptest::collection::vec("(t|v1|v0|)[=]?[0-9a-f]{0,70}", 0..40),
            now in any::<u64>(),
        ) {
            prop_assert!(verifier().verify(&items.join(","), BODY.as_bytes(), now).is_err());
        }

        #[test]
        fn arbitrary_json_does_not_panic(id in "\\PC{0,40}", kind in "\\PC{0,40}", metadata in "\\PC{0,40}") {
            let object = serde_json::json!({"object": kind, "id": id, "metadata": metadata});
            let body = serde_json::json!({"id": id, "type": kind, "data": {"object": object}});
            let _parsed = parse_event(body.to_string().as_bytes());
        }
    }
}
