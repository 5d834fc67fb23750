//! Changes to all products of a group at once. A product's group is the part of its id before the first dot.

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use engine::command::{ChangeGroup, GroupChange};
use engine::view::GroupSummary;
use engine::{Command, GroupId, ProductId, ShardResponse};

use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::body::ScheduleForm;
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::IdempotencyKey;
use crate::identity::Role;
use crate::openapi::{Access, REPLAYED, post};
use crate::path_id::PathId;
use crate::precondition::Precondition;
use crate::problem::{Code, Problem};
use crate::responses::{self, json};
use crate::view::GroupChangeJson;

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    let group_change = |path, id, summary| {
        post(path, id, summary)
            .access(Access::Role(Role::Admin))
            .requires_idempotency_key()
            .json_response::<GroupChangeJson<'_>>(200, "The change was applied atomically.")
            .response_headers(&[REPLAYED])
    };
    group_change("/v1/groups/{group}/pause", "pause_group", "Pause a group").empty_body().serve(
        table,
        RouteGroup::Operator,
        |context, group, call| set_paused::<P>(context, group, call, true),
    );
    group_change("/v1/groups/{group}/resume", "resume_group", "Resume a group").empty_body().serve(
        table,
        RouteGroup::Operator,
        |context, group, call| set_paused::<P>(context, group, call, false),
    );
    group_change("/v1/groups/{group}/schedule", "schedule_group", "Schedule a group")
        .request_body::<ScheduleForm>()
        .serve(table, RouteGroup::Operator, schedule);
}

async fn set_paused<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    mut call: Call,
    paused: bool,
) -> Result<Response, Problem> {
    call.expect_empty_body().await?;
    let change = GroupChange { paused: Some(paused), ..GroupChange::default() };
    submit(&context, group, call, if paused { "pause" } else { "resume" }, change).await
}

/// Sets the sale window of every product of a group.
async fn schedule<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let change = call.parse_body::<ScheduleForm>().await?.validate()?;
    submit(&context, group, call, "schedule", change).await
}

async fn submit<P: Ports>(
    context: &Context<P>,
    group: GroupId,
    call: Call,
    action: &str,
    change: GroupChange,
) -> Result<Response, Problem> {
    let key = IdempotencyKey::required(&call.headers)?;
    reject_preconditions(&call.headers)?;
    let operator = context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let scope = key.scope(operator.role.principal(), format!("POST /v1/groups/{group}/{action}"));
    let shard = context.shard_of(&ProductId::from(&group));
    let command = Command::ChangeGroup(ChangeGroup { group: group.clone(), change });
    let output =
        context.submit(shard, command, Some(scope), call.deadline).await.map_err(add_group_detail)?;
    let ShardResponse::Group(GroupSummary { products, has_lanes, changed, skipped }) = output.response else {
        return Err(Problem::unexpected(&output.response));
    };
    // Some products have their stock split over several shards (lanes). Wait until every lane has the change.
    if *has_lanes {
        context.sync_group(&call.headers, &group, call.deadline).await?;
    }
    let response = json(StatusCode::OK, &GroupChangeJson { group: &group, products, changed, skipped });
    Ok(responses::replayed(response, output.replayed))
}

pub(super) fn reject_preconditions(headers: &HeaderMap) -> Result<(), Problem> {
    if Precondition::from_headers(headers)? == Precondition::None {
        return Ok(());
    }
    Err(Problem::invalid(
        "a group has no revision; remove If-Match and If-None-Match, or change each product separately",
    ))
}

/// Replaces the detail of a `not_found` error with a message about the missing group. Returns any other
/// problem unchanged.
pub(super) fn group_not_found(problem: Problem) -> Problem {
    match problem.code() {
        Code::NotFound => problem
            .detail("this group has no products; a group is the part of a product ID before the first dot"),
        _ => problem,
    }
}

fn add_group_detail(problem: Problem) -> Problem {
    match problem.code() {
        Code::InvalidRequest => problem.detail(
            "a product of this group would close before it opens; send a `closes_at` after `opens_at`, or \
             null",
        ),
        _ => group_not_found(problem),
    }
}
