//! Forward authentication: a proxy asks whether a request may reach its site.

use std::sync::Arc;

use api_model::schemas;
use axum::extract::RawQuery;
use axum::http::header::{CACHE_CONTROL, LOCATION, RETRY_AFTER};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use engine::GroupId;
use utoipa::openapi;

use super::local::{LocalGate, LocalGates};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{get, parameters};
use crate::handler::route_table::{RouteCategory, RouteTable, with_state};
use crate::http::header::single_header_value;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) const CHECK_PATH: &str = "/v1/gates/{name}/check";
pub(super) const NO_STORE: (HeaderName, HeaderValue) = (CACHE_CONTROL, HeaderValue::from_static("no-store"));
static URI_HEADER: HeaderName = HeaderName::from_static("x-forwarded-uri");
/// Proxies refuse longer URLs. A visitor who asked for one returns to the home page.
const ENCODED_RETURN_BYTES_MAX: usize = 8_000;

pub(crate) fn declare_routes(table: &mut RouteTable, gates: &Arc<LocalGates>) {
    let header =
        |name, description| parameters::optional_header(name, schemas::string().build(), description);
    get(CHECK_PATH, "check_gate", "Check a request for a proxy")
        .description("Answers from this node's memory, by the gate's cookie.")
        .parameters([
            parameters::make_required(header(
                "X-Forwarded-Uri",
                "The path and query, as the client sent them.",
            )),
            header("X-Forwarded-Method", "The method. Without it, a redirect keeps the method."),
            header("X-Forwarded-Host", "Selects one of the gate's origins."),
            header("X-Forwarded-Proto", "Selects among origins with the same host."),
            parameters::optional_query_parameter(
                "status",
                schemas::string().build(),
                "With `401`, every refusal has that status, as nginx requires.",
            ),
        ])
        .response(204, openapi::Response::new("The request may pass."))
        .response(302, openapi::Response::new("`Location` is the waiting page."))
        .response(307, openapi::Response::new("The same, for a `POST`."))
        .response(401, openapi::Response::new("A refusal, whose status is in `Flashsale-Status`."))
        .error_codes(&[ErrorCode::RateLimited, ErrorCode::Unavailable])
        .register(table, RouteCategory::Shop, with_state(gates, check_new_gate));
}

async fn check_new_gate(
    gates: Arc<LocalGates>,
    (context, PathId(name), RawQuery(query)): (HandlerContext, PathId<GroupId>, RawQuery),
    request: ApiRequest,
) -> Result<Response, Problem> {
    check(&*gates.gate(&context, &name, request.deadline).await?, &request.headers, query.as_deref())
}

/// Returns `None` if this node has no copy of the gate yet.
pub(crate) fn check_from_memory(
    gates: &LocalGates,
    name: &str,
    headers: &HeaderMap,
    query: Option<&str>,
) -> Option<Response> {
    Some(check(&*gates.get(name)?, headers, query).into_response())
}

fn check(gate: &LocalGate, headers: &HeaderMap, query: Option<&str>) -> Result<Response, Problem> {
    // The proxies' health checks expect this 400, because it does not depend on the settings.
    let uri = single_header_value(headers, &URI_HEADER, "a path")?.ok_or_else(|| {
        Problem::invalid_request("the proxy must send `X-Forwarded-Uri`; see `flashsale gate config`")
    })?;
    let path = gate.paths.classify(uri.as_bytes());
    let visitor = if path.is_protected || path.is_exit { gate.cookie.read(headers) } else { None };
    let is_within_rate = visitor.and_then(|visitor| gate.use_pass(visitor, path.is_exit));
    if is_within_rate == Some(true) || !path.is_protected || gate.is_off() {
        return Ok((StatusCode::NO_CONTENT, [NO_STORE]).into_response());
    }
    let wait = |is_form| redirect(&waiting_url(gate.origin(headers), uri.as_bytes()), is_form);
    let mut refusal = match headers.get("x-forwarded-method").map(HeaderValue::as_bytes) {
        _ if is_within_rate.is_some() => {
            try_later("Too many requests. Wait a moment, then reload the page.\n")
        }
        Some(b"GET" | b"HEAD") => wait(false),
        Some(b"POST") | None => wait(true),
        Some(_) => try_later("This request was not processed. Reload the page to enter the waiting room.\n"),
    };
    if query.is_some_and(|query| query.split('&').any(|it| it == "status=401")) {
        let status = std::mem::replace(refusal.status_mut(), StatusCode::UNAUTHORIZED);
        refusal.headers_mut().insert("flashsale-status", status.as_u16().into());
    }
    Ok(refusal)
}

/// Plain text, because proxies show it to the visitor.
fn try_later(text: &'static str) -> Response {
    (StatusCode::TOO_MANY_REQUESTS, [NO_STORE], [(RETRY_AFTER, "5")], text).into_response()
}

pub(super) fn waiting_url(origin: &str, return_uri: &[u8]) -> String {
    let encoded = String::from_iter(form_urlencoded::byte_serialize(return_uri));
    format!(
        "{origin}/_flashsale/wait?to={}",
        if encoded.len() <= ENCODED_RETURN_BYTES_MAX { &encoded } else { "/" }
    )
}

/// After a 302, a browser would repeat a form's `POST` as a `GET`.
pub(super) fn redirect(url: &str, is_form: bool) -> Response {
    let status = if is_form { StatusCode::TEMPORARY_REDIRECT } else { StatusCode::FOUND };
    (status, [NO_STORE], [(LOCATION, url)]).into_response()
}
