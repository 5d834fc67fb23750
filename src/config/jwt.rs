//! Reads the `[auth.jwt]` section of the configuration, which says how to verify buyers' JSON Web Tokens.

use std::net::IpAddr;
use std::time::Duration;

use gateway::OpenIdClient;
use gateway::jwt::{ClaimRule, ClaimsPolicy, KeyFile, KeySet};
use http::Uri;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Deserializer};

use super::deserializers::{deserialize_and_convert, duration, has_credentials, non_empty_items};
use super::error::Error;
use super::secret::Secret;
use super::untyped_settings::RawSettings;

/// Path of the discovery document below an issuer's URL (OpenID Connect Discovery 1.0, section 4).
const DISCOVERY_PATH: &str = "/.well-known/openid-configuration";

#[derive(Clone, Debug)]
pub struct JwtConfig {
    pub claims_policy: ClaimsPolicy,
    /// HS256 secrets shared with the issuer.
    pub hmac_secrets: KeySet,
    pub key_source: Option<JwtKeySource>,
    /// How the sale page signs buyers in.
    pub openid: Option<OpenIdClient>,
}

impl JwtConfig {
    /// Returns whether tokens of an identity provider are accepted.
    pub fn has_keys(&self) -> bool {
        !self.hmac_secrets.is_empty() || self.key_source.is_some()
    }
}

/// Source of the identity provider's public keys.
#[derive(Clone, Debug)]
pub enum JwtKeySource {
    /// A file and the keys that it held at startup.
    File(KeyFile, KeySet),
    IdentityProvider {
        location: JwtKeyLocation,
        refresh_interval: Duration,
        /// Trusted besides the system's roots.
        ca: Vec<CertificateDer<'static>>,
    },
}

#[derive(Clone, Debug)]
pub enum JwtKeyLocation {
    KeysUrl(Uri),
    /// URL of a discovery document, which contains the URL of the keys.
    DiscoveryUrl(Uri),
}

#[derive(Deserialize)]
struct KeySettings {
    keys: Option<String>,
    #[serde(deserialize_with = "keys_url")]
    keys_url: Option<Uri>,
    #[serde(deserialize_with = "discovery_url")]
    discovery_url: Option<Uri>,
    #[serde(deserialize_with = "duration::<_, 1_000, 86_400_000>")]
    refresh: Duration,
    secrets: Vec<Secret>,
}

/// Reads the section and loads its key file. Errors in the keys are reported before errors in the claims
/// policy.
pub(super) fn read_jwt(settings: &RawSettings) -> Result<JwtConfig, Error> {
    let section: KeySettings = settings.parse_section("auth.jwt")?;
    let mut hmac_secrets = KeySet::default();
    for secret in &section.secrets {
        hmac_secrets.add_hs256_secret(secret.expose()).map_err(|error| {
            let message =
                format!("`auth.jwt.secrets`: {error}; generate a secret with `openssl rand -hex 32`");
            settings.error_at("auth.jwt.secrets", message)
        })?;
    }

    let key_source = read_key_source(settings, section)?;
    let has_keys = !hmac_secrets.is_empty() || key_source.is_some();
    let has_email_sign_in = settings.parse_value("auth.email.enabled", bool::deserialize)?;
    if !has_keys && !has_email_sign_in {
        let message = "`auth.buyers` = \"jwt\", but no verification key is configured; set \
                       `auth.jwt.discovery_url`, `auth.jwt.keys_url`, `auth.jwt.keys` or `auth.jwt.secrets`, or \
                       `auth.email.enabled` for sign-in by email";
        return Err(settings.error_at("auth.buyers", message));
    }

    let mut claims_policy = ClaimsPolicy {
        issuers: settings.parse_value("auth.jwt.issuers", non_empty_items)?,
        audiences: settings.parse_value("auth.jwt.audiences", non_empty_items)?,
        rules: read_claim_rules(settings)?,
        allows_anonymous: settings.parse_value("auth.jwt.allow_anonymous", bool::deserialize)?,
        leeway: settings.parse_value("auth.jwt.leeway", duration::<_, 0, 300_000>)?,
        defers_signatures: settings.parse_value("auth.jwt.defer_signatures", bool::deserialize)?,
        uses_email: match settings.parse_value("auth.jwt.buyer_id", String::deserialize)?.as_str() {
            "sub" => false,
            "email" => true,
            _ => return Err(settings.invalid_value_error("auth.jwt.buyer_id")),
        },
    };
    if has_keys && has_email_sign_in && !claims_policy.uses_email {
        let message = "with both an identity provider and `auth.email.enabled`, one person would be two buyers; set \
                       `auth.jwt.buyer_id` = \"email\", or turn one kind of sign-in off";
        return Err(settings.error_at("auth.email.enabled", message));
    }

    let client_id = settings.parse_value("auth.jwt.client_id", Option::<String>::deserialize)?;
    // The page sends its ID token, whose audience is the client.
    claims_policy.audiences.extend(client_id.clone());
    // A default would refuse the buyers' tokens only once the sale is running.
    if has_keys && client_id.is_none() && !settings.is_set("auth.jwt.audiences") {
        let message = "`auth.jwt.audiences` is missing, and an identity provider signs the tokens for other services \
                       with the same keys; list the `aud` of your buyers' tokens, or set it to [] if they have none";
        return Err(settings.error_at("auth.jwt", message));
    }
    if let Some(JwtKeySource::IdentityProvider { location, .. }) = &key_source
        && claims_policy.issuers.is_empty()
    {
        match location {
            JwtKeyLocation::DiscoveryUrl(url) => claims_policy.issuers = issuers_from_discovery_url(url),
            JwtKeyLocation::KeysUrl(_) if claims_policy.audiences.is_empty() => {
                let message = "`auth.jwt.keys_url` requires `auth.jwt.issuers` or `auth.jwt.audiences`, because \
                               a provider may sign the tokens of all its customers with the same keys";
                return Err(settings.error_at("auth.jwt.keys_url", message));
            }
            JwtKeyLocation::KeysUrl(_) => {}
        }
    }

    let openid = client_id.map(|id| read_openid_client(settings, id, &claims_policy)).transpose()?;
    Ok(JwtConfig { claims_policy, hmac_secrets, key_source, openid })
}

fn read_openid_client(
    settings: &RawSettings,
    client_id: String,
    policy: &ClaimsPolicy,
) -> Result<OpenIdClient, Error> {
    const KEY: &str = "auth.jwt.client_id";
    if client_id.is_empty() || client_id.contains(char::is_whitespace) {
        return Err(settings.invalid_value_error(KEY));
    }
    if !settings.is_set("auth.jwt.discovery_url") {
        return Err(settings.missing_key_error("auth.jwt.discovery_url", KEY));
    }
    if settings.is_set("shop.login_url") {
        let message = "the sale page has one button for the shop's accounts; remove `shop.login_url` or `auth.jwt.client_id`";
        return Err(settings.error_at(KEY, message));
    }

    // The nodes may reach the provider under another name than browsers do, and `issuers` then has the public one.
    let issuer = policy.issuers.iter().find(|issuer| parse_key_url(issuer).is_some());
    let message = "`auth.jwt.client_id` needs the provider's https:// URL in `auth.jwt.issuers`";
    Ok(OpenIdClient { issuer: issuer.ok_or_else(|| settings.error_at(KEY, message))?.clone(), client_id })
}

fn read_ca(settings: &RawSettings) -> Result<Vec<CertificateDer<'static>>, Error> {
    const KEY: &str = "auth.jwt.ca";
    if !settings.is_set(KEY) {
        return Ok(Vec::new());
    }

    let failed = |cause: &str| settings.error_at(KEY, format!("`{KEY}`: {cause}"));
    let pem =
        catalog::text::read(&settings.resolve_path(KEY)?).map_err(|cause| failed(&cause.to_string()))?;
    let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    certificates.ok().filter(|it| !it.is_empty()).ok_or_else(|| failed("the file has no PEM certificate"))
}

fn read_key_source(settings: &RawSettings, section: KeySettings) -> Result<Option<JwtKeySource>, Error> {
    let ca = read_ca(settings)?;
    let identity_provider_source =
        |location| JwtKeySource::IdentityProvider { location, refresh_interval: section.refresh, ca };
    Ok(Some(match (section.keys, section.keys_url, section.discovery_url) {
        (None, None, None) => return Ok(None),
        (Some(path), None, None) if path.starts_with("https://") || path.starts_with("http://") => {
            let message = "`auth.jwt.keys` is a file; for a URL, use `auth.jwt.keys_url`";
            return Err(settings.error_at("auth.jwt.keys", message));
        }
        (Some(path), None, None) => {
            let (file, keys) = KeyFile::open(&settings.base_dir().join(path))
                .map_err(|error| settings.error_at("auth.jwt.keys", format!("`auth.jwt.keys`: {error}")))?;
            JwtKeySource::File(file, keys)
        }
        (None, Some(url), None) => identity_provider_source(JwtKeyLocation::KeysUrl(url)),
        (None, None, Some(url)) => identity_provider_source(JwtKeyLocation::DiscoveryUrl(url)),
        _ => {
            let message = "set only one of `auth.jwt.keys`, `auth.jwt.keys_url` and `auth.jwt.discovery_url`";
            return Err(settings.error_at("auth.jwt", message));
        }
    }))
}

fn read_claim_rules(settings: &RawSettings) -> Result<Vec<ClaimRule>, Error> {
    const KEY: &str = "auth.jwt.required_claims";
    let parse = |text: &String| {
        text.parse()
            .map_err(|error| settings.error_at(KEY, format!("`{KEY}` cannot contain {text:?}: {error}")))
    };
    settings.parse_value(KEY, non_empty_items)?.iter().map(parse).collect()
}

/// Returns the issuer whose discovery document is at `url`, spelled both without and with a trailing slash.
fn issuers_from_discovery_url(url: &Uri) -> Vec<String> {
    let url = url.to_string();
    let issuer = url.split_once(DISCOVERY_PATH).map_or(&*url, |(issuer, _)| issuer);
    vec![issuer.to_owned(), format!("{issuer}/")]
}

fn keys_url<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Uri>, D::Error> {
    deserialize_and_convert(input, |text: Option<String>| {
        text.map_or(Some(None), |text| parse_key_url(&text).map(Some))
    })
}

/// Accepts the URL of an issuer or of its discovery document, and returns the document's URL.
fn discovery_url<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Uri>, D::Error> {
    let parse = |text: String| match text.contains(DISCOVERY_PATH) {
        true => parse_key_url(&text),
        false if text.contains(['?', '#']) || text.contains("/.well-known/") => None,
        false => parse_key_url(&format!("{}{DISCOVERY_PATH}", text.trim_end_matches('/'))),
    };
    deserialize_and_convert(input, |text: Option<String>| {
        text.map_or(Some(None), |text| parse(text).map(Some))
    })
}

/// Parses a URL from which keys may be fetched. Anyone who can alter the response can substitute their own
/// keys and forge tokens, so plain HTTP is allowed only on loopback.
pub(super) fn parse_key_url(text: &str) -> Option<Uri> {
    // Use the HTTP client's parser first, because it is stricter than `Uri`'s, for example about ports.
    let url: Uri = reqwest::Url::parse(text).ok()?.as_str().parse().ok()?;
    let is_secure = match url.scheme_str()? {
        "https" => true,
        "http" => is_loopback_url(&url),
        _ => false,
    };
    (is_secure && !has_credentials(&url)).then_some(url)
}

pub(super) fn is_loopback_url(url: &Uri) -> bool {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}
