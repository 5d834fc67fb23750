//! Rate limit and challenge settings in `[limits]`.

use std::net::IpAddr;
use std::time::Duration;

use gateway::{ChallengeConfig, ForwardedHeader, Limits, Rate, TrustedProxies};
use http::Uri;
use ipnet::IpNet;

use super::Error;
use super::model::CaptchaConfig;
use super::settings::Settings;

pub(super) fn limits(settings: &Settings) -> Result<Limits, Error> {
    let connections_per_ip = settings.number("limits.connections_per_ip", 1..=1_000_000)?;
    Ok(Limits {
        per_ip: rate(settings, "limits.per_ip")?,
        per_buyer: rate(settings, "limits.per_buyer")?,
        global: rate(settings, "limits.global")?,
        connections_per_ip: usize::try_from(connections_per_ip).unwrap_or(usize::MAX),
        unlimited: networks(settings, "limits.unlimited")?,
        proxies: TrustedProxies {
            trusted: networks(settings, "limits.trusted_proxies")?,
            header: match settings.text("limits.forwarded_by")?.as_str() {
                "x-forwarded-for" => ForwardedHeader::XForwardedFor,
                "forwarded" => ForwardedHeader::Forwarded,
                _ => return Err(settings.invalid("limits.forwarded_by")),
            },
        },
        queue_delay: settings
            .duration("limits.queue_delay", Duration::from_millis(10)..=Duration::from_secs(60))?,
    })
}

/// Reads the challenge settings.
pub(super) fn challenges(settings: &Settings) -> Result<ChallengeConfig, Error> {
    let key = "limits.challenge_always";
    let always = settings.texts(key)?;
    // Group names have the same syntax as product ids.
    let is_valid = always.iter().all(|product| engine::ProductId::new(product).is_ok());
    if !is_valid {
        return Err(settings.invalid(key));
    }
    Ok(ChallengeConfig {
        suspicious: rate(settings, "limits.suspicious")?,
        always: always.to_vec(),
        verifier: None,
    })
}

/// Reads the external CAPTCHA service settings, if any.
pub(super) fn verifier(settings: &Settings) -> Result<Option<CaptchaConfig>, Error> {
    if !settings.has_section("limits.verifier") {
        return Ok(None);
    }
    let key = "limits.verifier.url";
    let url: Uri = settings.text(key)?.parse().map_err(|_| settings.invalid(key))?;
    let is_loopback = url.host().is_some_and(|host| host == "127.0.0.1" || host == "localhost");
    match url.scheme_str() {
        Some("https") => {}
        // Every call carries the secret, so plain HTTP is allowed only on loopback.
        Some("http") if is_loopback => {}
        _ => return Err(settings.invalid(key)),
    }
    Ok(Some(CaptchaConfig {
        url,
        site_key: settings.publishable_key("limits.verifier.site_key")?,
        secret: settings.secret("limits.verifier.secret")?,
    }))
}

fn rate(settings: &Settings, key: &str) -> Result<Option<Rate>, Error> {
    match settings.text(key)?.as_str() {
        "off" => Ok(None),
        text => text.parse().map(Some).map_err(|_| settings.invalid(key)),
    }
}

fn networks(settings: &Settings, key: &str) -> Result<Vec<IpNet>, Error> {
    let network = |text: &String| {
        let address = || text.parse().ok().map(|address: IpAddr| IpNet::from(address));
        text.parse().ok().or_else(address).ok_or_else(|| settings.invalid(key))
    };
    settings.texts(key)?.iter().map(network).collect()
}
