//! The `[limits]` section of the configuration file.

use std::time::Duration;

use gateway::CaptchaService;
use gateway::{BotChallengeConfig, ConnectionConfig, ForwardedHeader, LimiterConfig, Rate, TrustedProxies};
use http::Uri;
use ipnet::IpNet;
use serde::{Deserialize, Deserializer};

use super::deserializers::{
    deserialize_and_convert, duration, is_host_name, networks, number, public_key, rate,
};
use super::error::Error;
use super::secret::Secret;
use super::untyped_settings::RawSettings;

#[derive(Clone, Debug, Deserialize)]
pub struct LimitsConfig {
    #[serde(deserialize_with = "number::<_, _, 1_024, { 1 << 20 }>")]
    pub body_bytes: usize,
    /// Maximum concurrent requests.
    #[serde(deserialize_with = "number::<_, _, 1, 1_000_000>")]
    pub in_flight: usize,
    #[serde(deserialize_with = "duration::<_, 100, 60_000>")]
    pub request_timeout: Duration,
    /// Maximum open client connections.
    #[serde(skip)]
    pub connections: usize,
    /// The node warns if its open file limit allows fewer connections than this.
    #[serde(skip)]
    pub expected_connections: usize,
    /// Maximum open server-sent event streams.
    #[serde(deserialize_with = "number::<_, _, 0, 1_000_000>")]
    pub streams: usize,
    /// Number of worker threads; at least one.
    #[serde(deserialize_with = "deserialize_thread_count")]
    pub threads: usize,
    /// Memory that the node may use, or 0 to detect it.
    #[serde(deserialize_with = "deserialize_memory_bytes")]
    pub memory_bytes: u64,
    /// How long connections are still accepted after the shutdown signal, while `/readyz` fails.
    #[serde(deserialize_with = "duration::<_, 0, 300_000>")]
    pub drain_notice: Duration,
    /// Timeout for a client to send a request's headers or to read a response.
    #[serde(deserialize_with = "duration::<_, 1_000, 600_000>")]
    pub client_timeout: Duration,
    /// Time that a connection stays open between requests.
    #[serde(skip)]
    pub idle_timeout: Duration,
    /// Rate limits and per-client limits.
    #[serde(skip)]
    pub rate_limits: LimiterConfig,
    /// Determines which reservation requests must pass a bot challenge.
    #[serde(skip)]
    pub challenges: BotChallengeConfig,
    /// External CAPTCHA service to use instead of the built-in proof-of-work challenge.
    #[serde(skip)]
    pub captcha: Option<CaptchaConfig>,
}

/// External CAPTCHA service, such as Turnstile or hCaptcha.
#[derive(Clone, Debug, Deserialize)]
pub struct CaptchaConfig {
    /// URL of the `siteverify` endpoint.
    #[serde(deserialize_with = "deserialize_captcha_url")]
    pub url: Uri,
    /// Public key that browsers send to the service.
    #[serde(deserialize_with = "public_key")]
    pub site_key: String,
    /// Secret that nodes send to the service.
    pub secret: Secret,
    /// The action that a token must have been issued for, if any.
    #[serde(deserialize_with = "deserialize_captcha_action")]
    pub action: Option<String>,
    /// The sites on which a token may have been issued. An empty list accepts any site.
    #[serde(deserialize_with = "deserialize_host_names")]
    pub hostnames: Vec<String>,
    /// The lowest score to accept. `None` if the service's scores are not reCAPTCHA's.
    #[serde(deserialize_with = "deserialize_score")]
    pub min_score: Option<f64>,
}

const DEFAULT_CONNECTIONS_MIN: usize = 20_000;
/// An HTTP/2 connection that has been in use for a while, with its socket in the kernel.
const BYTES_PER_CONNECTION: u64 = 48 << 10;

/// `memory_bytes` is 0 if it must be detected.
fn default_connections(memory_bytes: u64) -> usize {
    let memory_bytes = if memory_bytes > 0 { Some(memory_bytes) } else { platform::current().memory_limit() };
    let fitting = memory_bytes.unwrap_or(0) / 4 / BYTES_PER_CONNECTION;
    usize::try_from(fitting).unwrap_or(usize::MAX).clamp(DEFAULT_CONNECTIONS_MIN, 1_000_000)
}

/// The threshold that Google recommends to start with.
const RECAPTCHA_SCORE_MIN: f64 = 0.5;

fn read_captcha(settings: &RawSettings) -> Result<CaptchaConfig, Error> {
    const KEY: &str = "limits.verifier.min_score";
    let config: CaptchaConfig = settings.parse_section("limits.verifier")?;
    let named = settings.parse_value("shop.captcha", Option::<CaptchaService>::deserialize)?;
    match named.or_else(|| super::sale_page::captcha_service(config.url.host()?)) {
        // hCaptcha's score is a risk, so a high one means a bot.
        Some(CaptchaService::Hcaptcha | CaptchaService::Turnstile) if config.min_score.is_some() => {
            Err(settings.error_at(KEY, format!("`{KEY}` applies only to reCAPTCHA; remove it")))
        }
        Some(CaptchaService::Hcaptcha | CaptchaService::Turnstile) => Ok(config),
        Some(CaptchaService::Recaptcha) | None => {
            Ok(CaptchaConfig { min_score: config.min_score.or(Some(RECAPTCHA_SCORE_MIN)), ..config })
        }
    }
}

fn deserialize_score<'de, D: Deserializer<'de>>(input: D) -> Result<Option<f64>, D::Error> {
    deserialize_and_convert(input, |score: Option<f64>| {
        score.is_none_or(|score| (0.0..=1.0).contains(&score)).then_some(score)
    })
}

/// The `[limits]` settings that go into the gateway's `LimiterConfig` and `BotChallengeConfig`.
#[derive(Deserialize)]
struct GatewayLimits {
    #[serde(deserialize_with = "rate")]
    per_ip: Option<Rate>,
    #[serde(deserialize_with = "rate")]
    per_buyer: Option<Rate>,
    #[serde(deserialize_with = "rate")]
    wrong_codes: Option<Rate>,
    #[serde(deserialize_with = "rate")]
    declines: Option<Rate>,
    #[serde(deserialize_with = "rate")]
    global: Option<Rate>,
    #[serde(deserialize_with = "number::<_, _, 1, 1_000_000>")]
    connections_per_ip: usize,
    #[serde(deserialize_with = "duration::<_, 10, 60_000>")]
    queue_delay: Duration,
    #[serde(deserialize_with = "rate")]
    suspicious: Option<Rate>,
    #[serde(deserialize_with = "deserialize_product_ids")]
    challenge_always: Vec<String>,
    #[serde(deserialize_with = "networks")]
    unlimited: Vec<IpNet>,
    #[serde(deserialize_with = "networks")]
    trusted_proxies: Vec<IpNet>,
    #[serde(deserialize_with = "deserialize_forwarded_header")]
    forwarded_by: ForwardedHeader,
    #[serde(deserialize_with = "deserialize_proxy_secrets")]
    proxy_secrets: Vec<Secret>,
}

pub(super) fn read(settings: &RawSettings) -> Result<LimitsConfig, Error> {
    let gateway_limits: GatewayLimits = settings.parse_section("limits")?;
    let GatewayLimits {
        per_ip,
        per_buyer,
        wrong_codes,
        declines,
        global,
        connections_per_ip,
        queue_delay,
        unlimited: exempt_networks,
        ..
    } = gateway_limits;

    if !gateway_limits.proxy_secrets.is_empty() && gateway_limits.trusted_proxies.is_empty() {
        const KEY: &str = "limits.proxy_secrets";
        let message = format!(
            "`{KEY}` applies only to connections from `limits.trusted_proxies`; list the last proxy there"
        );
        return Err(settings.error_at(KEY, message));
    }
    let secrets = Vec::from_iter(gateway_limits.proxy_secrets.iter().map(Secret::expose));
    let proxies = TrustedProxies::new(gateway_limits.trusted_proxies, gateway_limits.forwarded_by, &secrets);

    let node_limits: LimitsConfig = settings.parse_section("limits")?;
    let idle_timeout = match settings.is_set("limits.idle_timeout") {
        true => settings.parse_value("limits.idle_timeout", duration::<_, 1_000, 7_200_000>)?,
        // Default to at least `client_timeout`, because an operator may have raised that setting to keep idle
        // connections open longer than a proxy does.
        false => node_limits.client_timeout.max(ConnectionConfig::default().idle_timeout),
    };
    let configured_connections = match settings.is_set("limits.connections") {
        true => Some(settings.parse_value("limits.connections", number::<_, _, 1, 1_000_000>)?),
        false => None,
    };

    Ok(LimitsConfig {
        connections: configured_connections.unwrap_or_else(|| default_connections(node_limits.memory_bytes)),
        expected_connections: configured_connections.unwrap_or(DEFAULT_CONNECTIONS_MIN),
        idle_timeout,
        rate_limits: LimiterConfig {
            per_ip,
            per_buyer,
            wrong_codes,
            declines,
            global,
            connections_per_ip,
            exempt_networks,
            proxies,
            queue_delay_target: queue_delay,
        },
        challenges: BotChallengeConfig {
            suspicious_rate: gateway_limits.suspicious,
            always_required_products: gateway_limits.challenge_always,
            captcha_verifier: None,
        },
        captcha: settings.is_set("limits.verifier").then(|| read_captcha(settings)).transpose()?,
        ..node_limits
    })
}

fn deserialize_thread_count<'de, D: Deserializer<'de>>(input: D) -> Result<usize, D::Error> {
    Ok(match number::<_, _, 0, 1_024>(input)? {
        0 => std::thread::available_parallelism().map_or(1, usize::from),
        threads => threads,
    })
}

/// Deserializes the memory limit in bytes. Nonzero values below 1 MiB are rejected, because they were
/// probably meant as MiB or GiB. With so low a limit, the node would refuse every reservation.
fn deserialize_memory_bytes<'de, D: Deserializer<'de>>(input: D) -> Result<u64, D::Error> {
    deserialize_and_convert(input, |bytes: u64| {
        (bytes == 0 || (1 << 20..=1 << 50).contains(&bytes)).then_some(bytes)
    })
}

/// Deserializes a list of product ids or product group names, which have the same syntax.
fn deserialize_product_ids<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    deserialize_and_convert(input, |ids: Vec<String>| {
        ids.iter().all(|id| engine::ProductId::new(id).is_ok()).then_some(ids)
    })
}

fn deserialize_captcha_action<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    let is_valid = |action: &String| {
        (1..=256).contains(&action.len()) && action.bytes().all(|byte| byte.is_ascii_graphic())
    };
    deserialize_and_convert(input, |action: Option<String>| {
        action.as_ref().is_none_or(is_valid).then_some(action)
    })
}

fn deserialize_host_names<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    deserialize_and_convert(input, |names: Vec<String>| {
        names.iter().all(|name| is_host_name(name)).then_some(names)
    })
}

fn deserialize_forwarded_header<'de, D: Deserializer<'de>>(input: D) -> Result<ForwardedHeader, D::Error> {
    deserialize_and_convert(input, |name: String| match name.as_str() {
        "x-forwarded-for" => Some(ForwardedHeader::XForwardedFor),
        "forwarded" => Some(ForwardedHeader::Forwarded),
        _ => None,
    })
}

/// Anyone who reaches the proxy can try secrets, so they must be too long to guess.
fn deserialize_proxy_secrets<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<Secret>, D::Error> {
    deserialize_and_convert(input, |secrets: Vec<Secret>| {
        secrets.iter().all(|secret| secret.expose().len() >= 32).then_some(secrets)
    })
}

/// Deserializes the CAPTCHA URL. Plain HTTP is allowed only on loopback, because requests contain the secret
/// key.
fn deserialize_captcha_url<'de, D: Deserializer<'de>>(input: D) -> Result<Uri, D::Error> {
    let is_allowed = |url: &Uri| {
        matches!(
            (url.scheme_str(), url.host()),
            (Some("https"), _) | (Some("http"), Some("127.0.0.1" | "localhost"))
        )
    };
    deserialize_and_convert(input, |text: String| text.parse().ok().filter(is_allowed))
}
