//! `POST /v1/groups/{group}/pause`, `/resume` and `/schedule`.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{ChangeGroup, GroupChange};
use engine::view::GroupSummary;
use engine::{Answer, Command, GroupId, ProductId};

use crate::answer;
use crate::body::ScheduleForm;
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::Key;
use crate::identity::Role;
use crate::ports::Ports;
use crate::precondition::Precondition;
use crate::problem::{Code, Problem};
use crate::segment::Segment;
use crate::view::{GroupJson, json};

/// Pauses every product of a group.
pub(crate) async fn pause<P: Ports>(
    State(context): State<Context<P>>,
    Segment(group): Segment<GroupId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    call.nothing().await?;
    let change = GroupChange { paused: Some(true), ..GroupChange::default() };
    submit(&context, group, call, "pause", change).await
}

/// Resumes every product of a group.
pub(crate) async fn resume<P: Ports>(
    State(context): State<Context<P>>,
    Segment(group): Segment<GroupId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    call.nothing().await?;
    let change = GroupChange { paused: Some(false), ..GroupChange::default() };
    submit(&context, group, call, "resume", change).await
}

/// Sets the sale window of every product of a group.
pub(crate) async fn schedule<P: Ports>(
    State(context): State<Context<P>>,
    Segment(group): Segment<GroupId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    let change = call.form::<ScheduleForm>().await?.read()?;
    submit(&context, group, call, "schedule", change).await
}

async fn submit<P: Ports>(
    context: &Context<P>,
    group: GroupId,
    call: Call,
    verb: &str,
    change: GroupChange,
) -> Result<Response, Problem> {
    let key = Key::required(&call.headers)?;
    if Precondition::read(&call.headers)? != Precondition::None {
        return Err(Problem::invalid(
            "a group has no revision; remove If-Match and If-None-Match, or change each product separately",
        ));
    }
    let operator = context.identity.operator(&call.headers, Role::Admin)?;
    let scope = key.scope(operator.role.principal(), format!("POST /v1/groups/{group}/{verb}"));
    let shard = context.shard_of(&ProductId::from(&group));
    let command = Command::ChangeGroup(ChangeGroup { group: group.clone(), change });
    let done = context.submit(shard, command, Some(scope), call.deadline).await.map_err(explain)?;
    let Answer::Group(GroupSummary { products, changed, skipped }) = done.answer else {
        return Err(answer::unexpected(&done.answer));
    };
    let response = json(StatusCode::OK, &GroupJson { group: &group, products, changed, skipped });
    Ok(answer::replayed(response, done.replayed))
}

fn explain(problem: Problem) -> Problem {
    match problem.code() {
        Code::NotFound => problem.detail("this group has no products; a group is the part of a product ID before the first dot"),
        Code::InvalidRequest => problem.detail("a product of this group would close before it opens; send a `closes_at` after `opens_at`, or null"),
        _ => problem,
    }
}
