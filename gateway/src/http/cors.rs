//! Cross-origin resource sharing (CORS). It protects browser users from pages that do not belong to the
//! merchant. It is not access control: every request is still authenticated.
//!
//! This module does not use tower-http's `CorsLayer`, which answers every `OPTIONS` request with 200, even
//! from a disallowed origin.

use std::str::FromStr;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::response::Response;

const ALLOWED_METHODS: HeaderValue = HeaderValue::from_static("GET, POST, PUT, PATCH, DELETE");
/// Request headers allowed in addition to the CORS-safelisted headers. Never add `flashsale-session`, or
/// other origins could use an operator's login session. The gateway accepts a session cookie only together
/// with that header.
const ALLOWED_HEADERS: HeaderValue = HeaderValue::from_static(
    "authorization, buyer-id, challenge-solution, content-type, idempotency-key, if-match, if-none-match, \
     last-event-id, prefer, traceparent, tracestate, x-request-id",
);
/// Response headers exposed in addition to the CORS-safelisted ones.
const EXPOSED_HEADERS: HeaderValue = HeaderValue::from_static(
    "ETag, Held-Back-Orders, Idempotent-Replayed, Location, Preference-Applied, RateLimit, RateLimit-Policy, Retry-After, X-Request-Id",
);
/// Preflight cache lifetime in seconds. No browser caches for more than a day.
const PREFLIGHT_MAX_AGE_SECS: HeaderValue = HeaderValue::from_static("86400");
const ANY_ORIGIN: HeaderValue = HeaderValue::from_static("*");

/// The origins allowed to call a listener. Empty by default.
#[derive(Clone, Debug, Default)]
pub struct CorsPolicy(Vec<HeaderValue>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "an origin must be a scheme, a lower-case host and an optional port, without a path (like \
     https://shop.example), or * for any origin"
)]
pub struct InvalidOrigin;

impl CorsPolicy {
    /// Allows requests from `origin`. `*` allows every origin.
    ///
    /// # Errors
    /// Returns [`InvalidOrigin`] if `origin` is not in the form that browsers send.
    pub fn allow(&mut self, origin: &str) -> Result<(), InvalidOrigin> {
        if !is_origin(origin) && origin != "*" {
            return Err(InvalidOrigin);
        }
        self.0.push(HeaderValue::from_str(origin).map_err(|_| InvalidOrigin)?);
        Ok(())
    }

    /// Returns the response to a preflight request from an allowed origin, or `None` for any other request.
    /// Preflights carry no credentials and are not authenticated.
    pub(crate) fn preflight_response(&self, request: &Parts) -> Option<Response> {
        let is_preflight = request.method == Method::OPTIONS
            && request.headers.contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
        if !is_preflight || !self.allows(request.headers.get(header::ORIGIN)?) {
            return None;
        }
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NO_CONTENT;
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, ALLOWED_METHODS);
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, ALLOWED_HEADERS);
        headers.insert(header::ACCESS_CONTROL_MAX_AGE, PREFLIGHT_MAX_AGE_SECS);
        Some(response)
    }

    /// Returns the request's `Origin` if it is allowed.
    pub(crate) fn allowed_origin(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        if self.0.is_empty() {
            return None;
        }
        headers.get(header::ORIGIN).filter(|origin| self.allows(origin)).cloned()
    }

    /// Adds the CORS headers to a response. Errors get them too, so that pages can read `Retry-After`.
    pub(crate) fn add_headers(&self, allowed_origin: Option<HeaderValue>, headers: &mut HeaderMap) {
        if self.0.is_empty() {
            return;
        }
        // The headers depend on `Origin`, even when it is absent, so caches must key on it.
        headers.append(header::VARY, HeaderValue::from_static("origin"));
        if let Some(origin) = allowed_origin {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, EXPOSED_HEADERS);
        }
    }

    fn allows(&self, origin: &HeaderValue) -> bool {
        self.0.iter().any(|allowed| allowed == origin || *allowed == ANY_ORIGIN)
    }
}

/// Returns whether `text` is a serialized origin (RFC 6454, section 6.2).
fn is_origin(text: &str) -> bool {
    let Ok(uri) = Uri::from_str(text) else { return false };
    let Some((scheme, authority)) = uri.scheme_str().zip(uri.authority()) else { return false };
    let is_default_port = matches!((scheme, authority.port_u16()), ("http", Some(80)) | ("https", Some(443)));
    let serialized = format!("{scheme}://{authority}");
    serialized == text && text == text.to_ascii_lowercase() && !text.contains(['@', '*']) && !is_default_port
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_serialized_origins() {
        let allow = |origin: &str| CorsPolicy::default().allow(origin);
        for valid in [
            "https://shop.example",
            "http://127.0.0.1:3000",
            "http://[::1]:3000",
            "capacitor://localhost",
            "*",
        ] {
            assert_eq!(allow(valid), Ok(()), "{valid}");
        }
        for invalid in [
            "",
            "null",
            "shop.example",
            "https://",
            "https://shop.example/",
            "https://shop.example/cart",
            "https://Shop.example",
            "https://shop.example:443",
            "https://a@shop.example",
            "https://*.shop.example",
            "https://shop.example, https://other.example",
        ] {
            assert_eq!(allow(invalid), Err(InvalidOrigin), "{invalid}");
        }
    }
}
