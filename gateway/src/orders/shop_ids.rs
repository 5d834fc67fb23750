//! The route that names the ids by which the shop's payments are recognized at the payment provider.

use api_model::ShopIdsJson;
use axum::http::StatusCode;
use axum::response::Response;
use engine::{Query, ShardId, ShardResponse};
use futures_util::future::try_join_all;

use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::problem::Problem;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/shop-ids", "list_shop_ids", "List the shop's ids at the payment provider")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .description(
            "A payment has one of them as `shop` in its metadata. They stay the same after a restore.",
        )
        .json_response::<ShopIdsJson>(200, "Returns the ids.")
        .register(table, RouteCategory::Operator, list_shop_ids);
}

impl ResponseObject for ShopIdsJson {}

async fn list_shop_ids(request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let deadline = request.deadline;
    let read = async |shard| match context.query(shard, Query::ShopId, deadline).await? {
        ShardResponse::ShopId(id) => Ok(id.to_string()),
        response => Err(Problem::unexpected_response(&response)),
    };

    let shards = (0..context.backend.shard_client.shard_count()).map(ShardId);
    let data = try_join_all(shards.map(&read)).await?;
    Ok(json_response(StatusCode::OK, &ShopIdsJson { data }))
}
