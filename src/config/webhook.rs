//! The `[[webhook]]` sections.

use gateway::EventType;
use http::Uri;
use node::webhooks::{Endpoint, SigningKey};

use super::schema::WEBHOOKS;
use super::settings::Settings;
use super::{Error, Secret, SecretError};

/// Maximum number of webhooks. One of a shard's outbox consumers is reserved for `GET /v1/events`.
const COUNT_MAX: usize = engine::limits::CONSUMERS_MAX - 1;

/// An outbound webhook.
#[derive(Clone, Debug)]
pub(crate) struct WebhookConfig {
    /// Name, URL and signing keys.
    pub(crate) endpoint: Endpoint,
    /// Event types to deliver.
    pub(crate) events: Vec<EventType>,
}

/// Reads all webhooks in file order.
pub(super) fn config(settings: &Settings) -> Result<Vec<WebhookConfig>, Error> {
    let names = settings.items(&WEBHOOKS);
    if names.len() > COUNT_MAX {
        return Err(Error::TooManyWebhooks {
            path: settings.path.clone(),
            count: names.len(),
            max: COUNT_MAX,
        });
    }
    names.iter().map(|name| webhook(settings, name)).collect()
}

fn webhook(settings: &Settings, name: &str) -> Result<WebhookConfig, Error> {
    let key = |leaf: &str| format!("{}.{leaf}", WEBHOOKS.item(name));
    if name.len() > 48 {
        return Err(settings.invalid(&key("name")));
    }
    let endpoint = Endpoint {
        name: name.to_owned(),
        url: url(settings, &key("url"))?,
        keys: keys(settings, &key("secrets"))?,
    };
    Ok(WebhookConfig { endpoint, events: events(settings, &key("events"))? })
}

fn url(settings: &Settings, key: &str) -> Result<Uri, Error> {
    let url: Uri = settings.text(key)?.parse().map_err(|_| settings.invalid(key))?;
    let is_http_url = matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some();
    // Reject credentials in the URL: they would not be sent, and the error must not echo them.
    let has_credentials = url.authority().is_some_and(|authority| authority.as_str().contains('@'));
    match (is_http_url, has_credentials) {
        (true, false) => Ok(url),
        (_, true) => Err(settings.invalid_with(key, "a URL with credentials".to_owned())),
        _ => Err(settings.invalid(key)),
    }
}

fn keys(settings: &Settings, key: &str) -> Result<Vec<SigningKey>, Error> {
    let secrets = settings.secrets(key)?;
    if secrets.is_empty() {
        return Err(settings.invalid_with(key, "an empty list".to_owned()));
    }
    let parse = |secret: &Secret| secret.expose().parse();
    let parsed: Result<Vec<SigningKey>, _> = secrets.iter().map(parse).collect();
    parsed.map_err(|_| settings.secret_error(key, SecretError::InvalidSigningKey))
}

fn events(settings: &Settings, key: &str) -> Result<Vec<EventType>, Error> {
    let events: Result<Vec<EventType>, _> = settings.texts(key)?.iter().map(|text| text.parse()).collect();
    let events = events.map_err(|_| settings.invalid(key))?;
    Ok(if events.is_empty() { EventType::ALL.to_vec() } else { events })
}
