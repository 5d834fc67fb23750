//! A buyer's place in a group's queue.

use axum::extract::State;
use axum::response::Response;
use engine::access::{JoinRequest, ListName};
use engine::{GroupId, ProductId};
use utoipa::openapi::Response as OpenApiResponse;

use super::entries::{self, Join, join_operation, respond};
use super::polls;
use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::call::Call;
use crate::context::Context;
use crate::openapi::{Access, delete, get};
use crate::path_id::PathId;
use crate::problem::{Code, Problem};
use crate::view::PlaceJson;

pub(super) const PATH: &str = "/v1/groups/{group}/queue";

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    join_operation(PATH, "join_queue", "Join a queue")
        .description(
            "A buyer has one place, and joining again returns it. A buyer whose admission expired gets a new \
             place at the back.",
        )
        .empty_body()
        .json_response::<PlaceJson<'_>>(200, "Returns the buyer's place.")
        .serve(table, RouteGroup::Shop, join);
    get(PATH, "get_place", "Retrieve a place in a queue")
        .access(Access::Buyer)
        .description("Poll again after `poll_after_seconds`, and reserve when `status` is `admitted`.")
        .json_response::<PlaceJson<'_>>(200, "Returns the buyer's place.")
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Shop, show);
    delete(PATH, "leave_queue", "Leave a queue")
        .access(Access::Buyer)
        .response(204, OpenApiResponse::new("The place is removed, and its slot is free."))
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Shop, leave);
}

/// `fast_path.rs` also calls this directly, bypassing the router.
pub(super) async fn join<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let join = Join::admit(&context, context.shard_of(&ProductId::from(&group)), &call)?;
    let request = call.expect_empty_body().await.map(|()| JoinRequest::Queue(group.clone()));
    Ok(join.finish(request, &mut call, |entry| respond(PlaceJson::new(&group, entry))).await)
}

/// `fast_path.rs` also calls this directly, bypassing the router.
pub(super) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    call: Call,
) -> Result<Response, Problem> {
    let entry = polls::read_entry(&context, ListName::Queue(group.clone()), call).await?;
    respond(PlaceJson::new(&group, &entry))
}

async fn leave<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    call: Call,
) -> Result<Response, Problem> {
    entries::leave(&context, ListName::Queue(group), call).await
}
