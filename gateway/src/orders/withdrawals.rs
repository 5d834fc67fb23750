//! Routes with which a buyer asks to withdraw from an order, and the operator finds such requests.

use api_model::{ListPageJson, OrderJson, schemas};
use axum::http::StatusCode;
use axum::response::Response;
use engine::{Command, OrderId, Query, ShardId, ShardResponse};
use futures_util::future::try_join_all;

use super::changes::order_response;
use crate::handler::accounts::Owned;
use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, get, post};
use crate::handler::responses::{json_response, order_json};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::{ResponseAudience, Role};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};
use crate::reservations::requester::BuyerOrShop;
use crate::reservations::steps::AdmittedBuyerRequest;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    post("/v1/orders/{id}/withdrawal", "request_withdrawal", "Ask to withdraw from an order")
        .requires_auth(AuthRequirement::BuyerOrService)
        .description(
            "Records the time of the first request. It refunds nothing. A buyer gets 404 unless `shop.withdrawal_url` \
             is set.",
        )
        .requires_empty_body()
        .json_response::<OrderJson>(200, "Returns the order with `withdrawal_requested_at`.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Shop, request_withdrawal);
    get("/v1/withdrawals", "list_withdrawals", "List open withdrawals, oldest order first")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .description("Lists the orders with a request to withdraw, until they are refunded in full.")
        .list_response::<OrderJson>(schemas::uuid())
        .register(table, RouteCategory::Operator, list_withdrawals);
}

async fn request_withdrawal(
    PathId(id): PathId<OrderId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let (context, requester) = BuyerOrShop::authorize(&request, Owned::Order(id)).await?;
    let shard = context.check_shard_exists(id.shard())?;
    let is_offered = context.sale_page_config().is_ok_and(|config| config.profile.withdrawal_url.is_some());
    if requester.direct_buyer().is_some() && !is_offered {
        return Err(Problem::not_found()
            .with_detail("this shop takes no withdrawals here; it needs `shop.withdrawal_url`"));
    }
    let _admission = AdmittedBuyerRequest::admit_without_shedding(
        &context,
        shard,
        requester.direct_buyer(),
        request.client_ip,
    )?;
    let command = Command::RequestWithdrawal(id, requester.buyer.clone());
    let output = context.submit_for_order(shard, command, None, request.deadline).await?;
    order_response(&context, output, requester.response_audience())
}

async fn list_withdrawals(request: ApiRequest) -> Result<Response, Problem> {
    let query = request.parse_query(&["limit", "after"])?;
    let limit = query.limit()?;
    let after = query.after_cursor()?;
    let context = request.authorize()?;
    // One more than the limit shows whether there is another page.
    let query = Query::Withdrawals { after, limit: u8::try_from(limit + 1).unwrap_or(u8::MAX) };
    let context = &context;
    let query = &query;
    let deadline = request.deadline;
    let reads = (0..context.backend.shard_client.shard_count()).map(|shard| async move {
        match context.query(ShardId(shard), query.clone(), deadline).await? {
            ShardResponse::Orders(orders) => Ok(orders),
            other => Err(Problem::unexpected_response(&other)),
        }
    });
    let mut orders = try_join_all(reads).await?.concat();
    orders.sort_by_key(|order| order.id);
    let has_more = orders.len() > limit;
    orders.truncate(limit);
    Ok(json_response(
        StatusCode::OK,
        &ListPageJson::new(
            &orders,
            has_more,
            |last| last.id.to_string(),
            |order| order_json(context, order, ResponseAudience::Observer),
        ),
    ))
}
