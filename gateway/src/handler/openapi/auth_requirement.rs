//! Authorization requirements of routes.

use utoipa::openapi::path::Parameter;
use utoipa::openapi::security::SecurityRequirement;

use super::parameters;
use crate::http::identity::{BuyerAuth, Role};
use crate::http::problem::ErrorCode;

/// Name of the bearer token security scheme.
pub(super) const TOKEN_SCHEME: &str = "token";
/// Name of the security scheme of the web console's session cookie.
pub(super) const SESSION_SCHEME: &str = "session";

/// The callers that may use a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AuthRequirement {
    /// Any client that can reach the listener.
    Public,
    /// Any authenticated caller, or any client if buyers need no credentials ([`BuyerAuth::Open`]).
    CatalogReader,
    Buyer,
    /// A buyer, or an API token with any role. A buyer sees only their own objects, and an API token sees
    /// those of all buyers.
    BuyerOrApiToken,
    /// A buyer, or an API token with the `service` role or higher, which can act for any buyer.
    BuyerOrService,
    /// The shop's own server, which is trusted to act for any buyer. It needs an API token with the
    /// `service` role or higher, unless buyers need no credentials.
    ShopBackend,
    /// A token with at least this role.
    Role(Role),
    /// A `support` token, or a `service` token within limits that the handler checks.
    SupportOrService,
}

impl AuthRequirement {
    /// Returns the requirement as text for the operation's description.
    pub(super) fn description(self) -> String {
        match self {
            AuthRequirement::Public => "Requires no authentication.".to_owned(),
            AuthRequirement::CatalogReader => {
                "Requires a token of any kind, unless `auth.buyers` is `open`.".to_owned()
            }
            AuthRequirement::Buyer => "Requires buyer authentication.".to_owned(),
            AuthRequirement::BuyerOrApiToken => {
                "Buyers can access only their own objects. An API token without a `Buyer-Id` header can \
                 access those of all buyers."
                    .to_owned()
            }
            AuthRequirement::BuyerOrService => {
                "Requires buyer authentication, or a `service` token, which can act for any buyer.".to_owned()
            }
            AuthRequirement::ShopBackend => {
                "Requires a token with the `service` role or higher, unless `auth.buyers` is `open`."
                    .to_owned()
            }
            AuthRequirement::SupportOrService => {
                "Requires a token with the `support` or `admin` role. A `service` token is enough if the \
                 provider did not take the order's payment."
                    .to_owned()
            }
            AuthRequirement::Role(role @ (Role::Stock | Role::Support)) => {
                format!("Requires a token with the `{}` or `admin` role.", role.as_str())
            }
            AuthRequirement::Role(role) => {
                format!("Requires a token with the `{}` role or higher.", role.as_str())
            }
        }
    }

    /// Returns the security requirements of the route at `path`, any one of which is sufficient.
    pub(super) fn security_requirements(
        self,
        path: &str,
        buyer_auth: &BuyerAuth,
    ) -> Vec<SecurityRequirement> {
        let scheme = |name| SecurityRequirement::new::<_, [&str; 0], &str>(name, []);
        let mut requirements = match (self, buyer_auth) {
            (AuthRequirement::Public, _) => return Vec::new(),
            (AuthRequirement::Role(_) | AuthRequirement::SupportOrService, _)
            | (_, BuyerAuth::Service | BuyerAuth::Jwt(_)) => {
                vec![scheme(TOKEN_SCHEME)]
            }
            (_, BuyerAuth::Open) => vec![SecurityRequirement::default(), scheme(TOKEN_SCHEME)],
        };
        // The session cookie is scoped to `/v1`, so browsers do not send it to other paths.
        if path.starts_with("/v1/") {
            requirements.push(scheme(SESSION_SCHEME));
        }
        requirements
    }

    /// Returns the `Buyer-Id` parameter, if the route uses it.
    pub(super) fn buyer_id_parameter(self) -> Option<Parameter> {
        match self {
            AuthRequirement::Buyer => Some(parameters::buyer_id_header(true)),
            AuthRequirement::BuyerOrApiToken | AuthRequirement::BuyerOrService => {
                Some(parameters::buyer_id_header(false))
            }
            AuthRequirement::Public
            | AuthRequirement::CatalogReader
            | AuthRequirement::ShopBackend
            | AuthRequirement::Role(_)
            | AuthRequirement::SupportOrService => None,
        }
    }

    /// Returns the codes of authentication and authorization failures.
    pub(super) fn error_codes(self) -> &'static [ErrorCode] {
        match self {
            AuthRequirement::Public => &[],
            AuthRequirement::CatalogReader => &[ErrorCode::Unauthenticated],
            AuthRequirement::Buyer
            | AuthRequirement::BuyerOrApiToken
            | AuthRequirement::BuyerOrService
            | AuthRequirement::ShopBackend
            | AuthRequirement::Role(_)
            | AuthRequirement::SupportOrService => &[ErrorCode::Unauthenticated, ErrorCode::Forbidden],
        }
    }
}
