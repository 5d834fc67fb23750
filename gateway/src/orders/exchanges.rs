//! The route that exchanges units of an order.

use api_model::OrderJson;
use api_model::request::ExchangeBody;
use axum::response::Response;
use engine::exchange::ExchangeUnits;
use engine::{Command, OrderId};

use super::changes::order_response;
use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, REPLAYED_HEADER_DOC, post};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::{ResponseAudience, Role};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) fn declare_routes(table: &mut RouteTable) {
    post("/v1/orders/{id}/exchanges", "exchange_units", "Exchange units of an order")
        .requires_auth(AuthRequirement::Role(Role::Support))
        .requires_idempotency_key()
        .description(
            "Replaces units by those of another product of the same sale at the same price, atomically. It moves no \
             money, and sends an `order_correction`.",
        )
        .request_body::<ExchangeBody>()
        .json_response::<OrderJson>(200, "Returns the order with its new `lines`.")
        .response_headers(&[REPLAYED_HEADER_DOC])
        .error_codes(&[ErrorCode::Conflict, ErrorCode::SoldOut, ErrorCode::LimitReached])
        .register(table, RouteCategory::Operator, exchange_units);
}

async fn exchange_units(
    PathId(order): PathId<OrderId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let body = request.parse_body::<ExchangeBody>().await?;
    let key = IdempotencyKey::from_required_header(&request.headers)?;
    let (context, operator) = request.authorize_operator()?;
    let shard = context.check_shard_exists(order.shard())?;
    let key =
        key.into_scoped(operator.role.idempotency_namespace(), format!("POST /v1/orders/{order}/exchanges"));

    let command = Command::ExchangeUnits(Box::new(ExchangeUnits {
        order,
        from: body.from_product_id,
        to: body.to_product_id,
        quantity: body.quantity,
        restock: body.restock,
    }));
    match context.submit_for_order(shard, command, Some(key), request.deadline).await {
        Err(problem) if problem.code() == ErrorCode::SoldOut => Err(problem.with_detail(
            "the new product has too few units, after any shortfall, its quotas and its waitlist; add stock or, if a \
             full quota has both products, restock the old units in the same request",
        )),
        output => order_response(&context, output?, ResponseAudience::Observer),
    }
}
