//! The routes that a proxy serves under `/_flashsale/` on the site's origin: the waiting page and a visitor's place.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use api_model::request::GateJoinBody;
use api_model::{Word, schemas, time_text};
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, RawQuery};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use engine::access::{AccessCommand, EntryStatus, QueueState};
use engine::storefront::ImageId;
use engine::types::gate::{Entrance, GateAction, GatePlace};
use engine::{BuyerId, Command, GroupId, ProductId, Query, ShardResponse};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use serde::Serialize;
use utoipa::{ToSchema, openapi};

use super::check::{NO_STORE, blocked, redirect, refuse_prefetch, waiting_url};
use super::client_kind::{ClientKind, RETRY_SOON, follows_redirects, is_prefetch, refuse_script};
use super::cookie::{Pass, Visitor, VisitorId};
use super::linked_origins;
use super::local::{LocalGate, LocalGates};
use super::shared_host::wait_path;
use crate::access::polls::query_replica_or_leader;
use crate::backend_api::SubmitError;
use crate::cluster::assets::{asset_operation, asset_response};
use crate::handler::api_request::ApiRequest;
use crate::handler::bot_challenge::ChallengeScope;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{ResponseObject, get, parameters, post};
use crate::handler::queue_progress::poll_after_secs;
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable, with_state};
use crate::http::html::HtmlPage;
use crate::http::idempotency::IdempotencyKey;
use crate::http::limits::Guesser;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem, ProblemExtension};
use crate::http::time;
use crate::reservations::steps::challenge_solution_header;

const WAIT_PATH: &str = "/v1/gates/{name}/_flashsale/wait";
const PLACE_PATH: &str = "/v1/gates/{name}/_flashsale/place";

pub(crate) fn declare_routes(table: &mut RouteTable, gates: &Arc<LocalGates>) {
    let target = || {
        [parameters::optional_query_parameter(
            "to",
            schemas::string().build(),
            "The path to return to, or a URL on one of the origins.",
        )]
    };
    let onward = || openapi::Response::new("Sets the cookie, or returns an admitted visitor to the site.");
    let blocked = || openapi::Response::new("The address is blocked.");

    get(WAIT_PATH, "enter_gate", "Enter a site or wait")
        .parameters(target())
        .raw_response("text/html", "Returns the waiting page.")
        .response(302, onward())
        .response(403, blocked())
        .error_codes(&[ErrorCode::Unavailable])
        .register(table, RouteCategory::Shop, with_state(gates, enter));

    post(WAIT_PATH, "enter_gate_with_form", "Enter a site with a form")
        .description("Ignores the body. A visitor who must wait gets the waiting page with status 429.")
        .parameters(target())
        .response(307, onward())
        .response(403, blocked())
        .error_codes(&[ErrorCode::Unavailable])
        .register(table, RouteCategory::Shop, with_state(gates, enter));

    get(PLACE_PATH, "get_gate_place", "Retrieve a visitor's place")
        .json_response::<PlaceJson>(
            200,
            "Returns the place. Once the visitor is admitted, it sets their pass.",
        )
        .error_codes(&[
            ErrorCode::Forbidden,
            ErrorCode::QueueFull,
            ErrorCode::SalePaused,
            ErrorCode::Unavailable,
            ErrorCode::OutcomeUnknown,
        ])
        .register(table, RouteCategory::Shop, with_state(gates, get_place));

    post(PLACE_PATH, "join_gate", "Join a gate's queue")
        .description("Requires a solved challenge. A visitor who has a place keeps it.")
        .parameters([challenge_solution_header()])
        .optional_request_body::<GateJoinBody>()
        .json_response::<PlaceJson>(200, "Returns the place.")
        .error_codes(&[
            ErrorCode::Forbidden,
            ErrorCode::ChallengeRequired,
            ErrorCode::AccessCodeRefused,
            ErrorCode::QueueFull,
            ErrorCode::SalePaused,
            ErrorCode::Unavailable,
            ErrorCode::OutcomeUnknown,
        ])
        .register(table, RouteCategory::Shop, with_state(gates, join));

    asset_operation(
        "/v1/gates/{name}/_flashsale/assets/{file}",
        "get_gate_asset",
        "Retrieve a file of the waiting page",
    )
    .register(table, RouteCategory::Shop, get_asset);
}

/// Returns whether the route of `path` reads a gate's cookie, and applies its own rate limits.
pub(crate) fn is_visitor_path(path: &str) -> bool {
    let route = path.strip_prefix("/v1/gates/").and_then(|rest| rest.split_once('/'));
    route.is_some_and(|(_, route)| route == "check" || route.starts_with("_flashsale/"))
}

/// A request of a visitor who has returned the cookie.
struct VisitorRequest {
    context: HandlerContext,
    gate: Arc<LocalGate>,
    id: VisitorId,
    request: ApiRequest,
}

async fn enter(
    gates: Arc<LocalGates>,
    (context, PathId(name), method): (HandlerContext, PathId<GroupId>, Method),
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    // Some proxies fail if the answer comes while they are sending a form's upload.
    request.discard_body().await;
    let gate = gates.gate(&context, &name, request.deadline).await?;
    let is_form = method == Method::POST;
    let origin = gate.origin(&request.headers);
    let (target, url) = return_target(&gate, origin, request.query_param("to"));
    let to_site = redirect(&utf8_percent_encode(&url, const { &CONTROLS.add(b' ') }).to_string(), is_form);
    if gate.is_blocked(&|| request.client_ip) {
        return Ok(blocked());
    }
    if gate.is_off() {
        return Ok(to_site);
    }
    if is_prefetch(&request.headers) {
        return Ok(refuse_prefetch());
    }

    // After a detour through another origin, a form would arrive with `Origin: null`.
    let kind = ClientKind::of(&gate, &request.headers, false);
    if !is_form
        && kind != ClientKind::Script
        && let Some(step) = linked_origins::next_step(&context, &gate, &mut request, &target).await
    {
        return Ok(step);
    }

    let visitor = gate.visitor(&request.headers);
    let refusal = if kind == ClientKind::Script {
        refuse_script(&gate, &request.headers)
    } else {
        // A crawler, or the sender of a form or a callback, must not take the page for the site.
        let is_robot = gate.has_guests() && (visitor.is_none() || kind == ClientKind::Reader);
        let page = gates.waiting_pages.select(&context, &name, &request.headers, is_form);
        waiting_page(page, is_form || is_robot)
    };
    let Some(Visitor { id, pass: old_pass }) = visitor else {
        // Nothing is written until the client has shown that it keeps cookies. It gets one redirect to do so.
        let response = match request.query_param("cookie") {
            None => {
                let url = waiting_url(origin, &wait_path(&gate, &request.headers), target.as_bytes());
                redirect(&(url + "&cookie=set"), is_form)
            }
            Some(_) => refusal,
        };
        let cookie = gate.cookie.set_cookie(Visitor::random(), origin, &request.headers);
        return Ok((cookie, response).into_response());
    };

    // A script that gets no new pass may still be a guest, once its cookie no longer sends it here.
    let may_be_guest = old_pass.is_some() && follows_redirects(&request.headers) && gate.has_room();
    let guest_cookie =
        may_be_guest.then(|| gate.cookie.set_cookie(Visitor { id, pass: None }, origin, &request.headers));

    let mut visitor = VisitorRequest { context, gate, id, request };
    let pass = match visitor.pass_in_outage() {
        Some(pass) => Some(pass),
        // An error is dropped here. The visitor gets the waiting page, which asks again and shows any error.
        None => visitor.enter_if_room().await.ok().and_then(|place| pass_of(&place)),
    };
    Ok(match (pass, guest_cookie) {
        (Some(_), _) => visitor.with_pass(pass, to_site),
        (None, Some(cookie)) => (cookie, to_site).into_response(),
        (None, None) => refusal,
    })
}

/// Returns the accepted value of `to`, and its URL. Any other value is replaced by the home page, so that the
/// gate cannot redirect to a foreign site. Each URL starts with one of the gate's origins and a slash, so the
/// rest cannot change the host.
fn return_target(gate: &LocalGate, origin: &str, to: Option<String>) -> (String, String) {
    let is_on_site =
        |url: &str| url.match_indices('/').nth(2).is_some_and(|(at, _)| gate.has_origin(&url[..at]));
    match to {
        Some(url) if is_on_site(&url) => (url.clone(), url),
        Some(path) if path.starts_with('/') => (path.clone(), format!("{origin}{path}")),
        _ => ("/".to_owned(), format!("{origin}/")),
    }
}

fn waiting_page(page: HtmlPage, is_error: bool) -> Response {
    let status = if is_error { StatusCode::TOO_MANY_REQUESTS } else { StatusCode::OK };
    (status, [NO_STORE], is_error.then_some([RETRY_SOON]), [("x-robots-tag", "noindex")], page)
        .into_response()
}

async fn get_place(
    gates: Arc<LocalGates>,
    (context, PathId(name)): (HandlerContext, PathId<GroupId>),
    request: ApiRequest,
) -> Result<Response, Problem> {
    let mut visitor = VisitorRequest::new(context, &gates, &name, request).await?;
    if let Some(response) = visitor.answer_without_shard() {
        return Ok(response);
    }
    match visitor.read_place().await {
        Ok(place) => Ok(visitor.place_response(Some(&place), pass_of(&place))),
        Err(problem) if problem.code() == ErrorCode::NotFound => Ok(visitor.place_response(None, None)),
        Err(problem) => Err(problem),
    }
}

async fn join(
    gates: Arc<LocalGates>,
    (context, PathId(name)): (HandlerContext, PathId<GroupId>),
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let code = request.parse_optional_body::<GateJoinBody>().await?.access_code;
    let mut visitor = VisitorRequest::new(context.clone(), &gates, &name, request).await?;
    if let Some(response) = visitor.answer_without_shard() {
        return Ok(response);
    }

    let buyer = BuyerId::from(visitor.id);
    let product_or_group = &ProductId::from(&name);
    let level = visitor.admit_join()?.max(1);
    let idempotency_key = &IdempotencyKey::derive_for_request("join", None);
    let scope = ChallengeScope { route: PLACE_PATH, buyer: &buyer, product_or_group, idempotency_key };
    context
        .challenge_enforcer
        .enforce_always(&*context.backend.shard_client, &visitor.request.headers, scope, level)
        .await?;

    let place = match code {
        None => visitor.join(Entrance::Queue).await?,
        Some(code) => {
            let entrance = Entrance::Code(context.code_hasher(product_or_group)?(&code));
            let guesser = Guesser { buyer: Some(&buyer), client_ip: visitor.request.client_ip };
            context.guess_code(guesser, visitor.join(entrance)).await?
        }
    };
    Ok(visitor.place_response(Some(&place), pass_of(&place)))
}

async fn get_asset(
    context: HandlerContext,
    path: Result<Path<(String, String)>, PathRejection>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let is_on_page =
        |name: &String| name.starts_with("gate.") || name == "icon.svg" || name.parse::<ImageId>().is_ok();
    let name = path.ok().map(|Path((_, name))| name).filter(is_on_page);
    asset_response(&context, name.as_deref(), query, &headers).await
}

fn pass_of(&GatePlace { ref entry, number, clock, .. }: &GatePlace) -> Option<Pass> {
    (entry.status == EntryStatus::Admitted).then_some(Pass::Admitted { number, clock })
}

fn expect_place(response: ShardResponse) -> Result<Box<GatePlace>, Problem> {
    let ShardResponse::GatePlace(place) = response else {
        return Err(Problem::unexpected_response(&response));
    };
    Ok(place)
}

impl VisitorRequest {
    async fn new(
        context: HandlerContext,
        gates: &LocalGates,
        name: &GroupId,
        request: ApiRequest,
    ) -> Result<VisitorRequest, Problem> {
        let gate = gates.gate(&context, name, request.deadline).await?;
        let forbid = |reason: &str, detail| {
            let reason = ProblemExtension::Reason(Box::new((reason.to_owned(), Vec::new())));
            Problem::new(ErrorCode::Forbidden, detail).with_extension(reason)
        };

        if gate.is_blocked(&|| request.client_ip) {
            return Err(forbid("blocked", "the gate does not accept visitors from this address"));
        }
        let Some(Visitor { id, .. }) = gate.visitor(&request.headers) else {
            return Err(forbid(
                "no_cookie",
                "the gate's cookie is missing; allow cookies, and reload the page",
            ));
        };
        Ok(VisitorRequest { context, gate, id, request })
    }

    /// During an outage, returns the visitor's pass, or a new one if the gate fails open. The visitor's id
    /// does not change, so they keep any place in the queue.
    fn pass_in_outage(&self) -> Option<Pass> {
        if !self.gate.is_cut_off() {
            return None;
        }

        let own = self.gate.visitor(&self.request.headers)?.pass.filter(|&pass| self.gate.is_valid(pass));
        if own.is_some() || !self.gate.may_fail_open() {
            return own;
        }

        let rate = self.gate.view.options().extension.fail_open_per_minute;
        if rate.is_some_and(|rate| !self.gate.usage.failed_open_passes.take(rate, self.request.client_ip)) {
            return None;
        }

        self.gate.usage.unreported_failed_open.fetch_add(1, Ordering::Relaxed);
        self.context.metrics.gate_failed_open.inc();
        Some(Pass::FailedOpen {
            expires_at: time::now().after(self.gate.view.queue.settings.admission_duration),
        })
    }

    fn answer_without_shard(&self) -> Option<Response> {
        let pass = self.pass_in_outage();
        (pass.is_some() || self.gate.is_off()).then(|| self.place_response(None, pass))
    }

    /// Fails at once during an outage, so that the crowd's requests do not pile up.
    fn check_quorum(&self) -> Result<(), Problem> {
        if self.gate.is_cut_off() { Err(SubmitError::Unavailable.into()) } else { Ok(()) }
    }

    /// Applies the limits of an attempt, and returns the client's suspicion level.
    fn admit_join(&self) -> Result<u32, Problem> {
        self.check_quorum()?;
        self.context.limiter.take_rate_tokens(self.request.client_ip, None)?;
        Ok(self.context.limiter.track_suspicion(None::<&BuyerId>, self.request.client_ip))
    }

    async fn enter_if_room(&mut self) -> Result<Box<GatePlace>, Problem> {
        // A join without a challenge is only for an unsuspicious client while nobody waits. Anyone else may
        // already have a place or a pass, which a read finds without a log entry.
        if self.gate.view.queue.waiting_count == 0 && self.admit_join().is_ok_and(|level| level == 0) {
            return self.join(Entrance::IfRoom).await;
        }
        self.read_place().await
    }

    async fn read_place(&mut self) -> Result<Box<GatePlace>, Problem> {
        let visitor = BuyerId::from(self.id);
        self.check_quorum()?;
        self.context.limiter.poll_limits.admit(&visitor)?;
        let query = Query::GatePlace(self.gate.view.name.clone(), visitor);
        let ApiRequest { client_ip, deadline, .. } = self.request;
        let place = expect_place(
            query_replica_or_leader(&self.context, self.gate.shard, query, client_ip, deadline).await?,
        )?;

        // A visitor who was absent, or whose pass went idle, must join again to get their position back. They
        // solved no new challenge, so the entrance must not give them a new place in the queue.
        if place.is_away() {
            return self.join(Entrance::IfRoom).await.map_err(|problem| match problem.code() {
                // The entry was purged after the read, so the visitor has no place to return to.
                ErrorCode::NotAdmitted => Problem::not_found(),
                _ => problem,
            });
        }
        // A replica that lags can still have a pass that has ended. The check would refuse it and send the
        // visitor back here, in a loop of redirects.
        if pass_of(&place).is_some_and(|pass| !self.gate.is_valid(pass)) {
            return Err(Problem::not_found());
        }

        self.record_presence(&place);
        Ok(place)
    }

    /// Notes for the next report that the visitor is still there. Without it, the shard would mark a waiting
    /// visitor absent, or end a turn as unclaimed.
    fn record_presence(&self, place: &GatePlace) {
        if let Some(presence) = place.presence_to_report() {
            self.gate.usage.record_poll(self.id, presence);
        } else if let Some(pass) = pass_of(place).filter(|_| self.gate.may_be_unclaimed(place.number)) {
            self.gate.usage.record_claim(self.id, pass);
        }
    }

    async fn join(&mut self, entrance: Entrance) -> Result<Box<GatePlace>, Problem> {
        let context = &self.context;
        let shard = self.gate.shard;
        let _permit = context
            .limiter
            .acquire_shard_permit(shard, || context.backend.shard_client.queue_delay(shard))?;

        let action = GateAction::join(self.id.into(), self.request.client_ip.map(Into::into), entrance);
        let command = Command::Access(Box::new(AccessCommand::Gate(self.gate.view.name.clone(), action)));
        let output =
            context.submit(shard, command, None, self.request.deadline).await.map_err(|problem| {
                if problem.code() == ErrorCode::QueueFull
                    && self.gate.view.options().visitors_per_address_max.is_some()
                {
                    problem.with_detail(
                        "this address has reached `max_per_address`, or the line is full; retry later",
                    )
                } else {
                    problem
                }
            })?;

        let place = expect_place(output.response)?;
        self.record_presence(&place);
        Ok(place)
    }

    fn with_pass(&self, pass: Option<Pass>, response: Response) -> Response {
        let headers = &self.request.headers;
        let visitor = Visitor { id: self.id, pass };
        let cookie = |_| self.gate.cookie.set_cookie(visitor, self.gate.origin(headers), headers);
        (pass.map(cookie), [NO_STORE], response).into_response()
    }

    fn place_response(&self, place: Option<&GatePlace>, pass: Option<Pass>) -> Response {
        let entry = place.map(|place| &place.entry);
        let queue = entry.and_then(|entry| entry.queue.as_ref()).unwrap_or(&self.gate.view.queue);
        let ahead = entry.and_then(|entry| entry.entries_ahead);
        let poll_secs_max = place.map_or(u64::MAX, GatePlace::poll_secs_max);
        let json = PlaceJson {
            status: match place {
                _ if pass.is_some() || self.gate.is_off() => PlaceStatus::Admitted,
                Some(_) => PlaceStatus::Waiting,
                None => PlaceStatus::None,
            },
            state: queue.state.into(),
            ahead,
            estimated_wait_seconds: place
                .and_then(GatePlace::estimated_wait)
                .map(|wait| wait.0.div_ceil(1_000)),
            poll_after_seconds: entry.map_or(1, |entry| poll_after_secs(queue, entry)).min(poll_secs_max),
            opens_at: queue.settings.opens_at.map(time_text),
            message: queue.settings.message.as_deref().map(String::from),
            has_codes: self.gate.view.has_codes,
            site_name: self.gate.view.options().site_name.as_deref().map(String::from),
            keep_place_seconds: self.gate.view.options().keep_place_for.map(|it| it.0 / 1_000),
        };
        self.with_pass(pass, json_response(StatusCode::OK, &json))
    }
}

/// A visitor's place at a gate.
#[derive(Serialize, ToSchema)]
#[schema(as = GatePlace)]
struct PlaceJson {
    #[schema(inline)]
    status: PlaceStatus,
    #[schema(schema_with = schemas::enum_of::<QueueState>)]
    state: Word<QueueState>,
    /// The visitors in front. Null before the shuffle.
    #[schema(required)]
    ahead: Option<u32>,
    #[schema(required)]
    estimated_wait_seconds: Option<u64>,
    poll_after_seconds: u64,
    #[schema(schema_with = schemas::time_or_null, required)]
    opens_at: Option<String>,
    #[schema(required)]
    message: Option<String>,
    has_codes: bool,
    #[schema(required)]
    site_name: Option<String>,
    /// How long a visitor who stops polling keeps their position. Null if the gate does not watch for that.
    #[schema(required)]
    keep_place_seconds: Option<u64>,
}

/// `none` means that the visitor has not joined, or that their pass has ended.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum PlaceStatus {
    None,
    Waiting,
    Admitted,
}

impl ResponseObject for PlaceJson {}
