//! Answers a CORS preflight that may not reach the site. A preflight has no cookie, so without this answer a pass
//! holder's scripts would stop whenever the gate has no room.

use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_REQUEST_HEADERS,
    ACCESS_CONTROL_REQUEST_METHOD,
};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};

use super::check::NO_STORE;
use super::client_kind::allow_own_origin;
use super::local::LocalGate;

/// The proxy changes this to 204. nginx and Traefik would take any 2xx as permission to pass the request on. HTTP
/// reserves 418, so a proxy cannot mistake a load balancer's error for it.
const ANSWER_STATUS: StatusCode = StatusCode::IM_A_TEAPOT;
/// nginx takes a response with over 16 KiB of headers for a failed node, which could make it fail open.
const REPEATED_BYTES_MAX: usize = 4_096;

/// Returns `None` unless an `OPTIONS` request with these headers is a preflight from one of the gate's origins.
///
/// It allows whatever is asked for, because the request that follows is checked too. `*` would not do: for a request
/// with cookies, a browser reads it as a name.
pub(super) fn answer(gate: &LocalGate, headers: &HeaderMap) -> Option<Response> {
    let cors = allow_own_origin(gate, headers)?;
    let method = headers.get(ACCESS_CONTROL_REQUEST_METHOD)?;
    let header_names = headers.get(ACCESS_CONTROL_REQUEST_HEADERS);
    if method.len() + header_names.map_or(0, HeaderValue::len) > REPEATED_BYTES_MAX {
        return None;
    }

    let allowed_method = [(ACCESS_CONTROL_ALLOW_METHODS, method.clone())];
    let allowed_headers = header_names.map(|names| [(ACCESS_CONTROL_ALLOW_HEADERS, names.clone())]);
    Some((ANSWER_STATUS, [NO_STORE], cors, allowed_method, allowed_headers, ()).into_response())
}
