//! Verifies CAPTCHA tokens through a `siteverify` API, such as Turnstile's or hCaptcha's.

use std::sync::Arc;
use std::time::Duration;

use gateway::backend_api::{CaptchaVerdictFuture, CaptchaVerifier};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use reqwest::{Client, Proxy, RequestBuilder};
use serde::Deserialize;
use telemetry::log_limiter::LogLimiter;
use tracing::warn;
use uuid::Uuid;

use config::CaptchaConfig;
use config::outbound_http;

/// Timeout for a verification, kept short because a buyer's request is waiting.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const RESPONSE_BYTES_MAX: usize = 16 << 10;
/// Minimum interval between log lines of one kind. Without it, a fault would be logged for every request that
/// needs a CAPTCHA.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The error codes of Turnstile, hCaptcha and reCAPTCHA that mean the buyer's token is invalid. Any other
/// code, such as `invalid-input-secret` or `internal-error`, is a fault that the buyer cannot fix.
const INVALID_TOKEN_ERROR_CODES: [&str; 7] = [
    "invalid-input-response",
    "timeout-or-duplicate",
    "expired-input-response",
    "already-seen-response",
    "invalid-or-already-seen-response",
    "browser-error",
    "incorrect-captcha-sol",
];

/// A client for a `siteverify` endpoint.
#[derive(Debug)]
pub(super) struct CaptchaClient {
    config: CaptchaConfig,
    http_client: Client,
    fault_log_limiter: LogLimiter,
    mismatch_log_limiter: LogLimiter,
}

/// The relevant part of a `siteverify` response.
#[derive(Deserialize)]
struct SiteVerifyResponse {
    success: bool,
    #[serde(rename = "error-codes")]
    error_codes: Option<Vec<String>>,
    action: Option<String>,
    hostname: Option<String>,
    score: Option<f64>,
}

impl CaptchaClient {
    pub(super) fn new_verifier(
        config: &CaptchaConfig,
        proxy: Option<&Proxy>,
    ) -> Result<Arc<dyn CaptchaVerifier>, outbound_http::Error> {
        Ok(Arc::new(CaptchaClient {
            config: config.clone(),
            http_client: outbound_http::external_client([&config.url], proxy)?,
            fault_log_limiter: LogLimiter::new(LOG_INTERVAL),
            mismatch_log_limiter: LogLimiter::new(LOG_INTERVAL),
        }))
    }

    /// Builds the verification request. A token is single-use, so the request includes `idempotency_key`:
    /// Turnstile then gives a retry the same verdict. Other CAPTCHA services do not support that field.
    fn build_request(&self, token: &str, idempotency_key: Uuid) -> RequestBuilder {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("secret", self.config.secret.expose()).append_pair("response", token);
        form.append_pair("idempotency_key", &idempotency_key.to_string());
        self.http_client
            .post(self.config.url.to_string())
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form.finish())
    }

    /// Returns whether the token is valid, or an error if the service could not decide.
    async fn verify_token(&self, token: &str, idempotency_key: Uuid) -> Result<bool, String> {
        let request = self.build_request(token, idempotency_key).timeout(REQUEST_TIMEOUT);
        let (status, body) = outbound_http::send_with_response_limit(request, RESPONSE_BYTES_MAX).await?;
        // Parse the body whatever the HTTP status is, because error codes can come with any status.
        let response: SiteVerifyResponse =
            serde_json::from_slice(&body).map_err(|_| format!("unexpected response with status {status}"))?;
        let codes = response.error_codes.as_deref().unwrap_or_default();
        if status.is_success() && response.success {
            let is_bot = self.config.min_score.zip(response.score).is_some_and(|(min, score)| score < min);
            return Ok(!is_bot && self.matches_action_and_hostname(&response));
        }
        let is_token_error = codes.iter().all(|code| INVALID_TOKEN_ERROR_CODES.contains(&code.as_str()))
            && (status.is_success() || (status == StatusCode::BAD_REQUEST && !codes.is_empty()));
        if is_token_error {
            Ok(false)
        } else {
            Err(format!("status {status} with the error codes {codes:?}"))
        }
    }

    /// Returns whether the token was issued for the configured action and site.
    fn matches_action_and_hostname(&self, response: &SiteVerifyResponse) -> bool {
        let CaptchaConfig { action, hostnames, .. } = &self.config;
        let hostname = response.hostname.as_deref().unwrap_or_default();
        let is_match = (action.is_none() || *action == response.action)
            && (hostnames.is_empty()
                || hostnames.iter().any(|allowed| allowed.eq_ignore_ascii_case(hostname)));
        // Log the mismatch, because a wrong action or hostname in the configuration rejects every buyer.
        if !is_match && self.mismatch_log_limiter.try_acquire().is_some() {
            warn!(
                action = ?response.action,
                ?hostname,
                "rejected a CAPTCHA token that does not match `limits.verifier.action` or `limits.verifier.hostnames`"
            );
        }
        is_match
    }
}

impl CaptchaVerifier for CaptchaClient {
    fn site_key(&self) -> &str {
        &self.config.site_key
    }

    fn verify<'a>(&'a self, token: &'a str, idempotency_key: Uuid) -> CaptchaVerdictFuture<'a> {
        Box::pin(async move {
            let result = self.verify_token(token, idempotency_key).await;
            if let Err(error) = &result
                && self.fault_log_limiter.try_acquire().is_some()
            {
                let host = self.config.url.host();
                warn!(%error, host, "CAPTCHA verification failed; check `limits.verifier` and the service's status");
            }
            result.ok()
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;
    use std::sync::Mutex;

    use axum::routing::post;
    use axum::{Json, Router};
    use serde_json::{Value, json};

    use super::*;
    use config::Secret;

    type StringMap = HashMap<String, String>;

    /// Responds like Turnstile, which accepts each token for only one idempotency key.
    fn fake_siteverify(first_key_by_token: &Mutex<StringMap>, mut form: StringMap) -> Value {
        let [secret, token, key] = ["secret", "response", "idempotency_key"].map(|name| form.remove(name));
        let (Some(secret), Some(token), Some(key)) = (secret, token, key) else { return json!("incomplete") };
        let mut redeemed = first_key_by_token.lock().expect("lock is not poisoned");
        let first_key = redeemed.entry(token.clone()).or_insert_with(|| key.clone());
        let score = token.strip_prefix("good ").and_then(|score| score.parse::<f64>().ok());
        json!({ "score": score, "success": secret == "s3cret" && token.starts_with("good") && *first_key == key, "error-codes": [] })
    }

    #[tokio::test]
    async fn token_is_valid_only_for_retries_of_one_request_and_with_enough_score() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}/siteverify", listener.local_addr().expect("an address"));
        let first_key_by_token = Arc::<Mutex<StringMap>>::default();
        let handler = async move |body: String| {
            Json(fake_siteverify(
                &first_key_by_token,
                form_urlencoded::parse(body.as_bytes()).into_owned().collect(),
            ))
        };
        let app = Router::new().route("/siteverify", post(handler));
        let server = tokio::spawn(axum::serve(listener, app).into_future());
        let verifier = CaptchaClient::new_verifier(
            &CaptchaConfig {
                url: url.parse().expect("a URL"),
                site_key: "our-shop".to_owned(),
                secret: Secret::new("s3cret").expect("a secret"),
                action: None,
                hostnames: Vec::new(),
                min_score: Some(0.5),
            },
            None,
        );
        let verifier = verifier.expect("plain HTTP needs no root certificates");
        let [key, other_key] = [1, 2].map(Uuid::from_u128);
        assert_eq!(verifier.verify("good & well", key).await, Some(true));
        assert_eq!(verifier.verify("good & well", key).await, Some(true), "retry");
        assert_eq!(verifier.verify("good & well", other_key).await, Some(false), "different idempotency key");
        assert_eq!(verifier.verify("bad", key).await, Some(false));
        for (token, is_valid) in [("good 0.0", false), ("good 0.4", false), ("good 0.5", true)] {
            assert_eq!(verifier.verify(token, key).await, Some(is_valid), "{token}");
        }
        server.abort();
        drop(server.await);
        assert_eq!(verifier.verify("good & well", key).await, None, "server is down");
    }
}
