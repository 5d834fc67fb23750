//! The delivery status of webhooks and sinks (PostgreSQL databases and Kafka clusters that receive events),
//! and replays of their events.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use engine::ConsumerName;
use serde::Serialize;
use utoipa::ToSchema;

use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::body::ReplayForm;
use crate::call::Call;
use crate::context::{Context, with_deadline};
use crate::identity::Role;
use crate::openapi::{Access, ResponseObject, get, post};
use crate::path_id::PathId;
use crate::port::{ReplayError, SinkStatus, SubmitError};
use crate::problem::Problem;
use crate::responses::json;
use crate::time;

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    get("/v1/sinks", "list_sinks", "Retrieve the status of webhooks and sinks")
        .access(Access::Role(Role::Viewer))
        .json_response::<SinkList>(200, "Returns the lag and errors of every webhook and sink.")
        .serve(table, RouteGroup::Operator, list);
    post("/v1/sinks/{name}/replay", "replay_sink", "Replay events to a webhook or sink")
        .access(Access::Role(Role::Admin))
        .description(
            "Moves the delivery position on every shard. Only `now` skips undelivered events. After a 503 or \
             504, some shards may have moved, so repeat the request.",
        )
        .request_body::<ReplayForm>()
        .json_response::<Replay>(202, "Returns the number of events that will be delivered.")
        .serve(table, RouteGroup::Operator, replay);
}

/// The configured webhooks and sinks.
#[derive(Serialize, ToSchema)]
struct SinkList {
    /// The status of each webhook and sink.
    sinks: Vec<SinkStatus>,
}

/// A replay that has started.
#[derive(Serialize, ToSchema)]
struct Replay<'a> {
    /// The name of the webhook or sink.
    name: &'a str,
    /// The number of events after the new position, including those of types that are not delivered.
    events: u64,
}

impl ResponseObject for SinkList {}
impl ResponseObject for Replay<'_> {}

async fn list<P: Ports>(State(context): State<Context<P>>, call: Call) -> Result<Response, Problem> {
    context.authenticator.authorize_operator(&call.headers, Role::Viewer)?;
    let sinks = with_deadline(call.deadline, context.ports.sinks().status()).await;
    Ok(json(StatusCode::OK, &SinkList { sinks: sinks.ok_or(SubmitError::Unavailable)? }))
}

async fn replay<P: Ports>(
    State(context): State<Context<P>>,
    PathId(name): PathId<ConsumerName>,
    mut call: Call,
) -> Result<Response, Problem> {
    let from = call.parse_body::<ReplayForm>().await?.validate(time::now())?;
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let result = with_deadline(call.deadline, context.ports.sinks().replay(&name, from, call.deadline)).await;
    match result.unwrap_or(Err(ReplayError::Submit(SubmitError::OutcomeUnknown))) {
        Ok(events) => Ok(json(StatusCode::ACCEPTED, &Replay { name: &name, events })),
        Err(ReplayError::NotFound) => {
            Err(Problem::not_found().detail("no webhook or sink has this name in the node's configuration"))
        }
        Err(ReplayError::Refused(refusal)) => Err(refusal.into()),
        Err(ReplayError::Submit(error)) => {
            Err(Problem::from(error).detail("the replay has not started on every shard; repeat the request"))
        }
    }
}
