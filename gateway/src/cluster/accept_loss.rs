//! The route that lets shards go on without voters that may have the only copy of a write.

use api_model::AcceptedLoss;
use axum::http::StatusCode;
use axum::response::Response;

use super::activity_details;
use crate::backend_api::OPERATOR_SHARD;
use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, ResponseObject, post};
use crate::handler::operator_change;
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::problem::Problem;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    post("/v1/cluster/accept-loss", "accept_loss", "Resume shards that wait for a voter")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Makes each shard with `awaited_voters` go on without them, if a quorum of its voters is reachable. \
             Acknowledged writes that only those voters have are lost, and their units can be sold again. If \
             no shard waits, nothing changes.",
        )
        .requires_empty_body()
        .json_response::<AcceptedLoss>(200, "Returns the result of each shard that was waiting.")
        .register(table, RouteCategory::Operator, accept_loss);
}

impl ResponseObject for AcceptedLoss {}

async fn accept_loss(mut request: ApiRequest) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let context = request.authorize()?;

    let result = context.backend.cluster_admin.accept_loss().await;
    activity_details::describe_accepted_loss(&result);
    if result.shards.iter().any(|shard| shard.id == OPERATOR_SHARD.0 && shard.accepted) {
        operator_change::wait_for_record_until(request.deadline);
    }

    Ok(json_response(StatusCode::OK, &result))
}
