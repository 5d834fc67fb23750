//! Parses the `[[webhook]]` sections of the configuration file.

use gateway::EventType;
use http::Uri;
use node::jobs::webhooks::WebhookEndpoint;
use serde::{Deserialize, Deserializer};

use super::deserializers::{consumer_name, deserialize_and_convert, has_credentials, number};
use super::error::Error;
use super::schema::WEBHOOK_SECTIONS;
use super::secret::{self, Secret};
use super::untyped_settings::RawSettings;

/// Maximum total number of webhooks and sinks. Each is an event consumer, and a shard tracks at most
/// `EVENT_CONSUMERS_MAX` consumers. One of those is reserved for `GET /v1/events`.
pub(super) const WEBHOOKS_AND_SINKS_MAX: usize = engine::limits::EVENT_CONSUMERS_MAX - 1;

/// An outbound webhook.
#[derive(Clone, Debug)]
pub struct WebhookConfig {
    /// Name, URL and signing keys.
    pub endpoint: WebhookEndpoint,
    /// Event types to deliver.
    pub event_types: Vec<EventType>,
    /// Maximum number of events in a delivery.
    pub batch_size: usize,
}

#[derive(Deserialize)]
struct WebhookSection {
    #[serde(deserialize_with = "consumer_name")]
    name: String,
    #[serde(deserialize_with = "url")]
    url: Uri,
    secrets: Vec<Secret>,
    #[serde(deserialize_with = "events")]
    events: Vec<EventType>,
    #[serde(deserialize_with = "number::<_, _, 1, 10_000>")]
    batch_size: usize,
}

/// Reads all webhooks in file order.
pub(super) fn read_webhooks(settings: &RawSettings) -> Result<Vec<WebhookConfig>, Error> {
    let names = settings.item_names(&WEBHOOK_SECTIONS);
    if names.len() > WEBHOOKS_AND_SINKS_MAX {
        let message = format!(
            "found {} [[webhook]] sections; at most {WEBHOOKS_AND_SINKS_MAX} are allowed",
            names.len()
        );
        return Err(settings.error_at("webhook", message));
    }
    names.iter().map(|name| read_webhook(settings, &WEBHOOK_SECTIONS.item_key(name))).collect()
}

fn read_webhook(settings: &RawSettings, section: &str) -> Result<WebhookConfig, Error> {
    let WebhookSection { name, url, secrets, events: event_types, batch_size } =
        settings.parse_section(section)?;
    let secrets_setting = format!("{section}.secrets");
    if secrets.is_empty() {
        return Err(settings.invalid_value_error(&secrets_setting));
    }
    let parsed_keys = secrets.iter().map(|secret| secret.expose().parse()).collect::<Result<_, _>>();
    let signing_keys =
        parsed_keys.map_err(|_| settings.secret_error(&secrets_setting, secret::Error::InvalidSigningKey))?;
    Ok(WebhookConfig { endpoint: WebhookEndpoint { name, url, signing_keys }, event_types, batch_size })
}

/// Deserializes an HTTP or HTTPS URL. Rejects credentials in the URL, because deliveries would not send them.
fn url<'de, D: Deserializer<'de>>(input: D) -> Result<Uri, D::Error> {
    let is_http = |url: &Uri| matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some();
    deserialize_and_convert(input, |text: String| {
        text.parse().ok().filter(|url| is_http(url) && !has_credentials(url))
    })
}

/// Deserializes the event types to deliver. An empty list selects the default types rather than all types, so
/// that an existing receiver is not sent types that were added later.
fn events<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<EventType>, D::Error> {
    deserialize_and_convert(input, |names: Vec<String>| match names.is_empty() {
        true => Some(EventType::DEFAULT_FILTER.to_vec()),
        false => names.iter().map(|name| name.parse().ok()).collect(),
    })
}
