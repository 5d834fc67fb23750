//! Authorization requirements of routes.

use utoipa::openapi::path::Parameter;
use utoipa::openapi::security::SecurityRequirement;

use super::parameters;
use crate::config::Buyers;
use crate::identity::Role;
use crate::problem::Code;

/// Name of the bearer token security scheme.
pub(super) const TOKEN: &str = "token";

/// The callers that may use a route, as documented in `docs/api.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Caller {
    /// Any client that can reach the listener.
    Everybody,
    /// Any authenticated caller, or any client if buyer authentication is open.
    Anyone,
    /// A buyer.
    Buyer,
    /// A buyer, who sees only their own objects, or a role token, which sees all.
    Reader,
    /// A buyer, or a service token acting for any buyer.
    Holder,
    /// A token with at least this role.
    Role(Role),
}

impl Caller {
    /// Returns the requirement as text for the operation's description.
    pub(super) fn sentence(self) -> String {
        match self {
            Caller::Everybody => "Requires no authentication.".to_owned(),
            Caller::Anyone => "Requires a token of any kind, unless `auth.buyers` is `open`.".to_owned(),
            Caller::Buyer => "Requires buyer authentication.".to_owned(),
            Caller::Reader => {
                "Buyers can access only their own objects. An API token without a `Buyer-Id` header can \
                 access those of all buyers."
                    .to_owned()
            }
            Caller::Holder => {
                "Requires buyer authentication, or a `service` token, which can act for any buyer.".to_owned()
            }
            Caller::Role(role) => format!("Requires a token with the `{}` role or higher.", role.as_str()),
        }
    }

    /// Returns the security requirements, any one of which is sufficient.
    pub(super) fn security(self, buyers: &Buyers) -> Vec<SecurityRequirement> {
        let token = SecurityRequirement::new::<_, [&str; 0], &str>(TOKEN, []);
        let nothing = SecurityRequirement::default();
        match (self, buyers) {
            (Caller::Everybody, _) => Vec::new(),
            (Caller::Role(_), _) | (_, Buyers::Service | Buyers::Jwt(_)) => vec![token],
            (_, Buyers::Open) => vec![nothing, token],
        }
    }

    /// Returns the `Buyer-Id` parameter, if the route uses it.
    pub(super) fn buyer(self) -> Option<Parameter> {
        match self {
            Caller::Buyer => Some(parameters::buyer(true)),
            Caller::Reader | Caller::Holder => Some(parameters::buyer(false)),
            Caller::Everybody | Caller::Anyone | Caller::Role(_) => None,
        }
    }

    /// Returns the codes of authentication and authorization failures.
    pub(super) fn codes(self) -> &'static [Code] {
        match self {
            Caller::Everybody => &[],
            Caller::Anyone => &[Code::Unauthenticated],
            Caller::Buyer | Caller::Reader | Caller::Holder | Caller::Role(_) => {
                &[Code::Unauthenticated, Code::Forbidden]
            }
        }
    }
}
