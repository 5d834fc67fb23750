//! Routes that pause, resume or schedule a sale, or change its prices.

use std::time::Instant;

use api_model::request::{Body, PUBLIC_DRAW_DELAY_SECONDS_MIN, PricesBody, ScheduleBody};
use api_model::{AccessModeJson, ProductGroupChangeJson, ScheduleWarning, time_text};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use engine::access::{AccessConflict, AccessView, DrawPhase};
use engine::command::{ChangeGroup, GroupChange};
use engine::sale::{DrawClosing, PriceChange};
use engine::view::GroupSummary;
use engine::{
    Command, ConflictingStatus, DurationMillis, GroupId, InvalidField, Money, ProductId, ProductStatus,
    Refusal, SaleTerms, ScopedIdempotencyKey, ShardResponse, UnixMillis,
};

use super::quotas::{LIST_BODY_BYTES_MAX, check_group_products, name_missing_product};
use super::settings::read_settings;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{CommandOutput, HandlerContext};
use crate::handler::etag_precondition::Precondition;
use crate::handler::openapi::{AuthRequirement, REPLAYED_HEADER_DOC, post};
use crate::handler::price_limits;
use crate::handler::responses::{self, json_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};
use crate::http::time;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    let group_operation = |path, id, summary| {
        post(path, id, summary)
            .requires_auth(AuthRequirement::Role(Role::Admin))
            .requires_idempotency_key()
            .json_response::<ProductGroupChangeJson>(200, "The change was applied atomically.")
            .response_headers(&[REPLAYED_HEADER_DOC])
    };
    group_operation("/v1/groups/{group}/pause", "pause_group", "Pause a group")
        .requires_empty_body()
        .register(table, RouteCategory::Operator, |group, request| set_paused(group, request, true));
    group_operation("/v1/groups/{group}/resume", "resume_group", "Resume a group")
        .requires_empty_body()
        .register(table, RouteCategory::Operator, |group, request| set_paused(group, request, false));
    group_operation("/v1/groups/{group}/schedule", "schedule_group", "Schedule a group")
        .description(
            "A product's own times still apply within the sale's. A queue or a draw that opens with the sale moves \
             with it. A draw's closing moves only with `draw_closes_at`, and only until its entries close.",
        )
        .request_body::<ScheduleBody>()
        .error_codes(&[ErrorCode::Conflict, ErrorCode::BuyersWaiting])
        .register(table, RouteCategory::Operator, schedule_group);
    group_operation("/v1/groups/{group}/prices", "change_prices", "Change a group's prices")
        .description("Existing holds and orders keep their prices.")
        .request_body::<PricesBody>()
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, change_prices);
}

async fn set_paused(
    PathId(group): PathId<GroupId>,
    mut request: ApiRequest,
    paused: bool,
) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let change = GroupChange { paused: Some(paused), ..GroupChange::default() };
    submit_group_change(
        ChangeGroup::new(group, change),
        request,
        if paused { "pause" } else { "resume" },
        None,
    )
    .await
}

async fn schedule_group(
    PathId(group): PathId<GroupId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let body = request.parse_body::<ScheduleBody>().await?;
    if body.opens_at.is_none() && body.closes_at.is_none() && body.draw_closes_at.is_none() {
        return Err(Problem::invalid_request(
            "provide at least one of `opens_at`, `closes_at` and `draw_closes_at`",
        ));
    }
    if body.closes_at.flatten().zip(body.draw_closes_at).is_some_and(|(sale, draw)| sale <= draw) {
        return Err(Problem::invalid_field("closes_at", "after `draw_closes_at`"));
    }

    let opens_at = body.opens_at.map(Option::unwrap_or_default);
    let change = GroupChange { paused: None, opens_at, closes_at: body.closes_at };
    submit_group_change(ChangeGroup::new(group, change), request, "schedule", body.draw_closes_at).await
}

async fn change_prices(PathId(group): PathId<GroupId>, mut request: ApiRequest) -> Result<Response, Problem> {
    request.raise_body_limit(LIST_BODY_BYTES_MAX);
    let body = request.parse_body::<PricesBody>().await?;
    let ids = body.products.unwrap_or_default();
    check_group_products(&group, &ids, |index| format!("products[{index}]"))?;
    let context = request.authorize()?;

    let price = Money { amount: body.price.amount, currency: body.price.currency };
    let allows_carts = read_settings(&context, &group, request.deadline).await?.settings.allows_carts;
    context.catch_up_shards(vec![context.shard_of(&ProductId::from(&group))], request.deadline).await?;
    let mut total_min = None;
    for product in context.cached_products_of(&group) {
        if product.status != ProductStatus::Archived && (ids.is_empty() || ids.contains(&product.id)) {
            let terms = SaleTerms { price, ..product.terms.clone() };
            let checked =
                price_limits::check_chargeable(&*context.backend.payment_provider, &terms, allows_carts);
            total_min = total_min.or(checked?);
        }
    }

    let mut command = ChangeGroup::new(group, GroupChange::default());
    command.extension.prices = Some(Box::new(PriceChange { price, total_min, products: ids.clone() }));
    submit_group_change(command, request, "prices", None).await.map_err(|it| name_missing_product(&ids, it))
}

async fn submit_group_change(
    mut command: ChangeGroup,
    request: ApiRequest,
    action: &str,
    draw_closes_at: Option<UnixMillis>,
) -> Result<Response, Problem> {
    let ChangeGroup { group, change, .. } = command.clone();
    let idempotency_key = IdempotencyKey::from_required_header(&request.headers)?;
    reject_preconditions(&request.headers)?;
    let (context, operator) = request.authorize_operator()?;
    let scoped_key = idempotency_key
        .into_scoped(operator.role.idempotency_namespace(), format!("POST /v1/groups/{group}/{action}"));

    let shard = context.shard_of(&ProductId::from(&group));
    if let Some(closes_at) = draw_closes_at {
        command.extension.draw =
            Some(Box::new(draw_closing(&context, &group, closes_at, request.deadline).await?));
    }

    let command = Command::ChangeGroup(command);
    let explain = |refusal| explain_refusal(refusal, draw_closes_at.is_some());
    let output = context.submit_explaining(shard, command, scoped_key, request.deadline, explain).await?;
    let ShardResponse::Group(GroupSummary { product_count, has_lanes, changed_count, skipped_count }) =
        output.response
    else {
        return Err(Problem::unexpected_response(&output.response));
    };

    // If a product's stock is split over several shards (lanes), wait until they all have the change.
    if *has_lanes {
        context.sync_group_lanes(&request.headers, &group, request.deadline).await?;
    }
    // The change is made, so a failed read must not fail the request.
    let warnings = if let Some(opens_at) = change.opens_at
        && let Ok(access) = context.access_from_leader(&group, request.deadline).await
    {
        schedule_warnings(&access, opens_at)
    } else {
        Vec::new()
    };

    let response = json_response(
        StatusCode::OK,
        &ProductGroupChangeJson {
            group: group.to_string(),
            products: product_count,
            changed: changed_count,
            skipped: skipped_count,
            warning_codes: warnings.iter().map(|&(code, _)| code.into()).collect(),
            warnings: warnings.into_iter().map(|(_, text)| text).collect(),
        },
    );
    Ok(responses::with_replayed_header(response, output.replayed))
}

/// Chooses the beacon's round, so that the draw keeps its delay.
async fn draw_closing(
    context: &HandlerContext,
    group: &GroupId,
    closes_at: UnixMillis,
    deadline: Instant,
) -> Result<DrawClosing, Problem> {
    let access = context.access_from_leader(group, deadline).await.map_err(explain_group_not_found)?;
    // Without a draw the shard refuses the command, unless it is a retry. One that is set up meanwhile gets a safe delay.
    let delay = access.draw.map_or(DurationMillis::from_secs(PUBLIC_DRAW_DELAY_SECONDS_MIN), |draw| {
        draw.settings.beacon_round.due_at.since(draw.settings.closes_at)
    });
    Ok(DrawClosing {
        closes_at,
        beacon_round: context.backend.access.next_beacon_round(closes_at.after(delay)),
    })
}

fn schedule_warnings(access: &AccessView, opens_at: UnixMillis) -> Vec<(ScheduleWarning, String)> {
    let now = time::now();
    let mut warnings = Vec::from_iter(
        AccessModeJson::new(access, None).schedule_warning(&time_text(opens_at), &time_text(now)),
    );
    // A queue withholds this count while a buyer has an admission out of turn.
    let has_presale_admissions = access.queue.as_ref().is_some_and(|queue| queue.departed_total.is_none());
    if has_presale_admissions && opens_at > now {
        let text = "presale admissions keep their deadline; admit the buyers again to extend it";
        warnings.push((ScheduleWarning::AdmissionsNotExtended, text.to_owned()));
    }
    let has_open_entries = access
        .draw
        .as_ref()
        .is_some_and(|draw| draw.progress.phase == DrawPhase::Open && draw.entry_count > 0);
    if has_open_entries && opens_at > now {
        let text = "the draw already has entries, so it keeps them and stays open until it closes";
        warnings.push((ScheduleWarning::DrawStaysOpen, text.to_owned()));
    }
    warnings
}

pub(crate) fn reject_preconditions(headers: &HeaderMap) -> Result<(), Problem> {
    if Precondition::from_headers(headers)? == Precondition::None {
        return Ok(());
    }
    Err(Problem::invalid_request(
        "this request takes no precondition; remove If-Match and If-None-Match, or change each product separately",
    ))
}

/// Replaces the detail of a `not_found` error with a message about the missing group. Returns any other
/// problem unchanged.
pub(crate) fn explain_group_not_found(problem: Problem) -> Problem {
    match problem.code() {
        ErrorCode::NotFound => problem.with_detail(
            "this group has no products; a group is the part of a product ID before the first dot",
        ),
        _ => problem,
    }
}

/// Submits an admin's command for a group, with the request's idempotency key if it has one.
pub(crate) async fn submit_group_command(
    group: &GroupId,
    request: ApiRequest,
    action: &str,
    command: Command,
) -> Result<CommandOutput, Problem> {
    reject_preconditions(&request.headers)?;
    let context = request.authorize()?;
    let key = group_command_key(group, &request.headers, action)?;
    context.submit(context.shard_of(&ProductId::from(group)), command, key, request.deadline).await
}

pub(crate) fn group_command_key(
    group: &GroupId,
    headers: &HeaderMap,
    action: &str,
) -> Result<Option<ScopedIdempotencyKey>, Problem> {
    let principal = Role::Admin.idempotency_namespace();
    IdempotencyKey::scoped_from_optional_header(headers, principal, format_args!("{action} {group}"))
}

fn explain_refusal(refusal: Refusal, moves_draw: bool) -> Problem {
    let detail = match &refusal {
        Refusal::Invalid(InvalidField::Access(_)) => {
            return ScheduleBody::invalid_field("draw_closes_at").into();
        }
        Refusal::Invalid(InvalidField::ClosesAt) => {
            "the sale would close before it opens; send a `closes_at` after `opens_at`, or null"
        }
        Refusal::Conflict(ConflictingStatus::Access(AccessConflict::Mode(_))) => {
            "this group is not sold by a draw; leave out `draw_closes_at`"
        }
        Refusal::Conflict(ConflictingStatus::Access(AccessConflict::DrawPhase(_))) if moves_draw => {
            "the draw cannot move, because its entries have closed and are committed to a round of the beacon; moving \
             it would allow a second try for another result. Leave out `draw_closes_at` to move only the products"
        }
        Refusal::Conflict(ConflictingStatus::Access(AccessConflict::BuyersWaiting(_))) => {
            "the draw has entries, so `draw_closes_at` can only move later, and at most 100 times; to start a new draw \
             without them, set the access mode with `force`"
        }
        _ => return explain_group_not_found(refusal.into()),
    };
    Problem::from(refusal).with_detail(detail)
}
