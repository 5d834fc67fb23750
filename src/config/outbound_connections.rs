//! The `[outbound]` and `[traces]` sections of the configuration file.

use std::{fmt, iter};

use reqwest::{NoProxy, Proxy, Url};
use serde::Deserialize;

use super::deserializers::{is_host_name, number, parse_network};
use super::error::Error;
use super::secret::Secret;
use super::untyped_settings::RawSettings;

/// Hosts that always bypass the proxy. Requests to them may carry secrets over plain HTTP, which a proxy
/// could read.
const LOOPBACK_HOSTS: &str = "localhost,127.0.0.0/8,::1";

/// Settings for outgoing HTTP calls. They apply to the payment provider, webhook endpoints, the identity
/// provider, the CAPTCHA verifier and drand (the public source of randomness for draws).
#[derive(Clone)]
pub struct OutboundConfig {
    /// Do not log it: its `Debug` output includes the password.
    pub proxy: Option<Proxy>,
}

impl fmt::Debug for OutboundConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OutboundConfig").finish_non_exhaustive()
    }
}

#[derive(Deserialize)]
struct OutboundSection {
    proxy: Option<Secret>,
    no_proxy: Vec<String>,
}

pub(super) fn read_outbound(settings: &RawSettings) -> Result<OutboundConfig, Error> {
    let OutboundSection { proxy, no_proxy } = settings.parse_section("outbound")?;
    // reqwest accepts any `no_proxy` entry, but an entry with a port or a `*.` prefix never matches a host.
    // Reject such entries here.
    let is_domain = |entry: &str| is_host_name(entry) && entry.contains(char::is_alphabetic);
    if !no_proxy.iter().all(|entry| is_domain(entry) || parse_network(entry).is_some()) {
        return Err(settings.invalid_value_error("outbound.no_proxy"));
    }
    let proxy = match proxy {
        None if no_proxy.is_empty() => None,
        None => return Err(settings.missing_key_error("outbound.proxy", "outbound.no_proxy")),
        Some(url) => {
            Some(parse_proxy(url.expose()).ok_or_else(|| settings.invalid_value_error("outbound.proxy"))?)
        }
    };

    let direct_hosts = NoProxy::from_string(
        &Vec::from_iter(iter::once(LOOPBACK_HOSTS.to_owned()).chain(no_proxy)).join(","),
    );
    Ok(OutboundConfig { proxy: proxy.map(|proxy| proxy.no_proxy(direct_hosts)) })
}

fn parse_proxy(text: &str) -> Option<Proxy> {
    let url = parse_bare_url(text)
        .filter(|url| matches!(url.scheme(), "http" | "https") && url.port() != Some(0))?;
    // If the proxy's URL is not also a valid `Uri`, reqwest silently bypasses the proxy. Reject such a URL.
    url.as_str().parse::<http::Uri>().ok()?;
    Proxy::all(url).ok()
}

/// Parses a URL that has no path, query or fragment.
fn parse_bare_url(text: &str) -> Option<Url> {
    Url::parse(text).ok().filter(|url| url.path() == "/" && !text.contains(['?', '#']))
}

#[derive(Clone, Debug)]
pub struct TracesConfig {
    /// OTLP/HTTP URL of the collector.
    pub endpoint: String,
    /// One in this many requests is traced.
    pub requests_per_trace: u64,
}

#[derive(Deserialize)]
struct TracesSection {
    collector: Option<String>,
    #[serde(deserialize_with = "number::<_, _, 1, 1_000_000_000>")]
    one_in: u64,
}

/// Returns `None` if no collector is set.
pub(super) fn read_traces(settings: &RawSettings) -> Result<Option<TracesConfig>, Error> {
    let TracesSection { collector: Some(text), one_in: requests_per_trace } =
        settings.parse_section("traces")?
    else {
        return Ok(None);
    };
    let url = parse_bare_url(&text).filter(|url| url.scheme() == "http" && !text.contains('@'));
    let url = url.ok_or_else(|| settings.invalid_value_error("traces.collector"))?;
    Ok(Some(TracesConfig { endpoint: format!("{url}v1/traces"), requests_per_trace }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_the_proxy_password() {
        let proxy = parse_proxy("http://me:hidden@proxy.example:3128").expect("a valid proxy");
        assert!(!format!("{:?}", OutboundConfig { proxy: Some(proxy) }).contains("hidden"));
    }
}
