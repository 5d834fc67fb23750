//! Orders and their refunds and returns.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{Refund, ReturnUnits};
use engine::view::{OrderStatus, OrderView};
use engine::{Command, OrderId, Query, RefundId, ShardResponse};

use super::lists;
use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::body::{RefundForm, ReturnForm};
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::IdempotencyKey;
use crate::identity::Role;
use crate::list::ListJson;
use crate::openapi::{Access, REPLAYED, get, parameters, post};
use crate::path_id::PathId;
use crate::problem::{Code, Problem};
use crate::responses::{self, json};
use crate::view::{OrderJson, RefundJson, ReturnJson};
use crate::{ids, schemas};

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    get("/v1/orders", "list_orders", "List orders, newest first")
        .access(Access::Reader)
        .parameters([
            parameters::status::<OrderStatus>("orders"),
            parameters::reference(),
            parameters::group(),
            parameters::consistent(),
        ])
        .list_response::<OrderJson<'_>>(schemas::id())
        .serve(table, RouteGroup::Read, lists::for_buyer::<OrderView, P>);
    get("/v1/orders/{id}", "get_order", "Retrieve an order")
        .access(Access::Reader)
        .json_response::<OrderJson<'_>>(200, "Returns the order.")
        .serve(table, RouteGroup::Read, show);
    get("/v1/orders/{id}/refunds", "list_refunds", "List an order's refunds, newest first")
        .access(Access::Role(Role::Viewer))
        .list_response::<RefundJson<'_>>(schemas::id())
        .serve(table, RouteGroup::Operator, list_refunds);
    post("/v1/orders/{id}/refunds", "refund_order", "Create a refund")
        .access(Access::Role(Role::Admin))
        .requires_idempotency_key()
        .request_body::<RefundForm>()
        .json_response::<RefundJson<'_>>(202, "Returns the refund, which may still be pending.")
        .response_headers(&[("Location", "The path of the refund."), REPLAYED])
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Operator, create_refund);
    get("/v1/refunds/{id}", "get_refund", "Retrieve a refund")
        .access(Access::Role(Role::Viewer))
        .json_response::<RefundJson<'_>>(200, "Returns the refund.")
        .serve(table, RouteGroup::Operator, show_refund);
    post("/v1/orders/{id}/returns", "return_units", "Return units of an order")
        .access(Access::Role(Role::Admin))
        .requires_idempotency_key()
        .description("Puts units back on sale and frees the buyer's limit. It does not refund any money.")
        .request_body::<ReturnForm>()
        .json_response::<ReturnJson<'_>>(201, "Returns the return.")
        .response_headers(&[REPLAYED])
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Operator, create_return);
    post("/v1/orders/{id}/sync", "sync_order", "Sync an order with the payment provider")
        .access(Access::Role(Role::Admin))
        .description(
            "Reads the order's captured amount, refunds and disputes from the payment provider. The \
             provider's events normally trigger this, so use it for changes older than their 30 days.",
        )
        .empty_body()
        .json_response::<OrderJson<'_>>(202, "Returns the order as it is before the read.")
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Operator, sync);
}

/// Returns an order, read linearizably.
async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<OrderId>,
    call: Call,
) -> Result<Response, Problem> {
    let buyer = context.authenticator.authorize_reader(&call.headers)?.buyer;
    let shard = context.check_shard(id.shard())?;
    let response = context.query(shard, Query::Order(id, buyer), call.deadline).await?;
    let ShardResponse::Order(order) = response else { return Err(Problem::unexpected(&response)) };
    Ok(json(StatusCode::OK, &OrderJson::from(&*order)))
}

async fn create_refund<P: Ports>(
    State(context): State<Context<P>>,
    PathId(order): PathId<OrderId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let (amount, restock) = call.parse_body::<RefundForm>().await?.validate()?;
    let key = IdempotencyKey::required(&call.headers)?;
    let operator = context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let shard = context.check_shard(order.shard())?;
    let scope = key.scope(operator.role.principal(), format!("POST /v1/orders/{order}/refunds"));
    let command = Command::Refund(Refund { id: ids::new_refund(shard), order, amount, restock });
    let output = context.submit_for_order(shard, command, Some(scope), call.deadline).await?;
    let ShardResponse::Refund(refund) = output.response else {
        return Err(Problem::unexpected(&output.response));
    };
    let response = json(StatusCode::ACCEPTED, &RefundJson::from(&*refund));
    let response = responses::with_location(response, &format!("/v1/refunds/{}", refund.id));
    Ok(responses::replayed(response, output.replayed))
}

async fn list_refunds<P: Ports>(
    State(context): State<Context<P>>,
    PathId(order): PathId<OrderId>,
    call: Call,
) -> Result<Response, Problem> {
    let query = call.query(&["limit", "after"])?;
    let (limit, after) = (query.limit()?, query.after()?);
    context.authenticator.authorize_operator(&call.headers, Role::Viewer)?;
    // One extra item shows whether there is another page.
    let query = Query::Refunds { order, after, limit: u8::try_from(limit + 1).unwrap_or(u8::MAX) };
    let response = context.query(context.check_shard(order.shard())?, query, call.deadline).await?;
    let ShardResponse::Refunds(mut refunds) = response else { return Err(Problem::unexpected(&response)) };
    let has_more = refunds.len() > limit;
    refunds.truncate(limit);
    Ok(json(StatusCode::OK, &ListJson::new(&refunds, has_more, |last| last.id.to_string(), RefundJson::from)))
}

/// Returns a refund, read linearizably.
async fn show_refund<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<RefundId>,
    call: Call,
) -> Result<Response, Problem> {
    context.authenticator.authorize_operator(&call.headers, Role::Viewer)?;
    let shard = context.check_shard(id.shard())?;
    let response = context.query(shard, Query::Refund(id), call.deadline).await?;
    let ShardResponse::Refund(refund) = response else { return Err(Problem::unexpected(&response)) };
    Ok(json(StatusCode::OK, &RefundJson::from(&*refund)))
}

async fn create_return<P: Ports>(
    State(context): State<Context<P>>,
    PathId(order): PathId<OrderId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let quantity = call.parse_body::<ReturnForm>().await?.validate()?;
    let key = IdempotencyKey::required(&call.headers)?;
    let operator = context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let shard = context.check_shard(order.shard())?;
    let scope = key.scope(operator.role.principal(), format!("POST /v1/orders/{order}/returns"));
    let command = Command::ReturnUnits(ReturnUnits { id: ids::new_return(shard), order, quantity });
    let output = context.submit_for_order(shard, command, Some(scope), call.deadline).await?;
    let ShardResponse::Return(returned) = output.response else {
        return Err(Problem::unexpected(&output.response));
    };
    Ok(responses::replayed(json(StatusCode::CREATED, &ReturnJson::from(&*returned)), output.replayed))
}

/// Requests that the order's payment be read again from the provider. Repeating a read is harmless, so the
/// request needs no idempotency key.
async fn sync<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<OrderId>,
    mut call: Call,
) -> Result<Response, Problem> {
    call.expect_empty_body().await?;
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let shard = context.check_shard(id.shard())?;
    let response =
        context.submit_for_order(shard, Command::SyncOrder(id), None, call.deadline).await?.response;
    let ShardResponse::Order(order) = response else { return Err(Problem::unexpected(&response)) };
    Ok(json(StatusCode::ACCEPTED, &OrderJson::from(&*order)))
}
