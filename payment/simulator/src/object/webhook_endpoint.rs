//! Webhook endpoints and their signing secrets.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::intent::Metadata;
use crate::id;

/// A webhook signing secret, redacted in `Debug` output.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SigningSecret(pub(crate) String);

impl SigningSecret {
    pub(crate) fn generate() -> SigningSecret {
        SigningSecret(format!("whsec_{}", id::random_secret()))
    }
}

impl fmt::Debug for SigningSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningSecret(…)")
    }
}

/// The previous secret after a rotation. Until it expires, deliveries are signed with both secrets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RetiringSecret {
    pub(crate) secret: SigningSecret,
    /// Expiry time in milliseconds on the simulator's clock.
    pub(crate) until: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct WebhookEndpoint {
    pub(crate) id: String,
    /// The simulator's sequence number for this object, from which `id` is derived.
    pub(crate) serial: u64,
    pub(crate) created: i64,
    pub(crate) url: String,
    pub(crate) enabled_events: Vec<String>,
    pub(crate) disabled: bool,
    pub(crate) deleted: bool,
    /// API version of delivered events. `None` uses the version of the Stripe account that owns the endpoint.
    pub(crate) api_version: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) metadata: Metadata,
    pub(crate) secret: SigningSecret,
    pub(crate) retiring: Option<RetiringSecret>,
}

impl WebhookEndpoint {
    /// Returns whether the endpoint is active and subscribed to this event type.
    pub(crate) fn is_subscribed(&self, event_type: &str) -> bool {
        !self.disabled
            && !self.deleted
            && self.enabled_events.iter().any(|event| event == "*" || event == event_type)
    }

    /// Returns the secrets that are valid at `now_ms`, newest first.
    pub(crate) fn valid_secrets(&self, now_ms: i64) -> Vec<&SigningSecret> {
        let retiring = self.retiring.as_ref().filter(|retiring| now_ms < retiring.until);
        std::iter::once(&self.secret).chain(retiring.map(|retiring| &retiring.secret)).collect()
    }
}
