//! The route that returns live statistics: each node's request counters and the sales figures.

use api_model::schemas;
use axum::http::StatusCode;
use axum::response::Response;

use super::stats_json::StatsJson;
use crate::backend_api::SubmitError;
use crate::groups::changes::explain_group_not_found;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::with_deadline;
use crate::handler::openapi::{AuthRequirement, get, parameters};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/stats", "get_stats", "Retrieve live statistics")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .description("Works without a quorum, and is cheap enough to poll every second.")
        .parameters([parameters::optional_query_parameter(
            "group",
            schemas::product_group_id(),
            "Limit `sale` to this group's products.",
        )])
        .json_response::<StatsJson<'_>>(
            200,
            "Returns the counters of every reachable node and the sale figures.",
        )
        .error_codes(&[ErrorCode::NotFound])
        .register(table, RouteCategory::Operator, get_stats);
}

async fn get_stats(request: ApiRequest) -> Result<Response, Problem> {
    let product_group = request.parse_query(&["group"])?.group()?;
    let context = request.authorize()?;
    let stats =
        with_deadline(request.deadline, context.backend.stats_source.read(product_group.as_ref())).await;
    let stats = stats
        .ok_or(SubmitError::Unavailable)?
        .ok_or_else(|| explain_group_not_found(Problem::not_found()))?;
    Ok(json_response(StatusCode::OK, &StatsJson::from(&stats)))
}
