//! Routes with which a buyer joins a product group's queue, checks their place, and leaves.

use api_model::QueuePlaceJson;
use axum::response::Response;
use engine::access::{AccessListName, EntryView, JoinRequest};
use engine::{GroupId, ProductId};
use utoipa::openapi::Response as OpenApiResponse;

use super::entries::{self, AcceptedJoinRequest, entry_response, join_operation};
use super::polls;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, delete, get};
use crate::handler::queue_progress::place_json;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) const QUEUE_PATH: &str = "/v1/groups/{group}/queue";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    join_operation(QUEUE_PATH, "join_queue", "Join a queue")
        .description(
            "A buyer has one place, and joining again returns it. A buyer whose admission expired gets a new \
             place at the back.",
        )
        .requires_empty_body()
        .json_response::<QueuePlaceJson>(200, "Returns the buyer's place.")
        .register(table, RouteCategory::Shop, join_queue);
    get(QUEUE_PATH, "get_place", "Retrieve a place in a queue")
        .requires_auth(AuthRequirement::Buyer)
        .description("Poll again after `poll_after_seconds`, and reserve when `status` is `admitted`.")
        .json_response::<QueuePlaceJson>(200, "Returns the buyer's place.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Shop, get_place);
    delete(QUEUE_PATH, "leave_queue", "Leave a queue")
        .accepts_idempotency_key()
        .requires_auth(AuthRequirement::Buyer)
        .response(204, OpenApiResponse::new("The place is removed, and its slot is free."))
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Shop, leave_queue);
}

/// To save routing time, `fast_path.rs` also calls this handler directly, without the axum router.
pub(crate) async fn join_queue(
    PathId(group): PathId<GroupId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let context = request.unchecked_context();
    let admitted_join =
        AcceptedJoinRequest::admit(&context, context.shard_of(&ProductId::from(&group)), &request)?;
    let join_request = request.expect_empty_body().await.map(|()| JoinRequest::Queue(group.clone()));
    Ok(admitted_join
        .submit_and_respond(join_request, &mut request, |entry| place_response(&context, &group, entry))
        .await)
}

/// To save routing time, `fast_path.rs` also calls this handler directly, without the axum router.
pub(crate) async fn get_place(
    PathId(group): PathId<GroupId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let context = request.unchecked_context();
    let entry = polls::read_access_entry(&context, AccessListName::Queue(group.clone()), request).await?;
    place_response(&context, &group, &entry)
}

fn place_response(context: &HandlerContext, group: &GroupId, entry: &EntryView) -> Result<Response, Problem> {
    let unsold_units = entry.entries_ahead.map_or(u64::MAX, |_| context.unsold_units(group));
    entry_response(place_json(group, entry, unsold_units))
}

async fn leave_queue(PathId(group): PathId<GroupId>, request: ApiRequest) -> Result<Response, Problem> {
    entries::remove_own_entry(AccessListName::Queue(group), request).await
}
