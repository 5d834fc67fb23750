//! Cross-origin requests: which web pages may talk to this listener from a browser. Nothing of it guards anything here, for
//! who asks is judged all the same; it guards the browser's user from pages that are none of the shop's.

use std::str::FromStr;

use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Uri, header};
use axum::response::Response;

const METHODS: HeaderValue = HeaderValue::from_static("GET, POST, PUT, PATCH, DELETE");
/// What the routes take beside what every page may send.
const TAKEN: HeaderValue = HeaderValue::from_static(
    "authorization, buyer-id, challenge-solution, content-type, idempotency-key, if-match, if-none-match, last-event-id, \
     traceparent, tracestate, x-request-id",
);
/// What answers have beside what every page may read.
const SHOWN: HeaderValue = HeaderValue::from_static(
    "ETag, Idempotent-Replayed, Location, RateLimit, RateLimit-Policy, Retry-After, X-Request-Id",
);
/// For how long a browser need not ask again, in seconds: no browser remembers it for longer than a day.
const REMEMBERED: HeaderValue = HeaderValue::from_static("86400");
const ANY: HeaderValue = HeaderValue::from_static("*");

/// The pages that may talk to a listener, by their origins. By default there is none.
#[derive(Clone, Debug, Default)]
pub struct Cors(Vec<HeaderValue>);

/// A text is no origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "an origin is a scheme, a host in lower case and perhaps a port, without a path, like https://shop.example, or * for all"
)]
pub struct NoOrigin;

impl Cors {
    /// Lets pages of an origin talk to the listener; `*` stands for those of all.
    ///
    /// # Errors
    /// [`NoOrigin`] if no browser would call an origin so.
    pub fn allow(&mut self, origin: &str) -> Result<(), NoOrigin> {
        if !is_origin(origin) && origin != "*" {
            return Err(NoOrigin);
        }
        self.0.push(HeaderValue::from_str(origin).map_err(|_| NoOrigin)?);
        Ok(())
    }

    /// The answer to a browser that asks before it sends what a page wants to send; nothing if this is something else. Who
    /// is asking plays no part: the browser does not say it yet.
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

    /// The origin that an answer is to be shown to, kept while the request is answered.
    pub(crate) fn asking(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        if self.0.is_empty() {
            return None;
        }
        headers.get(header::ORIGIN).filter(|origin| self.lets_in(origin)).cloned()
    }

    /// Has the browser show an answer to the page that asked, refusals and their `Retry-After` included.
    pub(crate) fn show(&self, asking: Option<HeaderValue>, headers: &mut HeaderMap) {
        if self.0.is_empty() {
            return;
        }
        // A cache must not give one page what names another, nor what names none.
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

/// Whether a browser would write an origin so (RFC 6454, 6.2).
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
