//! Body of an error response.

use serde::Deserialize;

use super::object::Intent;

/// The `{"error": …}` envelope.
#[derive(Debug, Deserialize)]
pub(super) struct Body {
    pub(super) error: Fault,
}

/// The provider's error object. Its `message` is not parsed, because it may contain buyer input and is not
/// meant for programs.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Fault {
    #[serde(default, rename = "type")]
    pub(super) kind: Option<String>,
    #[serde(default)]
    pub(super) code: Option<String>,
    #[serde(default)]
    pub(super) decline_code: Option<String>,
    #[serde(default)]
    pub(super) param: Option<String>,
    #[serde(default)]
    pub(super) payment_intent: Option<Intent>,
}

impl Fault {
    /// Parses an error body. Returns `None` if it is not in the provider's format.
    pub(super) fn read(body: &[u8]) -> Option<Fault> {
        let fault = serde_json::from_slice::<Body>(body).ok()?.error;
        fault.kind.is_some().then_some(fault)
    }
}
