//! The operator routes that manage a product group's queue and set its access mode, which is how buyers get
//! units: `open`, `queue` or `draw` (lottery).

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use engine::access::{AccessCommand, ListName};
use engine::{BuyerId, Command, GroupId, ProductId, Query, ShardResponse};
use utoipa::openapi::Response as OpenApiResponse;

use super::entries;
use super::groups::{group_not_found, reject_preconditions};
use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::body::{AccessForm, AdmissionForm, QueuePatchForm};
use crate::call::Call;
use crate::context::Context;
use crate::identity::Role;
use crate::openapi::{Access, delete, get, patch, post, put};
use crate::path_id::{PathId, PathIds};
use crate::problem::{Code, Problem};
use crate::responses::{self, json};
use crate::view::AccessJson;

const PATH: &str = "/v1/groups/{group}/access";
/// Body size limit for admitting buyers. It fits 1,000 of the longest buyer ids, even if every character is
/// escaped with a backslash.
const ADMISSIONS_BODY_BYTES_MAX: usize = 512 * 1024;

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    get(PATH, "get_access", "Retrieve a group's access mode")
        .access(Access::Role(Role::Viewer))
        .json_response::<AccessJson<'_>>(200, "Returns the mode, and the state of the queue or draw.")
        .serve(table, RouteGroup::Operator, show);
    put(PATH, "put_access", "Set a group's access mode")
        .access(Access::Role(Role::Admin))
        .description(
            "Repeating the request changes nothing. Buyers keep their places and entries if only the settings \
             change. A change that would discard waiting buyers requires `force`: another mode, a future \
             `opens_at` for a queue or draw that has opened, or another `closes_at` or round for a draw.",
        )
        .request_body::<AccessForm>()
        .json_response::<AccessJson<'_>>(200, "Returns the new mode and settings.")
        .errors(&[Code::Conflict, Code::BuyersWaiting])
        .serve(table, RouteGroup::Operator, replace);
    patch(PATH, "update_queue", "Change a queue's settings")
        .access(Access::Role(Role::Admin))
        .request_body::<QueuePatchForm>()
        .json_response::<AccessJson<'_>>(200, "Returns the new settings.")
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Operator, update);
    post("/v1/groups/{group}/queue/admissions", "admit_buyers", "Admit buyers without waiting")
        .access(Access::Role(Role::Admin))
        .description(
            "Admits the buyers now, also before the queue opens and whether or not they have joined. These \
             admissions do not count against `max_active` or `admit_per_minute`.",
        )
        .request_body::<AdmissionForm>()
        .json_response::<AccessJson<'_>>(200, "The buyers are admitted.")
        .errors(&[Code::Conflict, Code::QueueFull])
        .serve(table, RouteGroup::Operator, admit);
    delete("/v1/groups/{group}/queue/buyers/{buyer_id}", "remove_from_queue", "Remove a buyer from a queue")
        .access(Access::Role(Role::Admin))
        .description("Ends the buyer's place or admission. The buyer can join again, at the back.")
        .response(204, OpenApiResponse::new("The buyer is removed."))
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Operator, remove_buyer);
}

/// Returns a group's mode, read linearizably.
async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    call: Call,
) -> Result<Response, Problem> {
    context.authenticator.authorize_operator(&call.headers, Role::Viewer)?;
    let shard = context.shard_of(&ProductId::from(&group));
    respond(context.query(shard, Query::Access(group), call.deadline).await)
}

async fn replace<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let (mode, force) = call.parse_body::<AccessForm>().await?.validate(context.ports.access())?;
    submit(&context, &group, call, AccessCommand::SetMode { group: group.clone(), mode, force }).await
}

async fn update<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let patch = call.parse_body::<QueuePatchForm>().await?.validate()?;
    submit(&context, &group, call, AccessCommand::ChangeQueue(group.clone(), patch)).await
}

async fn admit<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    mut call: Call,
) -> Result<Response, Problem> {
    if context.authenticator.authorize_operator(&call.headers, Role::Admin).is_ok() {
        call.raise_body_limit(ADMISSIONS_BODY_BYTES_MAX);
    }
    let (buyers, expires_at) = call.parse_body::<AdmissionForm>().await?.validate()?;
    submit(&context, &group, call, AccessCommand::Admit { group: group.clone(), buyers, expires_at }).await
}

async fn remove_buyer<P: Ports>(
    State(context): State<Context<P>>,
    PathIds(group, buyer): PathIds<GroupId, BuyerId>,
    call: Call,
) -> Result<Response, Problem> {
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    entries::remove(&context, ListName::Queue(group), buyer, call.deadline).await
}

async fn submit<P: Ports>(
    context: &Context<P>,
    group: &GroupId,
    call: Call,
    command: AccessCommand,
) -> Result<Response, Problem> {
    reject_preconditions(&call.headers)?;
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let shard = context.shard_of(&ProductId::from(group));
    let result = context.submit(shard, Command::Access(Box::new(command)), None, call.deadline).await;
    respond(result.map(|output| output.response))
}

fn respond(result: Result<ShardResponse, Problem>) -> Result<Response, Problem> {
    let access = responses::expect_access(result.map_err(group_not_found)?)?;
    Ok(json(StatusCode::OK, &AccessJson::from(&*access)))
}
