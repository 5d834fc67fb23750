//! Routes that read the activity log.

use std::cmp::Reverse;

use api_model::{ActivityJson, ListPageJson, OrderActivityJson, schemas};
use axum::http::StatusCode;
use axum::response::Response;
use engine::operator::{Activity, ActivityQuery};
use engine::{ActivityText, OrderId, Query, Refusal, ShardId, ShardResponse};
use futures_util::future::try_join_all;

use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, parameters};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::Problem;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    let filter =
        |name, description| parameters::optional_query_parameter(name, schemas::activity_text(), description);
    get("/v1/activity", "list_activity", "List operators' changes, newest first")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .parameters([
            filter("operator", "Only changes made with the token of this name."),
            filter("object", "Only changes to this order, product, group, sink, node or token."),
        ])
        .list_response::<ActivityJson>(schemas::uuid())
        .register(table, RouteCategory::Operator, list_activity);
    get("/v1/orders/{id}/activity", "list_order_activity", "List operators' changes to an order")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<OrderActivityJson>(200, "Returns the latest 50 changes, newest first.")
        .register(table, RouteCategory::Operator, list_order_activity);
}

impl ResponseObject for ActivityJson {}
impl ResponseObject for OrderActivityJson {}

fn expect_activity(response: ShardResponse) -> Result<Vec<Activity>, Problem> {
    match response {
        ShardResponse::Activity(activity) => Ok(activity),
        other => Err(Problem::unexpected_response(&other)),
    }
}

async fn list_activity(request: ApiRequest) -> Result<Response, Problem> {
    let params = request.parse_query(&["operator", "object", "limit", "after"])?;
    let limit = params.limit()?;
    let query = Query::Activity(Box::new(ActivityQuery {
        operator: params.parse_param("operator", ActivityText::EXPECTED)?,
        object: params.parse_param("object", ActivityText::EXPECTED)?,
        after: params.after_cursor()?,
        // One more than the limit shows whether there is another page.
        limit: u8::try_from(limit + 1).unwrap_or(u8::MAX),
    }));
    let context = request.authorize()?;
    let context = &context;
    let query = &query;
    let deadline = request.deadline;
    let reads = (0..context.backend.shard_client.shard_count()).map(|shard| async move {
        expect_activity(context.query(ShardId(shard), query.clone(), deadline).await?)
    });
    let mut entries = try_join_all(reads).await?.concat();
    entries.sort_by_key(|activity| Reverse(activity.id));
    entries.dedup_by_key(|activity| activity.id);
    let has_more = entries.len() > limit;
    entries.truncate(limit);
    let page = ListPageJson::new(&entries, has_more, |last| last.id.to_string(), ActivityJson::from);
    Ok(json_response(StatusCode::OK, &page))
}

async fn list_order_activity(PathId(id): PathId<OrderId>, request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let shard = context.check_shard_exists(id.shard())?;
    let entries = match context.query_or_refusal(shard, Query::OrderActivity(id), request.deadline).await? {
        // Nothing is recorded until every node is upgraded.
        Err(Refusal::NotReady) => Vec::new(),
        result => expect_activity(result?)?,
    };
    Ok(json_response(StatusCode::OK, &OrderActivityJson { data: entries.iter().map(Into::into).collect() }))
}
