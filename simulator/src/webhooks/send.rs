//! Sends one webhook delivery.

use std::time::Duration;

use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full};
use tokio::time::timeout;

use super::client::Client;
use super::sign::header;
use crate::book::{AccountBook, Delivery};
use crate::clock::machine_ms;
use crate::render::View;

/// A rendered and signed delivery.
#[derive(Debug)]
pub(super) struct Parcel {
    pub(super) account: usize,
    pub(super) delivery: Delivery,
    url: String,
    body: String,
    signature: String,
}

impl Parcel {
    /// Renders and signs a delivery. Returns `None` if its endpoint is deleted, disabled or no longer
    /// subscribed.
    pub(super) fn pack(
        account: usize,
        book: &AccountBook,
        base: &str,
        delivery: &Delivery,
        now: i64,
    ) -> Option<Parcel> {
        let event = book.events.get(&delivery.event)?;
        let endpoint =
            book.endpoints.get(&delivery.endpoint).filter(|endpoint| endpoint.wants(&event.kind))?;
        let version = endpoint.api_version.as_deref().unwrap_or(&event.api_version);
        let body = serde_json::to_string_pretty(&View { book, base }.event_in(version, event)).ok()?;
        // Sign with the system time: receivers check the timestamp against their own clock, not the virtual
        // one.
        let signature = header(&endpoint.secrets(now), machine_ms().div_euclid(1_000), &body);
        Some(Parcel { account, delivery: delivery.clone(), url: endpoint.url.clone(), body, signature })
    }

    /// Sends the request. Returns the account, the delivery and whether the endpoint responded with a 2xx
    /// within `time_limit`.
    pub(super) async fn send(self, client: Client, within: Duration) -> (usize, Delivery, bool) {
        let Parcel { account, delivery, url, body, signature } = self;
        let why = match timeout(within, post(&client, &url, body, &signature)).await {
            Ok(Ok(status)) => return (account, delivery, status.is_success()),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {within:?}"),
        };
        tracing::debug!(event = %delivery.event, why, "webhook delivery failed");
        (account, delivery, false)
    }
}

/// Posts an event and drains the response body so that the connection can be reused.
async fn post(
    client: &Client,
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
    let answer = client.request(request).await?;
    let status = answer.status();
    let mut body = answer.into_body();
    while let Some(piece) = body.frame().await {
        piece?;
    }
    Ok(status)
}
