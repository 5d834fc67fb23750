//! Checks the account's webhook endpoint. Nothing here fails the check: a proxy can forward another URL, and the list
//! may lack the endpoints of an organization.

use serde::Deserialize;

use super::{Finding, Preflight};
use crate::client::{Endpoint, Page, ProviderCall};

const WEBHOOK_PATH: &str = "/v1/webhooks/stripe";

/// The events that docs/sell/go-live.md subscribes to. With all events, a payment would cause five webhooks instead of two.
pub const WEBHOOK_EVENTS: &[&str] = &[
    "payment_intent.amount_capturable_updated",
    "payment_intent.payment_failed",
    "payment_intent.succeeded",
    "payment_intent.canceled",
    "refund.created",
    "refund.updated",
    "refund.failed",
    "charge.refunded",
    "charge.dispute.created",
    "charge.dispute.updated",
    "charge.dispute.closed",
    "review.opened",
    "review.closed",
    "radar.early_fraud_warning.created",
    "radar.early_fraud_warning.updated",
];

#[derive(Deserialize)]
struct WebhookEndpoint {
    url: String,
    status: String,
    enabled_events: Vec<String>,
}

impl WebhookEndpoint {
    /// Returns the URL without its query, which can hold a secret.
    fn address(&self) -> &str {
        self.url.split('?').next().unwrap_or_default()
    }

    fn receives(&self, event: &str) -> bool {
        self.enabled_events.iter().any(|enabled| enabled == "*" || enabled == event)
    }
}

#[derive(Deserialize)]
struct EventDelivery {
    pending_webhooks: u64,
}

impl Preflight<'_> {
    pub(super) async fn check_endpoint(&self) -> Finding {
        match self.list::<Page<WebhookEndpoint>>(&["webhook_endpoints"], "100").await {
            Ok(page) => judge(&page.data, self.shop_url),
            Err(outcome) => Finding::of_optional_call("Webhook Endpoints: Read", &outcome),
        }
    }

    /// Returns what Stripe says about the account's events from after the check began.
    pub async fn event_deliveries(&self) -> Deliveries {
        let since = (self.now_ms / 1_000).to_string();
        let fields = [("created[gte]", since.as_str()), ("limit", "100")];
        let call = ProviderCall::for_check(&self.account.name, Endpoint::ListEvents, &["events"], &fields);

        match self.send::<Page<EventDelivery>>(&call).await {
            Ok(page) if page.data.iter().any(|event| event.pending_webhooks > 0) => Deliveries::Pending,
            Ok(page) if !page.data.is_empty() => Deliveries::Accepted,
            _ => Deliveries::NoneKnown,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deliveries {
    /// There is no event, or the list cannot be read.
    NoneKnown,
    /// An endpoint has yet to accept an event.
    Pending,
    Accepted,
}

fn judge(endpoints: &[WebhookEndpoint], shop_url: Option<&str>) -> Finding {
    let expected = format!("{}{WEBHOOK_PATH}", shop_url.unwrap_or("https://HOST"));
    let mut ours =
        Vec::from_iter(endpoints.iter().filter(|endpoint| endpoint.address().ends_with(WEBHOOK_PATH)));
    let has_expected = ours.iter().any(|endpoint| endpoint.address() == expected);
    ours.retain(|endpoint| !has_expected || endpoint.address() == expected);
    let Some(address) = ours.first().map(|endpoint| endpoint.address()) else {
        return Finding::warning(format!(
            "no webhook endpoint has the URL {expected}; add it as docs/sell/go-live.md#webhook-events says"
        ));
    };

    ours.retain(|endpoint| endpoint.status == "enabled");
    if ours.is_empty() {
        return Finding::warning(format!("{address:?} is disabled; enable it in Stripe's dashboard"));
    }

    let mut problems = Vec::new();
    if shop_url.is_some() && !has_expected {
        problems.push(format!("is not at `shop.url`; unless it reaches a node, change it to {expected}"));
    }
    let is_missing = |event: &&str| !ours.iter().any(|endpoint| endpoint.receives(event));
    let missing = Vec::from_iter(WEBHOOK_EVENTS.iter().copied().filter(is_missing));
    if !missing.is_empty() {
        problems.push(format!("lacks events; add {}", missing.join(", ")));
    }

    if problems.is_empty() {
        return Finding::ok(format!("{address:?} receives every event that flashsale uses"));
    }
    Finding::warning(format!("{address:?} {}", problems.join(". It also ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::preflight::Judgment::{Ok, Warning};

    #[test]
    fn endpoint_is_judged_by_its_url_status_and_events() {
        let endpoint = |url: &str, status: &str, events: &[&str]| WebhookEndpoint {
            url: url.to_owned(),
            status: status.to_owned(),
            enabled_events: events.iter().map(ToString::to_string).collect(),
        };
        let ours = "https://shop.example/v1/webhooks/stripe?token=hunter2";
        let staging = || endpoint("https://staging.example/v1/webhooks/stripe", "enabled", &["*"]);
        let (payments, radar) = WEBHOOK_EVENTS.split_at(11);
        for (endpoints, result, expected) in [
            (vec![endpoint(ours, "enabled", WEBHOOK_EVENTS)], Ok, "every event"),
            (vec![endpoint(ours, "enabled", payments), endpoint(ours, "enabled", radar)], Ok, "every event"),
            (
                vec![staging(), endpoint(ours, "enabled", payments)],
                Warning,
                "add review.opened, review.closed",
            ),
            (vec![staging(), endpoint(ours, "disabled", &["*"])], Warning, "is disabled"),
            (vec![staging()], Warning, "change it to https://shop.example/v1/webhooks/stripe"),
            (
                vec![endpoint("https://shop.example/webhook", "enabled", &["*"])],
                Warning,
                "no webhook endpoint",
            ),
        ] {
            let finding = judge(&endpoints, Some("https://shop.example"));
            assert!(finding.result == result && finding.detail.contains(expected), "{finding:?}");
            assert!(!finding.detail.contains("hunter2"));
        }
        assert_eq!(judge(&[staging()], None).result, Ok);
    }
}
