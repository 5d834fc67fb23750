//! The route that compacts every node's write-ahead log.

use std::time::{Duration, Instant};

use api_model::{Compaction, NodeCompaction};
use axum::http::StatusCode;
use axum::response::Response;

use super::activity_details;
use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, ResponseObject, post};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::problem::Problem;

/// Long enough for a node to write a snapshot of each of its shards.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) fn declare_routes(table: &mut RouteTable) {
    post("/v1/cluster/compactions", "compact_logs", "Compact the logs")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Makes every node replace its snapshots and the files of its write-ahead log, so that they no \
             longer contain buyers who were erased before the request. This can take up to five minutes.",
        )
        .requires_empty_body()
        .json_response::<Compaction>(200, "Returns the result of each node.")
        .register(table, RouteCategory::Operator, compact_logs);
}

impl ResponseObject for Compaction {}

async fn compact_logs(mut request: ApiRequest) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let context = request.authorize()?;
    let results = context.backend.cluster_admin.compact_logs(Instant::now() + COMPACTION_TIMEOUT).await;
    let done = results.iter().all(|(_, result)| result.is_ok());
    let nodes = results.into_iter().map(|(id, result)| NodeCompaction { id, error: result.err() }).collect();

    let compaction = Compaction { done, nodes };
    activity_details::describe_compaction(&compaction);
    Ok(json_response(StatusCode::OK, &compaction))
}
