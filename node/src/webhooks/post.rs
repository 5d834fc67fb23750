//! Sends one signed webhook request.

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use payment::client::root_cause;
use reqwest::{Client, StatusCode};

use super::endpoint::Endpoint;

#[derive(Debug, thiserror::Error)]
pub(super) enum DeliveryError {
    #[error("endpoint returned {0}; expected a 2xx status")]
    Status(StatusCode),
    #[error("the proxy returned 407; check the credentials in `outbound.proxy`")]
    ProxyAuthentication,
    #[error("no connection to the endpoint: {0}; check its URL and, if it is set, `outbound.proxy`")]
    Unreachable(String),
    #[error("endpoint did not respond in time")]
    Timeout,
}

impl From<reqwest::Error> for DeliveryError {
    /// Keeps only the innermost cause. The outer message contains the URL, whose path may be secret.
    fn from(error: reqwest::Error) -> DeliveryError {
        DeliveryError::Unreachable(root_cause(&error.without_url()).to_string())
    }
}

impl DeliveryError {
    /// Returns the value of the `outcome` metric label.
    pub(super) fn outcome(&self) -> &'static str {
        match self {
            DeliveryError::Status(_) => "refused",
            DeliveryError::ProxyAuthentication | DeliveryError::Unreachable(_) | DeliveryError::Timeout => {
                "unreachable"
            }
        }
    }
}

/// Posts `body` with the delivery id `id`. The response body is ignored.
pub(super) async fn post(
    client: &Client,
    endpoint: &Endpoint,
    id: &str,
    body: Bytes,
) -> Result<(), DeliveryError> {
    // Sign each retry again, because receivers reject old timestamps.
    let timestamp = telemetry::wall_clock::now().as_secs();
    let signatures: Vec<String> = endpoint.keys.iter().map(|key| key.sign(id, timestamp, &body)).collect();
    let request = client
        .post(endpoint.url.to_string())
        .header(CONTENT_TYPE, "application/json")
        .header("webhook-id", id)
        .header("webhook-timestamp", timestamp)
        .header("webhook-signature", signatures.join(" "))
        .body(body);
    match request.send().await?.status() {
        status if status.is_success() => Ok(()),
        StatusCode::PROXY_AUTHENTICATION_REQUIRED => Err(DeliveryError::ProxyAuthentication),
        status => Err(DeliveryError::Status(status)),
    }
}
