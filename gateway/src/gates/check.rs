//! Forward authentication: a proxy asks whether a request may reach its site.

use std::sync::Arc;

use api_model::schemas;
use axum::extract::RawQuery;
use axum::http::header::{CACHE_CONTROL, LOCATION, ORIGIN};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use utoipa::openapi;

use super::client_kind::{ClientKind, RETRY_SOON, follows_redirects, is_prefetch, refuse_script};
use super::cookie::Visitor;
use super::local::{ClientLookup, LocalGate, LocalGates};
use super::preflight;
use super::shared_host::{GateNames, check_each, wait_path};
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
            header("Flashsale-Bypass", "The gate's `bypass_secret`."),
            header("Flashsale-Shared-Host", "If present, the waiting page is at `/_flashsale/NAME/wait`."),
            parameters::optional_query_parameter(
                "headers",
                schemas::string().build(),
                "With `forwarded`, a request without `Accept` is from a script.",
            ),
            parameters::optional_query_parameter(
                "preflight",
                schemas::string().build(),
                "With `418`, a CORS preflight is answered with that status instead of refused.",
            ),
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
        .response(403, openapi::Response::new("The address is blocked."))
        .response(
            418,
            openapi::Response::new("The answer to a preflight, which the proxy sends with status 204."),
        )
        .error_codes(&[ErrorCode::RateLimited, ErrorCode::Unavailable])
        .register(table, RouteCategory::Shop, with_state(gates, check_new_gate));
}

async fn check_new_gate(
    gates: Arc<LocalGates>,
    (context, PathId(names), RawQuery(query)): (HandlerContext, PathId<GateNames>, RawQuery),
    request: ApiRequest,
) -> Result<Response, Problem> {
    let mut named = Vec::new();
    for name in &names.0 {
        named.push(gates.gate(&context, name, request.deadline).await?);
    }
    check_each(&named, &request.headers, query.as_deref(), &|| request.client_ip)
}

/// Returns `None` if this node has no copy of a named gate yet.
pub(crate) fn check_from_memory(
    gates: &LocalGates,
    name: &str,
    headers: &HeaderMap,
    query: Option<&str>,
    client: ClientLookup<'_>,
) -> Option<Response> {
    if let Some(gate) = gates.get(name) {
        return Some(check(&gate, headers, query, client).into_response());
    }

    let names: GateNames = name.parse().ok()?;
    let named: Vec<_> = names.0.iter().map(|name| gates.get(name)).collect::<Option<_>>()?;
    Some(check_each(&named, headers, query, client).into_response())
}

pub(super) fn check(
    gate: &LocalGate,
    headers: &HeaderMap,
    query: Option<&str>,
    client: ClientLookup<'_>,
) -> Result<Response, Problem> {
    // The proxies' health checks expect this 400, because it does not depend on the settings.
    let uri = single_header_value(headers, &URI_HEADER, "a path")?.ok_or_else(|| {
        Problem::invalid_request("the proxy must send `X-Forwarded-Uri`; see `flashsale gate config`")
    })?;
    let path = gate.paths.classify(uri.as_bytes());
    if path.is_protected && gate.is_blocked(client) && !gate.is_bypassed_by(headers, client) {
        return Ok(blocked());
    }

    let is_prefetched_exit = path.is_exit && is_prefetch(headers);
    let mut has_cookie = false;
    let mut had_pass = false;
    let use_pass = |visitor: Visitor| {
        has_cookie = true;
        had_pass |= visitor.pass.is_some();
        gate.use_pass(visitor, path.is_exit && !is_prefetched_exit)
    };
    let is_within_rate =
        if path.is_protected || path.is_exit { gate.cookie.read(headers).find_map(use_pass) } else { None };
    let has_parameter = |text| query.is_some_and(|query| query.split('&').any(|it| it == text));
    let refusal = match is_within_rate {
        // If it passed, the browser would show its copy after the click, and the pass would not end.
        Some(_) if is_prefetched_exit && !gate.is_off() => Some(refuse_prefetch()),
        Some(true) => None,
        _ if !path.is_protected || gate.is_off() || gate.is_bypassed_by(headers, client) => None,
        Some(false) => Some(try_later("Too many requests. Wait a moment, then reload the page.\n")),
        None => {
            let kind = ClientKind::of(gate, headers, has_parameter("headers=forwarded"));
            RequestWithoutPass {
                gate,
                headers,
                uri: uri.as_bytes(),
                client,
                kind,
                has_cookie,
                had_pass,
                can_relay_preflight: has_parameter("preflight=418"),
            }
            .refusal()
        }
    };

    let Some(mut refusal) = refusal else { return Ok((StatusCode::NO_CONTENT, [NO_STORE]).into_response()) };
    if has_parameter("status=401") {
        let status = std::mem::replace(refusal.status_mut(), StatusCode::UNAUTHORIZED);
        refusal.headers_mut().insert("flashsale-status", status.as_u16().into());
    }
    Ok(refusal)
}

struct RequestWithoutPass<'r> {
    gate: &'r LocalGate,
    headers: &'r HeaderMap,
    uri: &'r [u8],
    client: ClientLookup<'r>,
    kind: ClientKind,
    has_cookie: bool,
    had_pass: bool,
    can_relay_preflight: bool,
}

impl RequestWithoutPass<'_> {
    /// Returns `None` if the request may reach the site.
    fn refusal(&self) -> Option<Response> {
        let method = self.headers.get("x-forwarded-method").map_or(&b"POST"[..], HeaderValue::as_bytes);
        if method != b"OPTIONS" {
            return self.refusal_for(method, Self::admit_guest);
        }

        // Anyone can send a preflight's headers, and a site may answer `OPTIONS` with a page, or run the method that
        // a parameter names. So it passes only if a `GET` would.
        let is_refused = self.refusal_for(b"GET", Self::admit_preflight).is_some();
        is_refused.then(|| self.answer_options())
    }

    /// `admit` counts a request that could pass as a guest, and returns whether it does.
    fn refusal_for(&self, method: &[u8], admit: fn(&Self) -> bool) -> Option<Response> {
        let Self { gate, headers, uri, .. } = *self;
        let is_read = matches!(method, b"GET" | b"HEAD");
        if is_read && self.admit_well_known() {
            return None;
        }

        let origin = gate.origin(headers);
        let can_redirect = is_read || method == b"POST";
        let redirect = || redirect(&waiting_url(origin, &wait_path(gate, headers), uri), !is_read);
        // A browser does not let a script of another origin follow the redirects.
        let can_take_pass = self.has_cookie && headers.get(ORIGIN).is_none_or(|sender| sender == origin);
        Some(match self.kind {
            ClientKind::Browser if can_redirect => redirect(),
            ClientKind::Browser => refuse_browser(),
            // As a guest, a buyer who shops through scripts would lose their slot and their right to return.
            _ if can_redirect && can_take_pass && self.had_pass && follows_redirects(headers) => redirect(),
            // This comes before the other redirects, so that a stale cookie is never worse than none. A WebSocket
            // follows no redirect, and the waiting page can refuse an address that would pass as a guest.
            _ if admit(self) => return None,
            _ if can_redirect && (can_take_pass || (gate.has_room() && !gate.has_guests())) => redirect(),
            ClientKind::Reader if can_redirect => redirect(),
            _ => refuse_script(gate, headers),
        })
    }

    /// Answers an `OPTIONS` request that may not reach the site.
    fn answer_options(&self) -> Response {
        if self.can_relay_preflight
            && let Some(answer) = preflight::answer(self.gate, self.headers)
        {
            return answer;
        }

        match self.kind {
            ClientKind::Browser => refuse_browser(),
            ClientKind::Reader | ClientKind::Script => refuse_script(self.gate, self.headers),
        }
    }

    /// A site can answer a missing file below `/.well-known/` with a whole page. These reads have their own budget, so
    /// that a crowd of guests cannot keep a certificate from being renewed.
    fn admit_well_known(&self) -> bool {
        let options = self.gate.view.options();
        let is_within = |rate| self.gate.usage.well_known_reads.take(rate, (self.client)());
        options.bypasses_well_known
            && self.gate.paths.is_well_known(self.uri)
            && options.extension.well_known_requests_per_minute.is_none_or(is_within)
    }

    fn admit_guest(&self) -> bool {
        self.guest_rate().is_some_and(|rate| self.gate.usage.guests.take(rate, (self.client)()))
    }

    /// Pass holders send preflights too, so these have their own budget, or a busy site would lock out its crawlers. Every
    /// `OPTIONS` request counts as one: a cheat can add any header, and a proxy may drop those of a real preflight.
    fn admit_preflight(&self) -> bool {
        let Some(rate) = self.guest_rate() else { return false };

        let client = (self.client)();
        self.gate.usage.guests.allows(client) && self.gate.usage.preflights.take(rate, client)
    }

    /// Returns `None` while the gate admits no guests.
    fn guest_rate(&self) -> Option<u32> {
        self.gate.view.options().guest_requests_per_minute.filter(|&rate| rate > 0 && self.gate.has_room())
    }
}

/// Refuses a browser's request whose method a redirect cannot take to the waiting page.
fn refuse_browser() -> Response {
    try_later("This request was not processed. Reload the page to enter the waiting room.\n")
}

/// A browser discards this, and asks again when its user opens the page. Proxies would take a 503 for a node's failure.
pub(super) fn refuse_prefetch() -> Response {
    try_later("This page cannot be loaded in advance. Reload it.\n")
}

/// Returns a 429 in plain text, because proxies show its body to the visitor.
fn try_later(text: &'static str) -> Response {
    (StatusCode::TOO_MANY_REQUESTS, [NO_STORE, RETRY_SOON], text).into_response()
}

/// Refuses a blocked address. nginx understands 403, so `status=401` does not apply to it.
pub(super) fn blocked() -> Response {
    (StatusCode::FORBIDDEN, [NO_STORE], "This site does not accept visitors from your address.\n")
        .into_response()
}

pub(super) fn waiting_url(origin: &str, wait_path: &str, return_uri: &[u8]) -> String {
    let encoded = String::from_iter(form_urlencoded::byte_serialize(return_uri));
    format!(
        "{origin}{wait_path}?to={}",
        if encoded.len() <= ENCODED_RETURN_BYTES_MAX { &encoded } else { "/" }
    )
}

/// Redirects to `url`. A form gets a 307, because after a 302 a browser would repeat its `POST` as a `GET`.
pub(super) fn redirect(url: &str, is_form: bool) -> Response {
    let status = if is_form { StatusCode::TEMPORARY_REDIRECT } else { StatusCode::FOUND };
    (status, [NO_STORE], [(LOCATION, url)]).into_response()
}
