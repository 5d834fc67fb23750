//! The body of `POST /v1/session`.

use serde::Deserialize;
use utoipa::ToSchema;

use super::json_body::{FieldSpec, JsonBody};

/// Parameters for signing in.
#[derive(Deserialize, ToSchema)]
#[schema(as = SessionInput)]
#[serde(deny_unknown_fields)]
pub(crate) struct SignInBody {
    token: String,
}

impl JsonBody for SignInBody {
    const FIELDS: &'static [FieldSpec] =
        &[("token", "a `viewer`, `service` or `admin` token of this cluster")];
}

impl SignInBody {
    /// Returns the token without the whitespace or `Bearer` prefix that is often pasted with it.
    pub(crate) fn token(&self) -> &str {
        let text = self.token.trim();
        match text.split_once(' ') {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim_start(),
            _ => text,
        }
    }
}
