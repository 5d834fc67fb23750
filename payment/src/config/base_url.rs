//! The base URL of the payment provider's API.

use std::fmt;
use std::net::IpAddr;

use http::Uri;

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum BaseUrlError {
    #[error("the provider's base URL must be https://HOST or https://HOST:PORT, with no path or query")]
    Malformed,
    /// The URL uses `http` for a remote host, so secret API keys would be sent unencrypted.
    #[error(
        "a remote provider requires https; http is for loopback addresses only, unless `insecure` is set"
    )]
    Insecure,
}

/// The provider's base URL: scheme, host and port.
#[derive(Clone, PartialEq, Eq)]
pub struct BaseUrl {
    text: String,
    is_encrypted: bool,
}

impl BaseUrl {
    /// Parses a base URL. `allow_insecure` permits `http` for hosts other than loopback.
    pub fn new(text: &str, allow_insecure: bool) -> Result<BaseUrl, BaseUrlError> {
        let uri: Uri = text.parse().map_err(|_| BaseUrlError::Malformed)?;
        let authority = uri.authority().ok_or(BaseUrlError::Malformed)?;
        let is_origin_only =
            matches!(uri.path(), "" | "/") && uri.query().is_none() && !text.contains(['@', '#']);
        let has_port = authority.as_str().len() > authority.host().len();
        if !is_origin_only || (has_port && authority.port_u16().is_none_or(|port| port == 0)) {
            return Err(BaseUrlError::Malformed);
        }
        let is_encrypted = match uri.scheme_str() {
            Some("https") => true,
            Some("http") if allow_insecure || is_loopback(authority.host()) => false,
            Some("http") => return Err(BaseUrlError::Insecure),
            _ => return Err(BaseUrlError::Malformed),
        };
        let scheme = if is_encrypted { "https" } else { "http" };
        Ok(BaseUrl { text: format!("{scheme}://{authority}"), is_encrypted })
    }

    pub fn is_encrypted(&self) -> bool {
        self.is_encrypted
    }

    /// Returns the URL without a trailing slash.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl fmt::Debug for BaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Returns whether `host` is `localhost` or a loopback address. Other names are not resolved, because DNS
/// records can change.
fn is_loopback(host: &str) -> bool {
    let unbracketed = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || unbracketed.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_requires_loopback_host_or_insecure_flag() {
        let parse = |text, insecure| BaseUrl::new(text, insecure).map(|url| url.as_str().to_owned());
        assert_eq!(parse("https://api.stripe.com", false), Ok("https://api.stripe.com".to_owned()));
        assert_eq!(parse("https://api.stripe.com/", false), Ok("https://api.stripe.com".to_owned()));
        for loopback in ["http://127.0.0.1:12111", "http://localhost:12111", "http://[::1]:12111"] {
            assert_eq!(parse(loopback, false).as_deref(), Ok(loopback));
        }
        assert_eq!(parse("http://10.0.0.7:12111", false), Err(BaseUrlError::Insecure));
        assert_eq!(parse("http://127.0.0.1.example.com", false), Err(BaseUrlError::Insecure));
        assert_eq!(parse("http://10.0.0.7:12111", true).as_deref(), Ok("http://10.0.0.7:12111"));
    }

    #[test]
    fn malformed_urls_are_rejected() {
        for text in [
            "",
            "api.stripe.com",
            "ftp://a",
            "https://a/v1",
            "https://a?x=1",
            "https://k@a",
            "https://a#f",
            "https://a:0",
            "https://a:99999",
            "https://a:",
            "http://[::1]:70000",
            "https://",
            "/v1",
        ] {
            assert_eq!(BaseUrl::new(text, true), Err(BaseUrlError::Malformed), "{text}");
        }
    }
}
