//! The `[[webhook]]` sections.

use gateway::EventType;
use http::Uri;
use webhooks::{Endpoint, SigningKey};

use super::schema::WEBHOOKS;
use super::settings::Settings;
use super::{Error, Secret, SecretError};

/// Maximum number of webhooks. One of a shard's outbox consumers is reserved for `GET /v1/events`.
const COUNT_MAX: usize = engine::limits::CONSUMERS_MAX - 1;

/// An outbound webhook.
#[derive(Clone, Debug)]
pub(crate) struct Webhook {
    /// Name, URL and signing keys.
    pub(crate) endpoint: Endpoint,
    /// Event types to deliver.
    pub(crate) events: Vec<EventType>,
}

/// Reads all webhooks in file order.
pub(super) fn config(settings: &Settings) -> Result<Vec<Webhook>, Error> {
    let names = settings.items(&WEBHOOKS);
    if names.len() > COUNT_MAX {
        return Err(Error::TooManyWebhooks {
            path: settings.path.clone(),
            count: names.len(),
            most: COUNT_MAX,
        });
    }
    names.iter().map(|name| webhook(settings, name)).collect()
}

fn webhook(settings: &Settings, name: &str) -> Result<Webhook, Error> {
    let key = |leaf: &str| format!("{}.{leaf}", WEBHOOKS.item(name));
    if name.len() > 48 {
        return Err(settings.wrong(&key("name")));
    }
    let endpoint = Endpoint {
        name: name.to_owned(),
        url: url(settings, &key("url"))?,
        keys: keys(settings, &key("secrets"))?,
    };
    Ok(Webhook { endpoint, events: events(settings, &key("events"))? })
}

fn url(settings: &Settings, key: &str) -> Result<Uri, Error> {
    let url: Uri = settings.text(key)?.parse().map_err(|_| settings.wrong(key))?;
    let is_one = matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some();
    // Reject credentials in the URL: they would not be sent, and the error must not echo them.
    let has_user = url.authority().is_some_and(|authority| authority.as_str().contains('@'));
    match (is_one, has_user) {
        (true, false) => Ok(url),
        (_, true) => Err(settings.wrong_but_shown(key, "a URL with credentials".to_owned())),
        _ => Err(settings.wrong(key)),
    }
}

fn keys(settings: &Settings, key: &str) -> Result<Vec<SigningKey>, Error> {
    let secrets = settings.secrets(key)?;
    if secrets.is_empty() {
        return Err(settings.wrong_but_shown(key, "an empty list".to_owned()));
    }
    let read = |secret: &Secret| secret.expose().parse();
    let read: Result<Vec<SigningKey>, _> = secrets.iter().map(read).collect();
    read.map_err(|_| settings.bad_secret(key, SecretError::NoSigningKey))
}

fn events(settings: &Settings, key: &str) -> Result<Vec<EventType>, Error> {
    let events: Result<Vec<EventType>, _> = settings.texts(key)?.iter().map(|text| text.parse()).collect();
    let events = events.map_err(|_| settings.wrong(key))?;
    Ok(if events.is_empty() { EventType::ALL.to_vec() } else { events })
}
