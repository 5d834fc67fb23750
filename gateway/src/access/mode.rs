//! The operator routes that set a product group's access mode and manage its queue. The access mode decides
//! how buyers get units: `open`, `queue` or `draw`.

use api_model::AccessModeJson;
use api_model::request::{AccessModeBody, AdmissionBody, QueuePatchBody};
use axum::http::StatusCode;
use axum::response::Response;
use engine::access::QueuePatch;
use engine::access::{AccessCommand, AccessListName, AccessModeKind, AccessView, QueueView};
use engine::limits::{DRAW_OFFER_DURATION, PRODUCTS_PER_SHARD};
use engine::{
    BuyerId, Command, Feature, GroupId, ProductFilter, ProductId, Query, ShardResponse, UnixMillis,
};
use utoipa::openapi::Response as OpenApiResponse;

use super::entries;
use super::mode_body::{name_buyers, refuse_addresses, to_mode};
use crate::groups::changes::{explain_group_not_found, submit_group_command};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{CommandOutput, HandlerContext};
use crate::handler::openapi::{AuthRequirement, delete, get, patch, post, put};
use crate::handler::responses::{self, json_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::{PathId, PathIds};
use crate::http::problem::{ErrorCode, Problem};

const ACCESS_MODE_PATH: &str = "/v1/groups/{group}/access";
/// Body size limit for a list of buyers. It fits 1,000 of the longest buyer ids, even if every character is
/// escaped with a backslash.
pub(super) const BUYER_LIST_BYTES_MAX: usize = 512 * 1024;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get(ACCESS_MODE_PATH, "get_access", "Retrieve a group's access mode")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<AccessModeJson>(200, "Returns the mode, and the state of the queue or draw.")
        .register(table, RouteCategory::Operator, get_access_mode);

    put(ACCESS_MODE_PATH, "put_access", "Set a group's access mode")
        .accepts_idempotency_key()
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Repeating the request changes nothing. Buyers keep their places and entries if only the settings \
             change, or if an open draw gets a later `closes_at`. A change that would discard waiting buyers \
             requires `force`: another mode, a future `opens_at` for a queue or draw that has opened, or any \
             other change to a draw's `closes_at` or round.",
        )
        .request_body::<AccessModeBody>()
        .json_response::<AccessModeJson>(200, "Returns the new mode and settings.")
        .error_codes(&[ErrorCode::Conflict, ErrorCode::BuyersWaiting])
        .register(table, RouteCategory::Operator, set_access_mode);

    patch(ACCESS_MODE_PATH, "update_queue", "Change a queue's settings")
        .accepts_idempotency_key()
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .request_body::<QueuePatchBody>()
        .json_response::<AccessModeJson>(200, "Returns the new settings.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, update_queue);

    post("/v1/groups/{group}/queue/admissions", "admit_buyers", "Admit buyers without waiting")
        .accepts_idempotency_key()
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Admits the buyers now, also before the queue opens and whether or not they have joined. These \
             admissions do not count against `max_active` or `admit_per_minute`.",
        )
        .request_body::<AdmissionBody>()
        .json_response::<AccessModeJson>(200, "The buyers are admitted.")
        .error_codes(&[ErrorCode::Conflict, ErrorCode::QueueFull, ErrorCode::SalePaused])
        .register(table, RouteCategory::Operator, admit_buyers);

    delete("/v1/groups/{group}/queue/buyers/{buyer_id}", "remove_from_queue", "Remove a buyer from a queue")
        .accepts_idempotency_key()
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description("Ends the buyer's place or admission. The buyer can join again, at the back.")
        .response(204, OpenApiResponse::new("The buyer is removed."))
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, remove_buyer);
}

/// Returns a product group's access mode. The read is linearizable.
async fn get_access_mode(PathId(group): PathId<GroupId>, request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let shard = context.shard_of(&ProductId::from(&group));
    access_mode_response(&context, context.query(shard, Query::Access(group), request.deadline).await)
}

async fn set_access_mode(
    PathId(group): PathId<GroupId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let body = request.parse_unchecked_body::<AccessModeBody>().await?;
    let context = request.unchecked_context();
    let (mut mode, force) = to_mode(body, &*context.backend.access)?;
    if !context.has(Feature::SaleSchedules, context.shard_of(&ProductId::from(&group))) {
        mode.opening_mut().and_then(|opens_at| opens_at.take_if(|time| *time == UnixMillis::default()));
    }
    submit_access_command(
        &group,
        request,
        "set mode",
        AccessCommand::SetMode { group: group.clone(), mode, force },
    )
    .await
}

async fn update_queue(PathId(group): PathId<GroupId>, mut request: ApiRequest) -> Result<Response, Problem> {
    let body = request.parse_body::<QueuePatchBody>().await?;
    let patch = QueuePatch {
        max_active: body.max_active,
        admit_per_minute: body.admit_per_minute,
        admission_duration: body.admission_seconds,
        max_waiting: body.max_waiting,
        paused: body.paused,
        message: body.message,
    };

    submit_access_command(&group, request, "change queue", AccessCommand::ChangeQueue(group.clone(), patch))
        .await
}

async fn admit_buyers(PathId(group): PathId<GroupId>, mut request: ApiRequest) -> Result<Response, Problem> {
    request.raise_body_limit(BUYER_LIST_BYTES_MAX);
    let body = request.parse_body::<AdmissionBody>().await?;
    let buyers = name_buyers(&body.buyer_ids, &request.unchecked_context().authenticator)?;
    let context = request.authorize()?;
    refuse_addresses(&body.buyer_ids, body.force, &context.authenticator)?;
    let buyers = context.resolve_buyers(buyers, request.deadline).await?;
    submit_access_command(
        &group,
        request,
        "admit",
        AccessCommand::Admit { group: group.clone(), buyers, expires_at: body.expires_at },
    )
    .await
}

async fn remove_buyer(
    PathIds(group, buyer): PathIds<GroupId, BuyerId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let buyer = context.authenticator.named_buyer(&buyer).ok_or_else(Problem::not_found)?;
    let buyer = context.resolve_buyer(buyer, request.deadline).await?;
    entries::remove_entry(
        &context,
        AccessListName::Queue(group),
        buyer,
        Role::Admin.idempotency_namespace(),
        request,
    )
    .await
}

async fn submit_access_command(
    group: &GroupId,
    request: ApiRequest,
    action: &str,
    command: AccessCommand,
) -> Result<Response, Problem> {
    // Only for the response. The submission authorizes.
    let context = &request.unchecked_context();
    let result = submit_group_command(group, request, action, Command::Access(Box::new(command))).await;
    access_command_response(context, result)
}

pub(super) fn access_command_response(
    context: &HandlerContext,
    result: Result<CommandOutput, Problem>,
) -> Result<Response, Problem> {
    let is_replayed = result.as_ref().is_ok_and(|output| output.replayed);
    Ok(responses::with_replayed_header(
        access_mode_response(context, result.map(|output| output.response))?,
        is_replayed,
    ))
}

fn access_mode_response(
    context: &HandlerContext,
    result: Result<ShardResponse, Problem>,
) -> Result<Response, Problem> {
    let access = responses::expect_access(result.map_err(explain_group_not_found)?)?;
    Ok(json_response(StatusCode::OK, &AccessModeJson::new(&access, mail_warning(context, &access))))
}

/// Warns if some of the buyers who get their turn or win at the same moment would get their mail too late.
fn mail_warning(context: &HandlerContext, access: &AccessView) -> Option<String> {
    let interval = context.mail_interval?;
    let (buyers, time, setting) = match (&access.queue, &access.draw) {
        (Some(QueueView { settings, .. }), _) => (
            u64::from(settings.max_active.min(settings.admit_per_minute.unwrap_or(u32::MAX))),
            settings.admission_duration,
            "admission_seconds",
        ),
        (None, Some(draw)) if access.mode == AccessModeKind::Draw => {
            let filter = ProductFilter { sku: None, group: Some(access.group.clone()) };
            let products = context.backend.shard_client.cached_products(&filter, None, PRODUCTS_PER_SHARD);
            let offers = products.iter().map(|it| {
                it.details.offer_duration.unwrap_or(it.terms.hold_duration.max(DRAW_OFFER_DURATION))
            });
            let units = products.iter().map(|product| product.stock.available).sum();
            (units, draw.settings.offer_duration.or_else(|| offers.min())?, "offer_seconds")
        }
        _ => return None,
    };
    let needed_secs = interval.saturating_mul(u32::try_from(buyers).unwrap_or(u32::MAX)).as_secs();
    let secs = time.0 / 1_000;
    (needed_secs >= secs).then(|| {
        format!(
            "mail to {buyers} buyers takes {needed_secs} seconds at the configured rate, but they have only {secs} \
             seconds to act; raise `{setting}` or `mail.rate`"
        )
    })
}
