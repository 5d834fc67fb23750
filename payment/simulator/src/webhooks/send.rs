//! Sends one webhook delivery.

use std::time::Duration;

use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full};
use tokio::time::timeout;

use super::client::WebhookClient;
use super::sign::signature_header;
use crate::clock::system_time_ms;
use crate::render::Renderer;
use crate::store::{AccountStore, PendingDelivery};

/// A rendered and signed delivery.
#[derive(Debug)]
pub(super) struct WebhookRequest {
    pub(super) account: usize,
    pub(super) delivery: PendingDelivery,
    url: String,
    body: String,
    signature: String,
}

impl WebhookRequest {
    /// Renders and signs a delivery. Returns `None` if its endpoint is deleted, disabled or no longer
    /// subscribed.
    pub(super) fn prepare(
        account: usize,
        store: &AccountStore,
        base_url: &str,
        delivery: &PendingDelivery,
        now: i64,
    ) -> Option<WebhookRequest> {
        let event = store.events.get(&delivery.event)?;
        let endpoint =
            store.endpoints.get(&delivery.endpoint).filter(|endpoint| endpoint.is_subscribed(&event.kind))?;
        let version = endpoint.api_version.as_deref().unwrap_or(&event.api_version);
        let body =
            serde_json::to_string_pretty(&Renderer { store, base_url }.event_for_version(version, event))
                .ok()?;
        // Sign with the system time: receivers check the timestamp against their own clock, not the virtual
        // one.
        let signature = signature_header(&endpoint.secrets(now), system_time_ms().div_euclid(1_000), &body);
        Some(WebhookRequest {
            account,
            delivery: delivery.clone(),
            url: endpoint.url.clone(),
            body,
            signature,
        })
    }

    /// Sends the request. Returns the account, the delivery and whether the endpoint responded with a 2xx
    /// within `time_limit`.
    pub(super) async fn send(
        self,
        client: WebhookClient,
        time_limit: Duration,
    ) -> (usize, PendingDelivery, bool) {
        let WebhookRequest { account, delivery, url, body, signature } = self;
        let why = match timeout(time_limit, post(&client, &url, body, &signature)).await {
            Ok(Ok(status)) => return (account, delivery, status.is_success()),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {time_limit:?}"),
        };
        tracing::debug!(event = %delivery.event, why, "webhook delivery failed");
        (account, delivery, false)
    }
}

/// Posts an event and drains the response body so that the connection can be reused.
async fn post(
    client: &WebhookClient,
    url: &str,
    body: String,
    signature: &str,
) -> Result<StatusCode, Box<dyn std::error::Error + Send + Sync>> {
    let request = Request::post(url)
        .header("content-type", "application/json; charset=utf-8")
        .header("user-agent", "Stripe/1.0 (+https://stripe.com/docs/webhooks)")
        .header("accept", "*/*; q=0.5, application/xml")
        .header("stripe-signature", signature)
        .body(Full::from(body))?;
    let response = client.request(request).await?;
    let status = response.status();
    let mut body = response.into_body();
    while let Some(frame) = body.frame().await {
        frame?;
    }
    Ok(status)
}
