//! The routes that compare log time with the nodes' clocks, and move it forward.

use api_model::LogTime;
use axum::http::StatusCode;
use axum::response::Response;

use super::activity_details;
use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, post};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::problem::Problem;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/cluster/log-time", "get_log_time", "Compare log time with the clocks")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Shows how far each shard's log time is from the nodes' clocks, and what advancing it would do.",
        )
        .json_response::<LogTime>(200, "Returns the comparison for each shard.")
        .register(table, RouteCategory::Operator, compare);

    post("/v1/cluster/advance-time", "advance_log_time", "Move log time forward to the clocks")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Moves the log time of each shard that is at least a second behind to the time of most nodes' clocks. \
             Everything that falls due on the way happens at once, and cannot be undone. It is safe to repeat.",
        )
        .requires_empty_body()
        .json_response::<LogTime>(200, "Returns each shard's offset before the step, and what the step did.")
        .register(table, RouteCategory::Operator, advance);
}

impl ResponseObject for LogTime {}

async fn compare(request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;

    let result = context.backend.cluster_admin.compare_log_time().await;
    Ok(json_response(StatusCode::OK, &result))
}

async fn advance(mut request: ApiRequest) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let context = request.authorize()?;

    let result = context.backend.cluster_admin.advance_log_time().await;
    activity_details::describe_time_step(&result);
    Ok(json_response(StatusCode::OK, &result))
}
