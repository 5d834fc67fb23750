//! The `[auth]` and `[cors]` sections.

use gateway::jwt::{ClaimsPolicy, KeyFile, KeySet};
use serde::Deserialize;

use super::error::Error;
use super::secret::Secret;
use super::settings::Settings;
use super::values::{duration, non_empty_items};

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct AuthConfig {
    #[serde(skip)]
    pub(crate) buyers: BuyerAuthConfig,
    /// Tokens with read access.
    pub(crate) viewer: Vec<Secret>,
    /// Tokens that can act on behalf of buyers.
    pub(crate) service: Vec<Secret>,
    /// Tokens with full access.
    pub(crate) admin: Vec<Secret>,
}

#[derive(Clone, Debug, Default)]
pub(crate) enum BuyerAuthConfig {
    /// The `Buyer-Id` header, unauthenticated.
    Open,
    /// The `Buyer-Id` header together with a service token.
    #[default]
    Service,
    /// The buyer's own JWT. The `Service` method is accepted too.
    Jwt(Box<JwtConfig>),
}

#[derive(Clone, Debug)]
pub(crate) struct JwtConfig {
    pub(crate) policy: ClaimsPolicy,
    /// HS256 secrets shared with the issuer.
    pub(crate) secrets: KeySet,
    /// The key file and the keys that it held at startup.
    pub(crate) key_file: Option<(KeyFile, KeySet)>,
}

pub(super) fn read(settings: &Settings) -> Result<AuthConfig, Error> {
    let buyers = match settings.value("auth.buyers", String::deserialize)?.as_str() {
        "open" => BuyerAuthConfig::Open,
        "service" => BuyerAuthConfig::Service,
        "jwt" => BuyerAuthConfig::Jwt(Box::new(read_jwt(settings)?)),
        _ => return Err(settings.invalid("auth.buyers")),
    };
    Ok(AuthConfig { buyers, ..settings.section("auth.tokens")? })
}

#[derive(Deserialize)]
struct JwtKeys {
    keys: Option<String>,
    secrets: Vec<Secret>,
}

/// Reads `[auth.jwt]` and loads its key file. Errors in the keys are reported before those in the policy.
fn read_jwt(settings: &Settings) -> Result<JwtConfig, Error> {
    let section: JwtKeys = settings.section("auth.jwt")?;
    let mut secrets = KeySet::default();
    for secret in section.secrets {
        secrets.add_secret(secret.expose()).map_err(|error| {
            let message =
                format!("`auth.jwt.secrets`: {error}; generate a secret with `openssl rand -hex 32`");
            settings.reject("auth.jwt.secrets", message)
        })?;
    }
    let key_file = section.keys.map(|path| KeyFile::open(&settings.base_dir().join(path))).transpose();
    let key_file =
        key_file.map_err(|error| settings.reject("auth.jwt.keys", format!("`auth.jwt.keys`: {error}")))?;
    if secrets.is_empty() && key_file.is_none() {
        let message = "`auth.buyers` = \"jwt\", but no verification key is configured; set `auth.jwt.keys` or \
                       `auth.jwt.secrets`";
        return Err(settings.reject("auth.buyers", message));
    }
    let policy = ClaimsPolicy {
        issuers: settings.value("auth.jwt.issuers", non_empty_items)?,
        audiences: settings.value("auth.jwt.audiences", non_empty_items)?,
        leeway: settings.value("auth.jwt.leeway", duration::<_, 0, 300_000>)?,
    };
    Ok(JwtConfig { policy, secrets, key_file })
}

pub(super) fn read_cors(settings: &Settings) -> Result<gateway::Cors, Error> {
    const KEY: &str = "cors.origins";
    let mut cors = gateway::Cors::default();
    for origin in settings.value(KEY, non_empty_items)? {
        // Browsers send the origin in lower case and without a trailing slash.
        cors.allow(&origin.trim_end_matches('/').to_ascii_lowercase())
            .map_err(|error| settings.reject(KEY, format!("`{KEY}` cannot contain {origin:?}: {error}")))?;
    }
    Ok(cors)
}
