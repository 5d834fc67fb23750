//! Routes that cancel a group's sale and show the progress.

use std::time::Instant;

use api_model::{AttentionJson, CancellationJson, ListPageJson, schemas};
use axum::http::StatusCode;
use axum::response::Response;
use engine::cancellation::{AttentionReason, CancellationView};
use engine::view::OrderView;
use engine::{Command, GroupId, Query, ShardResponse};
use utoipa::openapi::{Object, Type};

use super::changes::{explain_group_not_found, submit_group_command};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, parameters, post};
use crate::handler::operator_change;
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

const PATH: &str = "/v1/groups/{group}/cancellation";
const RETRY: &str = "retry_failed";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get(PATH, "get_cancellation", "Retrieve a sale's cancellation")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<CancellationJson>(200, "Returns the progress, or what a cancellation would cover.")
        .register(table, RouteCategory::Operator, get_cancellation);

    post(PATH, "cancel_sale", "Cancel a sale")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Archives the group's products, ends its holds and lists, and refunds its orders. This cannot be undone. \
             Repeating the request changes nothing.",
        )
        .parameters([parameters::optional_query_parameter(
            RETRY,
            Object::with_type(Type::Boolean),
            "Try each failed refund once more.",
        )])
        .accepts_idempotency_key()
        .requires_empty_body()
        .json_response::<CancellationJson>(202, "Returns the progress.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, cancel_sale);

    get(
        "/v1/groups/{group}/cancellation/orders",
        "list_cancellation_orders",
        "List orders that need attention",
    )
    .requires_auth(AuthRequirement::Role(Role::Viewer))
    .description("Lists the orders of a cancelled sale that the cluster cannot refund, oldest first.")
    .list_response::<AttentionJson>(schemas::uuid())
    .register(table, RouteCategory::Operator, list_orders);
}

impl ResponseObject for CancellationJson {}
impl ResponseObject for AttentionJson {}

async fn read_lanes(
    context: &HandlerContext,
    group: &GroupId,
    deadline: Instant,
) -> Result<Vec<CancellationView>, Problem> {
    let responses = context.query_group_lanes(group, Query::Cancellation(group.clone()), deadline).await?;
    let view = |response| match response {
        ShardResponse::Cancellation(view) => Ok(*view),
        other => Err(Problem::unexpected_response(&other)),
    };
    responses.into_iter().map(view).collect()
}

async fn get_cancellation(PathId(group): PathId<GroupId>, request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let lanes = read_lanes(&context, &group, request.deadline).await.map_err(explain_group_not_found)?;
    Ok(json_response(StatusCode::OK, &CancellationJson::new(&group, &lanes)))
}

async fn cancel_sale(PathId(group): PathId<GroupId>, mut request: ApiRequest) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let headers = request.headers.clone();
    let deadline = request.deadline;
    let retries = request.parse_query(&[RETRY])?.parse_param(RETRY, "true or false")?.unwrap_or(false);
    let context = request.authorize()?;
    // Each command tries the failed refunds again, whose buyers the operator may have paid another way.
    let lanes = read_lanes(&context, &group, deadline).await.map_err(explain_group_not_found)?;
    let is_cancelled = lanes[0].cancelled_at.is_some();
    if retries && !is_cancelled {
        return Err(Problem::new(ErrorCode::Conflict, "the sale is not cancelled, so no refund has failed"));
    }
    if retries {
        operator_change::describe("retry of failed refunds");
    }
    if retries || !is_cancelled {
        let command = Command::CancelSale(group.clone());
        submit_group_command(&group, request, "cancel", command).await.map_err(explain_group_not_found)?;
    } else {
        operator_change::skip_record();
    }
    context.sync_group_lanes(&headers, &group, deadline).await?;
    // The sale is cancelled by now, so an error must not say that the request had no effect.
    let lanes = read_lanes(&context, &group, deadline).await.or(Err(engine::SubmitError::OutcomeUnknown))?;
    Ok(json_response(StatusCode::ACCEPTED, &CancellationJson::new(&group, &lanes)))
}

async fn list_orders(PathId(group): PathId<GroupId>, request: ApiRequest) -> Result<Response, Problem> {
    let params = request.parse_query(&["limit", "after"])?;
    let limit = params.limit()?;
    let after = params.after_cursor()?;
    let context = request.authorize()?;

    // One more than the limit shows whether there is another page.
    let query = Query::OrdersNeedingAttention {
        group: group.clone(),
        after,
        limit: u8::try_from(limit + 1).unwrap_or(u8::MAX),
    };
    let mut orders: Vec<(AttentionReason, OrderView)> = Vec::new();
    for response in
        context.query_group_lanes(&group, query, request.deadline).await.map_err(explain_group_not_found)?
    {
        let ShardResponse::OrdersNeedingAttention(page) = response else {
            return Err(Problem::unexpected_response(&response));
        };
        orders.extend(page);
    }

    orders.sort_by_key(|(_, order)| order.id);
    let has_more = orders.len() > limit;
    orders.truncate(limit);
    let page = ListPageJson::new(
        &orders,
        has_more,
        |(_, last)| last.id.to_string(),
        |(reason, order)| AttentionJson { reason: (*reason).into(), order: order.into() },
    );
    Ok(json_response(StatusCode::OK, &page))
}
