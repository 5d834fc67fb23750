//! Body of an error response.

use serde::Deserialize;

use super::object::Intent;

/// The `{"error": …}` envelope.
#[derive(Debug, Deserialize)]
pub(super) struct ErrorEnvelope {
    pub(super) error: ErrorBody,
}

/// The provider's error object. Its `message` is not parsed, because it may contain buyer input and is not
/// meant for programs.
#[derive(Debug, Default, Deserialize)]
pub(super) struct ErrorBody {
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

impl ErrorBody {
    /// Parses an error body. Returns `None` if it is not in the provider's format.
    pub(super) fn parse(body: &[u8]) -> Option<ErrorBody> {
        let error = serde_json::from_slice::<ErrorEnvelope>(body).ok()?.error;
        error.kind.is_some().then_some(error)
    }
}
