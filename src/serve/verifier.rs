//! Verifies CAPTCHA tokens through a `siteverify` API, such as Turnstile's or hCaptcha's.

use std::sync::Arc;
use std::time::Duration;

use gateway::port::{CaptchaVerifier, VerifyFuture};
use http::Uri;
use http::header::CONTENT_TYPE;
use http_body_util::{BodyExt, Limited};
use reqwest::{Client, Proxy, RequestBuilder};
use serde::Deserialize;
use uuid::Uuid;

use crate::config::{self, Secret};
use crate::outbound;

/// Timeout for a verification, kept short because a buyer's request is waiting.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const RESPONSE_BYTES_MAX: usize = 16 << 10;

/// A client for a `siteverify` endpoint.
#[derive(Debug)]
pub(super) struct SiteVerify {
    url: Uri,
    site_key: String,
    secret: Secret,
    client: Client,
}

/// The relevant part of a `siteverify` response.
#[derive(Deserialize)]
struct SiteVerifyResponse {
    success: bool,
}

impl SiteVerify {
    /// Creates a client for the configured endpoint.
    pub(super) fn open(
        config: &config::CaptchaConfig,
        proxy: Option<&Proxy>,
    ) -> Result<Arc<dyn CaptchaVerifier>, outbound::Error> {
        Ok(Arc::new(SiteVerify {
            url: config.url.clone(),
            site_key: config.site_key.clone(),
            secret: config.secret.clone(),
            client: outbound::client([&config.url], proxy)?,
        }))
    }

    /// Builds the request. Turnstile repeats its result for a token if the `idempotency_key` is the same;
    /// other services do not support that field.
    fn build_request(&self, token: &str, idempotency_key: Uuid) -> RequestBuilder {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("secret", self.secret.expose()).append_pair("response", token);
        form.append_pair("idempotency_key", &idempotency_key.to_string());
        self.client
            .post(self.url.to_string())
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form.finish())
    }

    async fn send(
        &self,
        token: &str,
        idempotency_key: Uuid,
    ) -> Result<bool, Box<dyn std::error::Error + Send + Sync>> {
        let response = self.build_request(token, idempotency_key).send().await?;
        let body = Limited::new(reqwest::Body::from(response), RESPONSE_BYTES_MAX).collect().await?;
        Ok(serde_json::from_slice::<SiteVerifyResponse>(&body.to_bytes())?.success)
    }
}

impl CaptchaVerifier for SiteVerify {
    fn site_key(&self) -> &str {
        &self.site_key
    }

    fn verify<'a>(&'a self, token: &'a str, idempotency_key: Uuid) -> VerifyFuture<'a> {
        Box::pin(async move {
            match tokio::time::timeout(REQUEST_TIMEOUT, self.send(token, idempotency_key)).await {
                Ok(Ok(is_valid)) => Some(is_valid),
                Ok(Err(error)) => {
                    let error = payment::client::root_cause(&*error);
                    tracing::warn!(%error, host = self.url.host(), "CAPTCHA verification request failed");
                    None
                }
                Err(_) => {
                    tracing::warn!(host = self.url.host(), "CAPTCHA verification timed out");
                    None
                }
            }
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

    type Fields = HashMap<String, String>;

    /// Responds like Turnstile, which accepts each token for only one idempotency key.
    fn fake_siteverify(redeemed: &Mutex<Fields>, mut form: Fields) -> Value {
        let [secret, token, key] = ["secret", "response", "idempotency_key"].map(|name| form.remove(name));
        let (Some(secret), Some(token), Some(key)) = (secret, token, key) else { return json!("incomplete") };
        let mut redeemed = redeemed.lock().expect("lock is not poisoned");
        let first_key = redeemed.entry(token.clone()).or_insert_with(|| key.clone());
        json!({ "success": secret == "s3cret" && token.starts_with("good") && *first_key == key, "error-codes": [] })
    }

    #[tokio::test]
    async fn token_is_valid_only_for_retries_of_one_request() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}/siteverify", listener.local_addr().expect("an address"));
        let redeemed = Arc::<Mutex<Fields>>::default();
        let handler = async move |body: String| {
            Json(fake_siteverify(&redeemed, form_urlencoded::parse(body.as_bytes()).into_owned().collect()))
        };
        let app = Router::new().route("/siteverify", post(handler));
        let server = tokio::spawn(axum::serve(listener, app).into_future());
        let verifier = SiteVerify::open(
            &config::CaptchaConfig {
                url: url.parse().expect("a URL"),
                site_key: "our-shop".to_owned(),
                secret: Secret::new("s3cret").expect("a secret"),
            },
            None,
        );
        let verifier = verifier.expect("plain HTTP needs no root certificates");
        let [key, other_key] = [1, 2].map(Uuid::from_u128);
        assert_eq!(verifier.verify("good & well", key).await, Some(true));
        assert_eq!(verifier.verify("good & well", key).await, Some(true), "retry");
        assert_eq!(verifier.verify("good & well", other_key).await, Some(false), "different idempotency key");
        assert_eq!(verifier.verify("bad", key).await, Some(false));
        server.abort();
        drop(server.await);
        assert_eq!(verifier.verify("good & well", key).await, None, "server is down");
    }
}
