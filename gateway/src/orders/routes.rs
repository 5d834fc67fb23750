//! HTTP routes for orders, their refunds, and returns of units to stock.

use std::time::Instant;

use api_model::request::{RefundBody, ReturnBody, Valid};
use api_model::{ListPageJson, OrderJson, RefundJson, ReturnJson, schemas};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{Refund, ReturnOptions, ReturnUnits};
use engine::view::{CaptureStatus, OrderStatus, OrderView};
use engine::{Command, Feature, OmittedIfDefault, OrderId, Query, RefundId, ShardResponse};

use super::refund_body::to_refund;
use crate::backend_api::ids;
use crate::handler::accounts::Owned;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, REPLAYED_HEADER_DOC, get, parameters, post};
use crate::handler::responses::{self, json_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::{ApiTokenCaller, ReadPermission, ResponseAudience, Role};
use crate::http::path_id::{PathId, PathIds};
use crate::http::problem::{ErrorCode, Problem};
use crate::reservations::lists::{list_for_buyer, skip_shards_parameter};

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/orders", "list_orders", "List orders, newest first")
        .requires_auth(AuthRequirement::BuyerOrApiToken)
        .parameters([
            crate::handler::search::orders_parameter(),
            parameters::status_filter::<OrderStatus>("orders"),
            parameters::external_reference_filter(),
            parameters::product_group_filter(),
            parameters::consistent_read_flag(),
            skip_shards_parameter(),
        ])
        .list_response::<OrderJson>(schemas::uuid())
        .register(table, RouteCategory::SharedRead, list_for_buyer::<OrderView>);

    get("/v1/orders/{id}", "get_order", "Retrieve an order")
        .requires_auth(AuthRequirement::BuyerOrApiToken)
        .json_response::<OrderJson>(200, "Returns the order.")
        .register(table, RouteCategory::SharedRead, get_order);

    get("/v1/orders/{id}/refunds", "list_refunds", "List an order's refunds, newest first")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .list_response::<RefundJson>(schemas::uuid())
        .register(table, RouteCategory::Operator, list_refunds);

    post("/v1/orders/{id}/refunds", "refund_order", "Create a refund")
        .requires_auth(AuthRequirement::SupportOrService)
        .description(
            "Refunds an amount, or units of the order's lines. If the order's `capture` is `external`, it \
             only records the refund.",
        )
        .requires_idempotency_key()
        .request_body::<RefundBody>()
        .json_response::<RefundJson>(202, "Returns the refund, which may still be pending.")
        .response_headers(&[("Location", "The path of the refund."), REPLAYED_HEADER_DOC])
        .error_codes(&[ErrorCode::Conflict, ErrorCode::PreconditionFailed])
        .register(table, RouteCategory::SharedChange, create_refund);

    get("/v1/refunds/{id}", "get_refund", "Retrieve a refund")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<RefundJson>(200, "Returns the refund.")
        .register(table, RouteCategory::Operator, get_refund);

    post("/v1/orders/{id}/refunds/{refund_id}/abandon", "abandon_refund", "Abandon a refund")
        .requires_auth(AuthRequirement::Role(Role::Support))
        .description(
            "Marks a refund with `outcome_unknown` as `failed`, so that its amount can be refunded again. It \
             cancels nothing at the payment provider, so first ask the provider whether it will make the refund.",
        )
        .requires_empty_body()
        .json_response::<RefundJson>(200, "Returns the refund.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, abandon_refund);

    post("/v1/orders/{id}/returns", "return_units", "Return units of an order")
        .requires_auth(AuthRequirement::SupportOrService)
        .requires_idempotency_key()
        .description("Puts units back on sale and frees the buyer's limit. It does not refund any money.")
        .request_body::<ReturnBody>()
        .json_response::<ReturnJson>(201, "Returns the record of the returned units.")
        .response_headers(&[REPLAYED_HEADER_DOC])
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::SharedChange, create_return);

    post("/v1/orders/{id}/sync", "sync_order", "Sync an order with the payment provider")
        .requires_auth(AuthRequirement::Role(Role::Support))
        .description(
            "Reads the order's captured amount, refunds and disputes from the payment provider. The \
             provider's events normally trigger this. The provider keeps events for 30 days, so use \
             this operation for older changes.",
        )
        .requires_empty_body()
        .json_response::<OrderJson>(202, "Returns the order as it is before the read.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, sync_order);
}

/// Returns an order, read linearizably.
async fn get_order(PathId(id): PathId<OrderId>, request: ApiRequest) -> Result<Response, Problem> {
    let (context, ReadPermission { buyer, audience }) = request.authorize_read()?;
    let shard = context.check_shard_exists(id.shard())?;
    let buyer =
        context.as_optional_owner((&request.headers, request.deadline), Owned::Order(id), buyer).await?;
    let response = context.query(shard, Query::Order(id, buyer), request.deadline).await?;
    let ShardResponse::Order(order) = response else { return Err(Problem::unexpected_response(&response)) };
    Ok(json_response(StatusCode::OK, &responses::order_json(&context, &order, audience)))
}

async fn create_refund(PathId(order): PathId<OrderId>, mut request: ApiRequest) -> Result<Response, Problem> {
    let mut refund = to_refund(request.parse_body::<RefundBody>().await?, order)?;
    let key = IdempotencyKey::from_required_header(&request.headers)?;
    let (context, operator) = request.authorize_operator()?;
    let shard = context.check_shard_exists(order.shard())?;
    let scoped_key =
        key.into_scoped(operator.role.idempotency_namespace(), format!("POST /v1/orders/{order}/refunds"));

    if operator.role == Role::Service || refund.lines.is_some() {
        let order = read_changeable_order(&context, &operator, order, request.deadline).await?;
        set_amount_step(&context, &order, &mut refund);
    }
    // Older rules cannot check the amount, but they pay no other.
    refund.extension.is_amount_expected &= context.has(Feature::ExpectedRefunds, shard);

    let command = Command::Refund(refund);
    let output = context.submit_for_order(shard, command, Some(scoped_key), request.deadline).await?;
    let ShardResponse::Refund(refund) = output.response else {
        return Err(Problem::unexpected_response(&output.response));
    };
    let response = json_response(StatusCode::ACCEPTED, &RefundJson::from(&*refund));
    let response = responses::with_location(response, &format!("/v1/refunds/{}", refund.id));
    Ok(responses::with_replayed_header(response, output.replayed))
}

/// The provider refunds some currencies only in steps.
pub(super) fn set_amount_step(context: &HandlerContext, order: &OrderView, refund: &mut Refund) {
    let limits = context.backend.payment_provider.amount_limits(order.price.currency);
    if let Some((lines, limits)) = refund.lines.0.as_mut().zip(limits)
        && order.capture != CaptureStatus::External
    {
        lines.amount_step = limits.step;
    }
}

/// Reads an order, and refuses a `service` token if the provider took its payment. That never changes, so it can be
/// checked before the command.
pub(super) async fn read_changeable_order(
    context: &HandlerContext,
    operator: &ApiTokenCaller,
    id: OrderId,
    deadline: Instant,
) -> Result<Box<OrderView>, Problem> {
    let response = context.query(id.shard(), Query::Order(id, operator.buyer.clone()), deadline).await?;
    let ShardResponse::Order(order) = response else { return Err(Problem::unexpected_response(&response)) };
    if operator.role == Role::Service && order.capture != CaptureStatus::External {
        let detail = "this order was paid through the provider, so a token with the support role is required";
        return Err(Problem::new(ErrorCode::Forbidden, detail));
    }
    Ok(order)
}

async fn list_refunds(PathId(order): PathId<OrderId>, request: ApiRequest) -> Result<Response, Problem> {
    let query = request.parse_query(&["limit", "after"])?;
    let limit = query.limit()?;
    let after = query.after_cursor()?;
    let context = request.authorize()?;
    // Request one extra refund to find out whether there is another page.
    let query = Query::Refunds { order, after, limit: u8::try_from(limit + 1).unwrap_or(u8::MAX) };
    let response = context.query(context.check_shard_exists(order.shard())?, query, request.deadline).await?;
    let ShardResponse::Refunds(mut refunds) = response else {
        return Err(Problem::unexpected_response(&response));
    };
    let has_more = refunds.len() > limit;
    refunds.truncate(limit);
    Ok(json_response(
        StatusCode::OK,
        &ListPageJson::new(&refunds, has_more, |last| last.id.to_string(), RefundJson::from),
    ))
}

/// Returns a refund, read linearizably.
async fn get_refund(PathId(id): PathId<RefundId>, request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    read_refund(&context, id, request.deadline).await
}

/// Repeating it has no effect, so it needs no idempotency key.
async fn abandon_refund(
    PathIds(order, id): PathIds<OrderId, RefundId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let context = request.authorize()?;
    let shard = context.check_shard_exists(order.shard())?;

    context.submit_for_order(shard, Command::AbandonRefund(order, id), None, request.deadline).await?;
    read_refund(&context, id, request.deadline).await
}

async fn read_refund(context: &HandlerContext, id: RefundId, deadline: Instant) -> Result<Response, Problem> {
    let shard = context.check_shard_exists(id.shard())?;
    let response = context.query(shard, Query::Refund(id), deadline).await?;
    let ShardResponse::Refund(refund) = response else { return Err(Problem::unexpected_response(&response)) };
    Ok(json_response(StatusCode::OK, &RefundJson::from(&*refund)))
}

async fn create_return(PathId(order): PathId<OrderId>, mut request: ApiRequest) -> Result<Response, Problem> {
    let Valid::<ReturnBody> { quantity, product_id: product, restock_all } =
        request.parse_body::<ReturnBody>().await?;
    let key = IdempotencyKey::from_required_header(&request.headers)?;
    let (context, operator) = request.authorize_operator()?;
    let shard = context.check_shard_exists(order.shard())?;
    if operator.role == Role::Service {
        read_changeable_order(&context, &operator, order, request.deadline).await?;
    }
    let scoped_key =
        key.into_scoped(operator.role.idempotency_namespace(), format!("POST /v1/orders/{order}/returns"));
    let command = Command::ReturnUnits(ReturnUnits {
        id: ids::new_return_id(shard),
        order,
        product: OmittedIfDefault(product),
        extension: ReturnOptions { restocks_all: restock_all },
        quantity,
    });
    let output = context.submit_for_order(shard, command, Some(scoped_key), request.deadline).await?;
    let ShardResponse::Return(returned) = output.response else {
        return Err(Problem::unexpected_response(&output.response));
    };
    Ok(responses::with_replayed_header(
        json_response(StatusCode::CREATED, &ReturnJson::from(&*returned)),
        output.replayed,
    ))
}

/// Asks the shard to read the order's payment again from the payment provider. Repeating that read is
/// harmless, so this route needs no idempotency key.
async fn sync_order(PathId(id): PathId<OrderId>, mut request: ApiRequest) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let context = request.authorize()?;
    let shard = context.check_shard_exists(id.shard())?;
    let response =
        context.submit_for_order(shard, Command::SyncOrder(id), None, request.deadline).await?.response;
    let ShardResponse::Order(order) = response else { return Err(Problem::unexpected_response(&response)) };
    Ok(json_response(
        StatusCode::ACCEPTED,
        &responses::order_json(&context, &order, ResponseAudience::Observer),
    ))
}
