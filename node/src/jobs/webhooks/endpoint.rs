//! Sends signed requests to a webhook endpoint.

use std::time::Duration;

use http::Uri;
use http::header::CONTENT_TYPE;
use payment::client::root_cause;
use reqwest::{Client, StatusCode};

use super::signing_key::SigningKey;
use crate::jobs::delivery::DeliveryError;

#[derive(Clone, Debug)]
pub struct WebhookEndpoint {
    /// The webhook's name in the node's configuration.
    pub name: String,
    pub url: Uri,
    /// Signing keys. Each delivery is signed with all of them, which allows key rotation.
    pub signing_keys: Vec<SigningKey>,
}

impl WebhookEndpoint {
    /// Returns the host and port for logging. Omits the URL's path, which may be secret.
    pub fn host_and_port(&self) -> &str {
        self.url.authority().map_or("unknown", |authority| authority.as_str())
    }

    /// Signs and posts `body`. The response body is ignored.
    ///
    /// # Errors
    /// Fails unless the endpoint returns a 2xx status within `timeout`. The endpoint may have processed the
    /// request despite an error.
    pub async fn post(
        &self,
        client: &Client,
        delivery_id: &str,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<(), DeliveryError> {
        // Sign each retry again, because receivers reject old timestamps.
        let timestamp = telemetry::wall_clock::now().as_secs();
        let signatures: Vec<String> =
            self.signing_keys.iter().map(|key| key.sign(delivery_id, timestamp, &body)).collect();
        let request = client
            .post(self.url.to_string())
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", delivery_id)
            .header("webhook-timestamp", timestamp)
            .header("webhook-signature", signatures.join(" "))
            .body(body);

        let reason = match tokio::time::timeout(timeout, request.send()).await {
            Ok(Ok(response)) => match response.status() {
                status if status.is_success() => return Ok(()),
                StatusCode::PROXY_AUTHENTICATION_REQUIRED => {
                    "the proxy returned 407; check the credentials in `outbound.proxy`".to_owned()
                }
                status => {
                    let reason = format!("endpoint returned {status}; expected a 2xx status");
                    return Err(DeliveryError::Refused(reason));
                }
            },
            // Keep only the innermost cause. The outer message contains the URL, whose path may be secret.
            Ok(Err(error)) => format!(
                "no connection to the endpoint: {}; check its URL and, if it is set, `outbound.proxy`",
                root_cause(&error.without_url())
            ),
            Err(_) => "endpoint did not respond in time".to_owned(),
        };
        Err(DeliveryError::Unreachable(reason))
    }
}
