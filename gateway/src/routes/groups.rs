//! `POST /v1/groups/{group}/pause`, `/resume` and `/schedule`.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{ChangeGroup, GroupChange};
use engine::view::GroupSummary;
use engine::{Command, GroupId, ProductId, ShardResponse};

use crate::backend::Ports;
use crate::body::ScheduleForm;
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::IdempotencyKey;
use crate::identity::Role;
use crate::path_id::PathId;
use crate::precondition::Precondition;
use crate::problem::{Code, Problem};
use crate::responses;
use crate::view::{GroupJson, json};

/// Pauses every product of a group.
pub(crate) async fn pause<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    call.expect_empty_body().await?;
    let change = GroupChange { paused: Some(true), ..GroupChange::default() };
    submit(&context, group, call, "pause", change).await
}

/// Resumes every product of a group.
pub(crate) async fn resume<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    call.expect_empty_body().await?;
    let change = GroupChange { paused: Some(false), ..GroupChange::default() };
    submit(&context, group, call, "resume", change).await
}

/// Sets the sale window of every product of a group.
pub(crate) async fn schedule<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    let change = call.parse_body::<ScheduleForm>().await?.validate()?;
    submit(&context, group, call, "schedule", change).await
}

async fn submit<P: Ports>(
    context: &Context<P>,
    group: GroupId,
    call: Call,
    verb: &str,
    change: GroupChange,
) -> Result<Response, Problem> {
    let key = IdempotencyKey::required(&call.headers)?;
    if Precondition::from_headers(&call.headers)? != Precondition::None {
        return Err(Problem::invalid(
            "a group has no revision; remove If-Match and If-None-Match, or change each product separately",
        ));
    }
    let operator = context.identity.authorize_operator(&call.headers, Role::Admin)?;
    let scope = key.scope(operator.role.principal(), format!("POST /v1/groups/{group}/{verb}"));
    let shard = context.shard_of(&ProductId::from(&group));
    let command = Command::ChangeGroup(ChangeGroup { group: group.clone(), change });
    let output =
        context.submit(shard, command, Some(scope), call.deadline).await.map_err(add_group_detail)?;
    let ShardResponse::Group(GroupSummary { products, changed, skipped }) = output.answer else {
        return Err(responses::unexpected(&output.answer));
    };
    let response = json(StatusCode::OK, &GroupJson { group: &group, products, changed, skipped });
    Ok(responses::replayed(response, output.replayed))
}

fn add_group_detail(problem: Problem) -> Problem {
    match problem.code() {
        Code::NotFound => problem.detail("this group has no products; a group is the part of a product ID before the first dot"),
        Code::InvalidRequest => problem.detail("a product of this group would close before it opens; send a `closes_at` after `opens_at`, or null"),
        _ => problem,
    }
}
