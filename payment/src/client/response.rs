//! Classifies the payment provider's HTTP response as a [`CallOutcome`].

use std::time::Duration;

use http::{HeaderMap, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::endpoint::Endpoint;
use super::object::{Intent, ProviderObject};
use super::outcome::{
    CallOutcome, Decline, ErrorTypeAndCode, RateLimitScope, RefusedRequest, Retry, RetryReason,
};

/// Longest `Retry-After` that is honoured. The provider's own SDKs also ignore longer values.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);

const ERROR_MESSAGE_CHARS_MAX: usize = 500;

pub(super) fn classify(
    endpoint: Endpoint,
    status: StatusCode,
    headers: &HeaderMap,
    body: &[u8],
) -> CallOutcome {
    if status.is_success() {
        return parse_object(endpoint, body)
            .map_or(CallOutcome::retry(RetryReason::InvalidResponse), CallOutcome::Success);
    }
    let response = ErrorResponse { status: status.as_u16(), headers, error: ErrorBody::parse(body) };
    response.into_outcome()
}

fn parse_object(endpoint: Endpoint, body: &[u8]) -> Option<ProviderObject> {
    fn parse<T: DeserializeOwned>(body: &[u8]) -> Option<T> {
        serde_json::from_slice(body).ok()
    }
    match endpoint {
        Endpoint::ListIntents => parse(body).map(ProviderObject::Intents),
        Endpoint::ListRefunds => parse(body).map(ProviderObject::Refunds),
        Endpoint::ListDisputes => parse(body).map(ProviderObject::Disputes),
        Endpoint::ListEvents => parse(body).map(ProviderObject::Events),
        Endpoint::ListEarlyFraudWarnings => parse(body).map(ProviderObject::EarlyFraudWarnings),
        Endpoint::CreateRefund | Endpoint::GetRefund => parse(body).map(ProviderObject::Refund),
        _ => parse(body).map(ProviderObject::Intent),
    }
}

/// A response with a non-2xx status.
struct ErrorResponse<'a> {
    status: u16,
    headers: &'a HeaderMap,
    error: Option<ErrorBody>,
}

impl ErrorResponse<'_> {
    fn into_outcome(self) -> CallOutcome {
        // A concurrent request with the same idempotency key may still succeed, so the outcome is unknown.
        if self.error_code() == Some("idempotency_key_in_use") {
            return self.retry_outcome(RetryReason::KeyInUse);
        }
        // The provider replays a stored failure for as long as it keeps the key. Only a new key can succeed,
        // whatever `Stripe-Should-Retry` says.
        if self.status >= 500 && self.header("idempotent-replayed") == Some("true") {
            return CallOutcome::IdempotencyKeyUnusable { status: self.status };
        }
        match self.header("stripe-should-retry") {
            Some("true") => {
                return self
                    .retry_outcome(self.transient_reason().unwrap_or(RetryReason::ShouldRetry(self.status)));
            }
            Some("false") if self.status >= 500 => {
                return CallOutcome::IdempotencyKeyUnusable { status: self.status };
            }
            // A 429 is caused by other traffic, not by this call, so it is retried despite the header.
            Some("false") if self.status != 429 => return self.into_non_transient_outcome(),
            _ => {}
        }
        match self.transient_reason() {
            Some(reason) => self.retry_outcome(reason),
            None => self.into_non_transient_outcome(),
        }
    }

    /// Returns the retry reason if the status indicates a transient error.
    fn transient_reason(&self) -> Option<RetryReason> {
        match self.status {
            409 => Some(RetryReason::KeyInUse),
            429 if self.error_code() == Some("lock_timeout") => Some(RetryReason::LockTimeout),
            429 => Some(RetryReason::RateLimited(self.rate_limit_scope())),
            500.. => Some(RetryReason::ServerError(self.status)),
            _ => None,
        }
    }

    fn into_non_transient_outcome(self) -> CallOutcome {
        let status = self.status;
        let request_id = self.header("request-id").map(str::to_owned);
        if matches!(status, 401 | 403) {
            let refused = self.error.map(|error| Box::new(error.into_refused_request(status, request_id)));
            return CallOutcome::Retry(Retry {
                delay_min: None,
                reason: RetryReason::Unauthorized(status),
                refused,
            });
        }
        let Some(error) = self.error.filter(|_| (400..500).contains(&status)) else {
            return CallOutcome::retry(RetryReason::UnexpectedStatus(status));
        };
        match error.kind.as_deref() {
            Some(kind @ "card_error") => {
                let code = error.decline_code.or(error.code).unwrap_or_else(|| kind.to_owned());
                CallOutcome::Declined(Decline { code, intent: error.payment_intent.map(Box::new) })
            }
            // The key was used with a different body, perhaps by another flashsale release, and is now unusable.
            Some("idempotency_error") => CallOutcome::IdempotencyKeyUnusable { status },
            _ => CallOutcome::Refused(error.into_refused_request(status, request_id)),
        }
    }

    /// Returns the scope of the rate limit that was hit. A missing reason header is treated as an endpoint
    /// limit, and an unknown reason as an account limit.
    fn rate_limit_scope(&self) -> RateLimitScope {
        match self.header("stripe-rate-limited-reason") {
            Some("endpoint-rate" | "endpoint-concurrency") | None => RateLimitScope::Endpoint,
            Some("resource-specific") => RateLimitScope::Resource,
            Some(_) => RateLimitScope::Account,
        }
    }

    fn retry_outcome(&self, reason: RetryReason) -> CallOutcome {
        let delay = self.header("retry-after").and_then(|text| text.parse().ok()).map(Duration::from_secs);
        CallOutcome::Retry(Retry {
            delay_min: delay.filter(|after| *after <= RETRY_AFTER_MAX),
            reason,
            refused: None,
        })
    }

    fn error_code(&self) -> Option<&str> {
        self.error.as_ref()?.code.as_deref()
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

/// The `{"error": …}` envelope.
#[derive(Debug, Deserialize)]
pub(super) struct ErrorEnvelope {
    pub(super) error: ErrorBody,
}

/// The provider's error object.
#[derive(Debug, Default, Deserialize)]
pub(super) struct ErrorBody {
    #[serde(default, rename = "type")]
    pub(super) kind: Option<String>,
    #[serde(default)]
    pub(super) code: Option<String>,
    #[serde(default)]
    pub(super) decline_code: Option<String>,
    #[serde(default)]
    pub(super) param: Option<String>,
    #[serde(default)]
    pub(super) message: Option<String>,
    #[serde(default)]
    pub(super) payment_intent: Option<Intent>,
}

impl ErrorBody {
    /// Parses an error body. Returns `None` if it is not in the provider's format.
    pub(super) fn parse(body: &[u8]) -> Option<ErrorBody> {
        let error = serde_json::from_slice::<ErrorEnvelope>(body).ok()?.error;
        error.kind.is_some().then_some(error)
    }

    fn into_refused_request(self, status: u16, request_id: Option<String>) -> RefusedRequest {
        // An error about an API key quotes it.
        let is_key = |word: &str| ["k_live_", "k_test_"].iter().any(|part| word.contains(part));
        let hide_key = |word| if is_key(word) { "[key]" } else { word };
        let message = self.message.as_ref().map(|message| {
            let message = Vec::from_iter(message.split(' ').map(hide_key)).join(" ");
            message.chars().take(ERROR_MESSAGE_CHARS_MAX).collect()
        });
        let error = ErrorTypeAndCode { kind: self.kind.unwrap_or_default(), code: self.code };
        RefusedRequest { status, error, param: self.param, message, request_id }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::IntentStatus;

    const INTENT_JSON: &str = r#"{"id": "pi_1", "status": "requires_capture", "new_field": {"a": [1]}}"#;

    fn classify_response(status: u16, headers: &[(&'static str, &str)], body: &str) -> CallOutcome {
        let mut header_map = HeaderMap::new();
        for (name, value) in headers {
            header_map.insert(*name, value.parse().expect("a header value"));
        }
        let status = StatusCode::from_u16(status).expect("a status");
        classify(Endpoint::ConfirmIntent, status, &header_map, body.as_bytes())
    }

    fn error_body(kind: &str, code: &str) -> String {
        format!(r#"{{"error": {{"type": "{kind}", "code": "{code}", "message": "secret-ish", "extra": 1}}}}"#)
    }

    #[test]
    fn success_returns_parsed_object() {
        let CallOutcome::Success(ProviderObject::Intent(intent)) = classify_response(200, &[], INTENT_JSON)
        else {
            panic!("an intent")
        };
        assert_eq!((intent.id.as_str(), &intent.status), ("pi_1", &IntentStatus::RequiresCapture));
        let unknown = classify_response(200, &[], r#"{"id": "pi_1", "status": "pondering"}"#);
        let CallOutcome::Success(ProviderObject::Intent(intent)) = unknown else { panic!("an intent") };
        assert_eq!(intent.status, IntentStatus::Unknown("pondering".to_owned()));
        for garbage in
            ["", "{}", "null", "<html>", r#"{"id": 7, "status": "succeeded"}"#, r#"{"id": "pi_1"}"#]
        {
            assert_eq!(
                classify_response(200, &[], garbage),
                CallOutcome::retry(RetryReason::InvalidResponse),
                "{garbage}"
            );
        }
    }

    #[test]
    fn responses_without_a_final_outcome_are_retried() {
        let lock_timeout = error_body("invalid_request_error", "lock_timeout");
        let key_in_use = error_body("idempotency_error", "idempotency_key_in_use");
        let api_error = error_body("api_error", "");
        for (status, header, body, reason) in [
            (409, None, key_in_use.as_str(), RetryReason::KeyInUse),
            (409, Some(("stripe-should-retry", "false")), &key_in_use, RetryReason::KeyInUse),
            (409, None, "", RetryReason::KeyInUse),
            (429, None, &lock_timeout, RetryReason::LockTimeout),
            (429, None, "", RetryReason::RateLimited(RateLimitScope::Endpoint)),
            (
                429,
                Some(("stripe-should-retry", "false")),
                "",
                RetryReason::RateLimited(RateLimitScope::Endpoint),
            ),
            (
                429,
                Some(("stripe-rate-limited-reason", "endpoint-rate")),
                "",
                RetryReason::RateLimited(RateLimitScope::Endpoint),
            ),
            (
                429,
                Some(("stripe-rate-limited-reason", "global-rate")),
                "",
                RetryReason::RateLimited(RateLimitScope::Account),
            ),
            (
                429,
                Some(("stripe-rate-limited-reason", "resource-specific")),
                "",
                RetryReason::RateLimited(RateLimitScope::Resource),
            ),
            (
                429,
                Some(("stripe-rate-limited-reason", "moon-phase")),
                "",
                RetryReason::RateLimited(RateLimitScope::Account),
            ),
            (500, None, &api_error, RetryReason::ServerError(500)),
            (503, Some(("stripe-should-retry", "true")), "", RetryReason::ServerError(503)),
            (500, Some(("stripe-should-retry", "true")), &api_error, RetryReason::ServerError(500)),
            (400, Some(("stripe-should-retry", "true")), &api_error, RetryReason::ShouldRetry(400)),
            (402, Some(("stripe-should-retry", "true")), &api_error, RetryReason::ShouldRetry(402)),
            (401, None, "", RetryReason::Unauthorized(401)),
            (403, None, "<html>a proxy</html>", RetryReason::Unauthorized(403)),
            (404, None, "<html>not the provider</html>", RetryReason::UnexpectedStatus(404)),
            (400, None, r#"{"error": "not the provider"}"#, RetryReason::UnexpectedStatus(400)),
            (302, None, "", RetryReason::UnexpectedStatus(302)),
        ] {
            let headers: Vec<_> = header.into_iter().collect();
            assert_eq!(
                classify_response(status, &headers, body),
                CallOutcome::retry(reason),
                "{status} {header:?} {body}"
            );
        }
    }

    #[test]
    fn stored_provider_failure_exhausts_idempotency_key() {
        let api_error = error_body("api_error", "");
        assert_eq!(
            classify_response(500, &[("idempotent-replayed", "true")], &api_error),
            CallOutcome::IdempotencyKeyUnusable { status: 500 }
        );
        assert_eq!(
            classify_response(502, &[("stripe-should-retry", "false")], ""),
            CallOutcome::IdempotencyKeyUnusable { status: 502 }
        );
        let reused = error_body("idempotency_error", "");
        assert_eq!(classify_response(400, &[], &reused), CallOutcome::IdempotencyKeyUnusable { status: 400 });
        let should_retry = [("idempotent-replayed", "true"), ("stripe-should-retry", "true")];
        let replayed = classify_response(500, &should_retry, &api_error);
        assert_eq!(
            replayed,
            CallOutcome::IdempotencyKeyUnusable { status: 500 },
            "the failure would be replayed for a day"
        );
    }

    #[test]
    fn decline_carries_code_and_intent() {
        let body = r#"{"error": {"type": "card_error", "code": "card_declined", "decline_code": "insufficient_funds",
            "payment_intent": {"id": "pi_1", "status": "requires_payment_method"}}}"#;
        let CallOutcome::Declined(decline) = classify_response(402, &[], body) else { panic!("a decline") };
        assert_eq!(decline.code, "insufficient_funds");
        let intent = decline.intent.expect("the intent");
        assert_eq!(intent.status, IntentStatus::RequiresPaymentMethod);
        let without_intent = classify_response(402, &[], &error_body("card_error", "expired_card"));
        assert_eq!(
            without_intent,
            CallOutcome::Declined(Decline { code: "expired_card".to_owned(), intent: None })
        );
    }

    #[test]
    fn refusal_carries_type_code_and_param() {
        let body =
            r#"{"error": {"type": "invalid_request_error", "code": "resource_missing", "param": "intent"}}"#;
        let error_code = ErrorTypeAndCode {
            kind: "invalid_request_error".to_owned(),
            code: Some("resource_missing".to_owned()),
        };
        let refused = RefusedRequest {
            status: 404,
            error: error_code,
            param: Some("intent".to_owned()),
            message: None,
            request_id: None,
        };
        assert_eq!(classify_response(404, &[], body), CallOutcome::Refused(refused));
        let no_retry = [("stripe-should-retry", "false")];
        let conflict = classify_response(409, &no_retry, &error_body("invalid_request_error", "conflict"));
        assert!(matches!(conflict, CallOutcome::Refused(RefusedRequest { status: 409, .. })), "{conflict:?}");
    }

    #[test]
    fn missing_permission_is_explained_without_the_key() {
        let body = r#"{"error": {"type": "invalid_request_error",
            "message": "The provided key 'rk_live_abc' lacks the 'rak_charge_read' permission"}}"#;
        let CallOutcome::Retry(retry) = classify_response(403, &[("request-id", "req_1")], body) else {
            panic!("a retry")
        };
        let expected =
            r#"message "The provided key [key] lacks the 'rak_charge_read' permission", Request-Id "req_1")"#;
        assert!(retry.to_string().ends_with(expected), "{retry}");
    }

    #[test]
    fn retry_after_is_honoured_up_to_one_minute() {
        let retry_after = |text| match classify_response(503, &[("retry-after", text)], "") {
            CallOutcome::Retry(retry) => retry.delay_min,
            other => panic!("{other:?}"),
        };
        assert_eq!(retry_after("7"), Some(Duration::from_secs(7)));
        assert_eq!(retry_after("61"), None);
        assert_eq!(retry_after("Wed, 21 Oct 2026 07:28:00 GMT"), None);
    }
}
