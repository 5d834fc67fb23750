//! Webhook endpoints and their signing secrets.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::intent::Metadata;

/// A webhook signing secret, redacted in `Debug` output.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Secret(pub(crate) String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningSecret(…)")
    }
}

/// A rolled secret that still signs deliveries alongside its replacement.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Retiring {
    pub(crate) secret: Secret,
    /// Expiry time in milliseconds on the simulator's clock.
    pub(crate) until: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Endpoint {
    pub(crate) id: String,
    pub(crate) serial: u64,
    pub(crate) created: i64,
    pub(crate) url: String,
    pub(crate) enabled_events: Vec<String>,
    pub(crate) disabled: bool,
    pub(crate) deleted: bool,
    /// API version of delivered events. `None` uses the account's version.
    pub(crate) api_version: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) metadata: Metadata,
    pub(crate) secret: Secret,
    pub(crate) retiring: Option<Retiring>,
}

impl Endpoint {
    /// Returns whether the endpoint is active and subscribed to this event type.
    pub(crate) fn wants(&self, kind: &str) -> bool {
        !self.disabled
            && !self.deleted
            && self.enabled_events.iter().any(|event| event == "*" || event == kind)
    }

    /// Returns the secrets that are valid at `now`, newest first.
    pub(crate) fn secrets(&self, now: i64) -> Vec<&Secret> {
        let retiring = self.retiring.as_ref().filter(|retiring| now < retiring.until);
        std::iter::once(&self.secret).chain(retiring.map(|retiring| &retiring.secret)).collect()
    }
}
