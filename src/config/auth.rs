//! Reads the `[auth]` and `[cors]` sections of the configuration file.

use std::time::Duration;

use engine::ActivityText;
use gateway::{EmailSignInConfig, Rate, SignInTokens};
use serde::{Deserialize, Deserializer};

use super::deserializers::{deserialize_and_convert, duration, non_empty_items, number, rate};
use super::error::Error;
use super::jwt::{self, JwtConfig};
use super::secret::Secret;
use super::untyped_settings::RawSettings;

#[derive(Clone, Debug, Deserialize)]
pub struct AuthConfig {
    #[serde(skip)]
    pub buyers: BuyerAuthConfig,
    /// Sign-in by email, if enabled.
    #[serde(skip)]
    pub email: Option<EmailSignInConfig>,
    /// Tokens with read access.
    pub viewer: Vec<TokenConfig>,
    /// Tokens that can also correct and refund orders.
    pub support: Vec<TokenConfig>,
    /// Tokens that can act on behalf of buyers.
    pub service: Vec<TokenConfig>,
    /// Tokens with full access.
    pub admin: Vec<TokenConfig>,
}

/// An API token, and the name under which its changes are recorded.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenConfig {
    #[serde(default, deserialize_with = "token_name")]
    pub name: Option<ActivityText>,
    pub token: Secret,
}

fn token_name<'de, D: Deserializer<'de>>(input: D) -> Result<Option<ActivityText>, D::Error> {
    // Clients remove the segments `.` and `..` from the path that revokes a token.
    let parse = |name: String| Some(name.trim()).filter(|name| !matches!(*name, "." | ".."))?.parse().ok();
    deserialize_and_convert(input, parse).map(Some)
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

impl BuyerAuthConfig {
    pub fn jwt(&self) -> Option<&JwtConfig> {
        if let BuyerAuthConfig::Jwt(jwt) = self { Some(jwt) } else { None }
    }
}

pub(super) fn read_auth(settings: &RawSettings) -> Result<AuthConfig, Error> {
    let buyer_auth = match settings.parse_value("auth.buyers", String::deserialize)?.as_str() {
        "open" => BuyerAuthConfig::Open,
        "service" => BuyerAuthConfig::Service,
        "jwt" => BuyerAuthConfig::Jwt(Box::new(jwt::read_jwt(settings)?)),
        _ => return Err(settings.invalid_value_error("auth.buyers")),
    };
    Ok(AuthConfig {
        email: read_email(settings, &buyer_auth)?,
        buyers: buyer_auth,
        ..settings.parse_section("auth.tokens")?
    })
}

#[derive(Deserialize)]
struct EmailSection {
    enabled: bool,
    #[serde(deserialize_with = "duration::<_, 3_600_000, { 365 * 86_400_000 }>")]
    token_lifetime: Duration,
    #[serde(deserialize_with = "domains")]
    allowed_domains: Vec<String>,
    #[serde(deserialize_with = "domains")]
    blocked_domains: Vec<String>,
    #[serde(deserialize_with = "rate")]
    per_ip: Option<Rate>,
    #[serde(deserialize_with = "number::<_, _, 1, 1_000_000>")]
    pending: u32,
}

fn read_email(settings: &RawSettings, buyers: &BuyerAuthConfig) -> Result<Option<EmailSignInConfig>, Error> {
    let EmailSection { enabled, token_lifetime, allowed_domains, blocked_domains, per_ip, pending } =
        settings.parse_section("auth.email")?;
    match buyers {
        _ if !enabled => Ok(None),
        BuyerAuthConfig::Jwt(_) => Ok(Some(EmailSignInConfig {
            tokens: SignInTokens::default(),
            token_lifetime,
            allowed_domains,
            blocked_domains,
            per_ip,
            pending_max: pending,
        })),
        _ => Err(settings.error_at(
            "auth.email.enabled",
            "`auth.email.enabled` is true, which requires `auth.buyers` = \"jwt\"",
        )),
    }
}

/// Also reads `@example.org` and `*.example.org`. A domain always includes its subdomains.
fn domains<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    deserialize_and_convert(input, |names: Vec<String>| {
        names
            .iter()
            .map(|name| catalog::email::ascii_domain(name.trim().trim_start_matches(['*', '@', '.'])))
            .collect()
    })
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
