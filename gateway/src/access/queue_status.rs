//! Routes that return or stream the public status of a product group's queue. The status is the same for
//! every client.

use api_model::QueueStatusJson;
use axum::response::Response;
use engine::GroupId;

use crate::groups::changes::explain_group_not_found;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{EVENT_STREAM_MEDIA_TYPE, ResponseObject, get};
use crate::handler::responses::{CACHE_FOR_A_SECOND, cacheable_json_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::handler::streams::{QueueEventSource, SseSubscriber};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};
use crate::http::stream_metrics::StreamKind;
use crate::reservations::streams::acquire_stream_slot;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/groups/{group}/queue/status", "get_queue_status", "Retrieve a queue's status")
        .description("The response is the same for every client, and a CDN can cache it for a second.")
        .json_response::<QueueStatusJson>(200, "Returns the status, which can be about a second out of date.")
        .error_codes(&[ErrorCode::Unavailable])
        .register(table, RouteCategory::SharedRead, get_queue_status);
    get("/v1/groups/{group}/queue/status/stream", "watch_queue_status", "Stream a queue's status")
        .description(
            "Streams server-sent events named `queue`, each containing the status object. The first event \
             is sent immediately. After that, at most two are sent per second, always with the latest values.",
        )
        .raw_response(EVENT_STREAM_MEDIA_TYPE, "Returns an event stream.")
        .error_codes(&[ErrorCode::Unavailable])
        .register(table, RouteCategory::SharedRead, stream_queue_status);
}

impl ResponseObject for QueueStatusJson {}

async fn get_queue_status(
    context: HandlerContext,
    PathId(group): PathId<GroupId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let group_status =
        context.public_group_status(&group, request.deadline).await.map_err(explain_group_not_found)?;
    Ok(cacheable_json_response(group_status.queue_status_json.clone(), CACHE_FOR_A_SECOND))
}

async fn stream_queue_status(
    context: HandlerContext,
    PathId(group): PathId<GroupId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let stream_slot = acquire_stream_slot(&context, &request, StreamKind::Queue)?;
    let mut source =
        QueueEventSource::open(&context, group, request.deadline).await.map_err(explain_group_not_found)?;
    let first_event = source.latest_event();
    Ok(SseSubscriber::new(stream_slot, source, &first_event, None).into_response())
}
