//! The bodies with which operators and buyers sign in.

use api_model::schemas;
use engine::{GroupId, SignInId, SignInSecret};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa::openapi::Object;

use crate::http::body::json_body::{FieldSpec, JsonBody};
use crate::http::identity::BuyerAddress;
use crate::http::problem::Problem;

/// Parameters for signing in.
#[derive(Deserialize, ToSchema)]
#[schema(as = SessionInput)]
#[serde(deny_unknown_fields)]
pub(crate) struct SignInBody {
    token: String,
}

impl JsonBody for SignInBody {
    const FIELDS: &'static [FieldSpec] =
        &[("token", "a `viewer`, `support`, `service` or `admin` token of this cluster")];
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

/// Parameters for starting a sign-in by email.
#[derive(Deserialize, ToSchema)]
#[schema(as = SignInRequest)]
#[serde(deny_unknown_fields)]
pub(crate) struct EmailSignInBody {
    email: String,
    #[schema(schema_with = product_group_id_or_null_schema)]
    group: Option<String>,
    #[schema(pattern = "^[0-9a-f]{8}$")]
    state: Option<String>,
}

impl JsonBody for EmailSignInBody {
    const FIELDS: &'static [FieldSpec] = &[
        ("email", "one email address, like ann@example.org, with only ASCII before the @"),
        ("group", "the group whose sale page the mail links to, or null"),
        ("state", "eight lowercase hex digits with which the id in the link will end, or null"),
    ];
}

impl EmailSignInBody {
    pub(crate) fn state(&self) -> Result<Option<u32>, Problem> {
        let Some(text) = self.state.as_deref() else { return Ok(None) };
        let state = u32::from_str_radix(text, 16).ok().filter(|state| format!("{state:08x}") == text);
        Self::check_field("state", state.is_some())?;
        Ok(state)
    }

    pub(crate) fn validate(self) -> Result<(BuyerAddress, Option<GroupId>), Problem> {
        let address = BuyerAddress::parse(&self.email).ok_or_else(|| Self::invalid_field("email"))?;
        Ok((address, Self::parse_optional_field("group", self.group.as_deref())?))
    }
}

/// Parameters for completing a sign-in by email.
#[derive(Deserialize, ToSchema)]
#[schema(as = SignInVerification)]
#[serde(deny_unknown_fields)]
pub(crate) struct VerificationBody {
    #[schema(schema_with = schemas::uuid)]
    sign_in_id: String,
    code: String,
}

impl JsonBody for VerificationBody {
    const FIELDS: &'static [FieldSpec] = &[
        ("sign_in_id", "the `sign_in_id` that started the sign-in"),
        ("code", "a string with the code in the mail, or with the secret in its link"),
    ];
}

impl VerificationBody {
    pub(crate) fn validate(mut self) -> Result<(SignInId, SignInSecret), Problem> {
        self.code.retain(|c| !c.is_whitespace() && c != '-');
        Ok((Self::parse_field("sign_in_id", &self.sign_in_id)?, Self::parse_field("code", &self.code)?))
    }
}

fn product_group_id_or_null_schema() -> Object {
    schemas::or_null(schemas::product_group_id())
}
