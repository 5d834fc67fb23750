//! Sends one signed webhook request.

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Request, StatusCode};
use http_body_util::Full;
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client as Pool;
use hyper_util::client::legacy::connect::HttpConnector;

use super::endpoint::Endpoint;

/// Pooled HTTP client for deliveries.
pub type Client = Pool<HttpsConnector<HttpConnector>, Full<Bytes>>;

/// Reason why a delivery attempt failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum DeliveryError {
    #[error("endpoint returned {0}; expected a 2xx status")]
    Status(StatusCode),
    #[error("endpoint is unreachable or closed the connection: {0}")]
    Unreachable(#[from] hyper_util::client::legacy::Error),
    #[error("endpoint did not respond in time")]
    Timeout,
}

impl DeliveryError {
    /// Returns the value of the `outcome` metric label.
    pub(super) fn outcome(&self) -> &'static str {
        match self {
            DeliveryError::Status(_) => "refused",
            DeliveryError::Unreachable(_) | DeliveryError::Timeout => "unreachable",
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
    // Sign each attempt again, because receivers reject old timestamps.
    let timestamp = telemetry::wall_clock::now().as_secs();
    let signatures: Vec<String> = endpoint.keys.iter().map(|key| key.sign(id, timestamp, &body)).collect();
    let request = Request::post(endpoint.url.clone())
        .header(CONTENT_TYPE, "application/json")
        .header("webhook-id", id)
        .header("webhook-timestamp", timestamp)
        .header("webhook-signature", signatures.join(" "))
        .body(Full::from(body))
        .expect("URL and headers are valid");
    let status = client.request(request).await?.status();
    if status.is_success() { Ok(()) } else { Err(DeliveryError::Status(status)) }
}
