//! Routes that show the delivery status of webhooks and sinks, and that replay events to them. A sink is a
//! PostgreSQL database or Kafka cluster that receives events.

use api_model::parse_rfc3339;
use api_model::request::{Body, EventReplayBody};
use api_model::{ReplayJson, SinkList};
use axum::http::StatusCode;
use axum::response::Response;
use engine::{ConsumerName, UnixMillis};

use crate::backend_api::{ReplayError, ReplayFrom, SubmitError};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::with_deadline;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, post};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::Problem;
use crate::http::time;

/// How far a client's clock may be ahead of the node's.
const CLOCK_SKEW_MS: u64 = 60_000;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/sinks", "list_sinks", "Retrieve the status of webhooks and sinks")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<SinkList>(200, "Returns the lag and errors of every webhook and sink.")
        .register(table, RouteCategory::Operator, list_sinks);
    post("/v1/sinks/{name}/replay", "replay_sink", "Replay events to a webhook or sink")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Moves the delivery position on every shard. Only `now` skips undelivered events. After a 503 or \
             504, some shards may have moved, so repeat the request.",
        )
        .request_body::<EventReplayBody>()
        .json_response::<ReplayJson>(202, "Returns the number of events that will be delivered.")
        .register(table, RouteCategory::Operator, replay_events);
}

impl ResponseObject for SinkList {}
impl ResponseObject for ReplayJson {}

async fn list_sinks(request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let sink_statuses = with_deadline(request.deadline, context.backend.sink_admin.status()).await;
    Ok(json_response(StatusCode::OK, &SinkList { sinks: sink_statuses.ok_or(SubmitError::Unavailable)? }))
}

async fn replay_events(
    PathId(sink_name): PathId<ConsumerName>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let body = request.parse_body::<EventReplayBody>().await?;
    let replay_start =
        parse_replay_start(&body.from).ok_or_else(|| EventReplayBody::invalid_field("from"))?;
    let context = request.authorize()?;
    let result = with_deadline(
        request.deadline,
        context.backend.sink_admin.replay(&sink_name, replay_start, request.deadline),
    )
    .await;
    match result.unwrap_or(Err(ReplayError::Submit(SubmitError::OutcomeUnknown))) {
        Ok(event_count) => Ok(json_response(
            StatusCode::ACCEPTED,
            &ReplayJson { name: sink_name.to_string(), events: event_count },
        )),
        Err(ReplayError::NotFound) => {
            Err(Problem::not_found()
                .with_detail("no webhook or sink has this name in the node's configuration"))
        }
        Err(ReplayError::Mail) => {
            Err(Problem::invalid_field("from", "`now`, which skips the backlog: mail is never sent again"))
        }
        Err(ReplayError::Refused(refusal)) => Err(refusal.into()),
        Err(ReplayError::Submit(error)) => {
            Err(Problem::from(error)
                .with_detail("the replay has not started on every shard; repeat the request"))
        }
    }
}

/// Rejects a future time, which most likely comes from a wrong time zone and would skip all undelivered events.
fn parse_replay_start(text: &str) -> Option<ReplayFrom> {
    match text {
        "oldest" => Some(ReplayFrom::Oldest),
        "now" => Some(ReplayFrom::Now),
        _ => {
            let latest = UnixMillis(time::now().0.saturating_add(CLOCK_SKEW_MS));
            parse_rfc3339(text).filter(|&time| time <= latest).map(ReplayFrom::Time)
        }
    }
}
