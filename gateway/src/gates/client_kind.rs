//! Tells a browser that opens a page from the clients that cannot wait on one.

use axum::http::header::{
    ACCEPT, ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_ORIGIN, CONTENT_TYPE, ORIGIN, RETRY_AFTER,
    UPGRADE_INSECURE_REQUESTS,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};

use super::check::NO_STORE;
use super::local::LocalGate;
use super::shared_host::wait_path;

pub(super) const RETRY_SOON: (HeaderName, HeaderValue) = (RETRY_AFTER, HeaderValue::from_static("5"));

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientKind {
    /// Opens a page, or is behind a proxy that does not say.
    Browser,
    /// Asks for HTML without a browser's headers, as crawlers do. It may still be a rare browser.
    Reader,
    Script,
}

impl ClientKind {
    /// `are_headers_forwarded` means that a header which is missing was not sent.
    pub(super) fn of(gate: &LocalGate, headers: &HeaderMap, are_headers_forwarded: bool) -> ClientKind {
        let mode = headers.get("sec-fetch-mode").map(HeaderValue::as_bytes);
        let accept = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
        let accepts = |format| accept.is_some_and(|accept| accept.contains(format));

        match mode {
            Some(b"navigate") => ClientKind::Browser,
            // Browsers send no mode to a site without HTTPS.
            _ if headers.contains_key(UPGRADE_INSECURE_REQUESTS) => ClientKind::Browser,
            Some(b"cors" | b"no-cors" | b"websocket") => ClientKind::Script,
            _ if accepts("text/html") => ClientKind::Reader,
            _ if accepts("json") || are_headers_forwarded => ClientKind::Script,
            _ if accept.is_some() && gate.has_guests() => ClientKind::Script,
            _ => ClientKind::Browser,
        }
    }
}

/// Returns whether a request is a page's `fetch`, image or the like. These follow redirects and keep cookies.
pub(super) fn follows_redirects(headers: &HeaderMap) -> bool {
    headers.get("sec-fetch-mode").is_some_and(|mode| mode == "cors" || mode == "no-cors")
}

/// Returns whether a browser loads a page that nobody has opened yet. That includes a prerender.
pub(super) fn is_prefetch(headers: &HeaderMap) -> bool {
    headers.get("sec-purpose").is_some_and(|purpose| purpose.as_bytes().starts_with(b"prefetch"))
}

/// Returns the JSON refusal that names the waiting page. nginx cannot relay a body, and rebuilds it from the header.
pub(super) fn refuse_script(gate: &LocalGate, headers: &HeaderMap) -> Response {
    // Neither an origin nor a gate's name has a character that JSON escapes.
    let url = format!("{}{}", gate.origin(headers), wait_path(gate, headers));
    let body = format!(
        r#"{{"title":"This request needs a pass","status":429,"code":"not_admitted","waiting_url":"{url}"}}"#
    );

    let cors = allow_own_origin(gate, headers);
    let fixed = [NO_STORE, RETRY_SOON, (CONTENT_TYPE, HeaderValue::from_static("application/problem+json"))];
    (StatusCode::TOO_MANY_REQUESTS, fixed, [("flashsale-waiting-url", url)], cors, body).into_response()
}

/// Returns the headers that let a script read a response, if it runs on one of the gate's origins.
pub(super) fn allow_own_origin(
    gate: &LocalGate,
    headers: &HeaderMap,
) -> Option<[(HeaderName, HeaderValue); 2]> {
    let sender = headers.get(ORIGIN).filter(|it| it.to_str().is_ok_and(|it| gate.has_origin(it)))?;
    Some([
        (ACCESS_CONTROL_ALLOW_ORIGIN, sender.clone()),
        (ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true")),
    ])
}
