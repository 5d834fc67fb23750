//! A queue's public status, which is the same for every client.

use axum::extract::State;
use axum::response::Response;
use engine::GroupId;

use super::groups::group_not_found;
use super::streams::acquire_slot;
use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::call::Call;
use crate::context::Context;
use crate::openapi::{EVENT_STREAM, ResponseObject, get};
use crate::path_id::PathId;
use crate::problem::{Code, Problem};
use crate::responses::{CACHE_FOR_A_SECOND, public_json};
use crate::streams::{QueueSource, StreamKind, Subscriber};
use crate::view::QueueStatusJson;

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    get("/v1/groups/{group}/queue/status", "get_queue_status", "Retrieve a queue's status")
        .description("The response is the same for every client, and a CDN can cache it for a second.")
        .json_response::<QueueStatusJson<'_>>(
            200,
            "Returns the status, which can be about a second out of date.",
        )
        .errors(&[Code::Unavailable])
        .serve(table, RouteGroup::Read, show);
    get("/v1/groups/{group}/queue/status/stream", "watch_queue_status", "Stream a queue's status")
        .description(
            "Streams server-sent events named `queue`, each containing the status object. The first event \
             is sent immediately. After that, at most two are sent per second, always with the latest values.",
        )
        .raw_response(EVENT_STREAM, "Returns an event stream.")
        .errors(&[Code::Unavailable])
        .serve(table, RouteGroup::Read, watch);
}

impl ResponseObject for QueueStatusJson<'_> {}

async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    call: Call,
) -> Result<Response, Problem> {
    let access = context.public_access(&group, call.deadline).await.map_err(group_not_found)?;
    Ok(public_json(access.queue_status.clone(), CACHE_FOR_A_SECOND))
}

async fn watch<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    call: Call,
) -> Result<Response, Problem> {
    let slot = acquire_slot(&context, &call, StreamKind::Queue)?;
    let mut source = QueueSource::open(&context, group, call.deadline).await.map_err(group_not_found)?;
    let first_event = source.latest();
    Ok(Subscriber::new(slot, source, &first_event, None).into_response())
}
