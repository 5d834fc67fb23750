//! Cross-origin resource sharing (CORS). It protects browser users from pages that do not belong to the shop.
//! It is not access control: every request is still authenticated.

use std::str::FromStr;

use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Uri, header};
use axum::response::Response;

const METHODS: HeaderValue = HeaderValue::from_static("GET, POST, PUT, PATCH, DELETE");
/// Request headers allowed in addition to the CORS-safelisted ones.
const TAKEN: HeaderValue = HeaderValue::from_static(
    "authorization, buyer-id, challenge-solution, content-type, idempotency-key, if-match, if-none-match, last-event-id, \
     traceparent, tracestate, x-request-id",
);
/// Response headers exposed in addition to the CORS-safelisted ones.
const SHOWN: HeaderValue = HeaderValue::from_static(
    "ETag, Idempotent-Replayed, Location, RateLimit, RateLimit-Policy, Retry-After, X-Request-Id",
);
/// Preflight cache lifetime in seconds. No browser caches for more than a day.
const REMEMBERED: HeaderValue = HeaderValue::from_static("86400");
const ANY: HeaderValue = HeaderValue::from_static("*");

/// The origins allowed to call a listener. Empty by default.
#[derive(Clone, Debug, Default)]
pub struct Cors(Vec<HeaderValue>);

/// Error for a string that is not a valid origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "an origin must be a scheme, a lower-case host and an optional port, without a path (like \
     https://shop.example), or * for any origin"
)]
pub struct NoOrigin;

impl Cors {
    /// Allows requests from `origin`. `*` allows every origin.
    ///
    /// # Errors
    /// Returns [`InvalidOrigin`] if `origin` is not in the form that browsers send.
    pub fn allow(&mut self, origin: &str) -> Result<(), NoOrigin> {
        if !is_origin(origin) && origin != "*" {
            return Err(NoOrigin);
        }
        self.0.push(HeaderValue::from_str(origin).map_err(|_| NoOrigin)?);
        Ok(())
    }

    /// Returns the response to a preflight request from an allowed origin, or `None` for any other request.
    /// Preflights carry no credentials and are not authenticated.
    pub(crate) fn preflight(&self, request: &Request<Body>) -> Option<Response> {
        let asks = request.method() == Method::OPTIONS
            && request.headers().contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
        if !asks || !self.lets_in(request.headers().get(header::ORIGIN)?) {
            return None;
        }
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NO_CONTENT;
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, METHODS);
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, TAKEN);
        headers.insert(header::ACCESS_CONTROL_MAX_AGE, REMEMBERED);
        Some(response)
    }

    /// Returns the request's `Origin` if it is allowed.
    pub(crate) fn asking(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        if self.0.is_empty() {
            return None;
        }
        headers.get(header::ORIGIN).filter(|origin| self.lets_in(origin)).cloned()
    }

    /// Adds the CORS headers to a response. Errors get them too, so that pages can read `Retry-After`.
    pub(crate) fn show(&self, asking: Option<HeaderValue>, headers: &mut HeaderMap) {
        if self.0.is_empty() {
            return;
        }
        // The headers depend on `Origin`, even when it is absent, so caches must key on it.
        headers.append(header::VARY, HeaderValue::from_static("origin"));
        if let Some(origin) = asking {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, SHOWN);
        }
    }

    fn lets_in(&self, origin: &HeaderValue) -> bool {
        self.0.iter().any(|allowed| allowed == origin || *allowed == ANY)
    }
}

/// Returns whether `text` is a serialized origin (RFC 6454, section 6.2).
fn is_origin(text: &str) -> bool {
    let Ok(uri) = Uri::from_str(text) else { return false };
    let Some((scheme, authority)) = uri.scheme_str().zip(uri.authority()) else { return false };
    let default = matches!((scheme, authority.port_u16()), ("http", Some(80)) | ("https", Some(443)));
    let plain = format!("{scheme}://{authority}");
    plain == text && text == text.to_ascii_lowercase() && !text.contains(['@', '*']) && !default
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_as_browsers_write_them() {
        let allow = |origin: &str| Cors::default().allow(origin);
        for good in [
            "https://shop.example",
            "http://127.0.0.1:3000",
            "http://[::1]:3000",
            "capacitor://localhost",
            "*",
        ] {
            assert_eq!(allow(good), Ok(()), "{good}");
        }
        for wrong in [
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
            assert_eq!(allow(wrong), Err(NoOrigin), "{wrong}");
        }
    }
}
