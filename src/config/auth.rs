//! Reads the `[auth]` and `[cors]` sections of the configuration file.

use serde::Deserialize;

use super::deserializers::non_empty_items;
use super::error::Error;
use super::jwt::{self, JwtConfig};
use super::secret::Secret;
use super::untyped_settings::RawSettings;

#[derive(Clone, Debug, Deserialize)]
pub struct AuthConfig {
    #[serde(skip)]
    pub buyers: BuyerAuthConfig,
    /// Tokens with read access.
    pub viewer: Vec<Secret>,
    /// Tokens that can act on behalf of buyers.
    pub service: Vec<Secret>,
    /// Tokens with full access.
    pub admin: Vec<Secret>,
}

/// How a request identifies and authenticates its buyer.
#[derive(Clone, Debug, Default)]
pub enum BuyerAuthConfig {
    /// The `Buyer-Id` header, unauthenticated.
    Open,
    /// The `Buyer-Id` header together with a service token.
    #[default]
    Service,
    /// The buyer's own JWT. The `Service` method is accepted too.
    Jwt(Box<JwtConfig>),
}

pub(super) fn read_auth(settings: &RawSettings) -> Result<AuthConfig, Error> {
    let buyer_auth = match settings.parse_value("auth.buyers", String::deserialize)?.as_str() {
        "open" => BuyerAuthConfig::Open,
        "service" => BuyerAuthConfig::Service,
        "jwt" => BuyerAuthConfig::Jwt(Box::new(jwt::read_jwt(settings)?)),
        _ => return Err(settings.invalid_value_error("auth.buyers")),
    };
    Ok(AuthConfig { buyers: buyer_auth, ..settings.parse_section("auth.tokens")? })
}

pub(super) fn read_cors(settings: &RawSettings) -> Result<gateway::CorsPolicy, Error> {
    const KEY: &str = "cors.origins";
    let mut cors = gateway::CorsPolicy::default();
    for origin in settings.parse_value(KEY, non_empty_items)? {
        // Browsers send the origin in lower case and without a trailing slash.
        cors.allow(&origin.trim_end_matches('/').to_ascii_lowercase())
            .map_err(|error| settings.error_at(KEY, format!("`{KEY}` cannot contain {origin:?}: {error}")))?;
    }
    Ok(cors)
}
