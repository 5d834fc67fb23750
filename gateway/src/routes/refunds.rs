//! `POST` and `GET /v1/orders/{id}/refunds`, and `GET /v1/refunds/{id}`.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::Refund;
use engine::{Command, OrderId, Query, RefundId, ShardResponse};

use crate::backend::Ports;
use crate::body::RefundForm;
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::IdempotencyKey;
use crate::identity::Role;
use crate::list::ListJson;
use crate::path_id::PathId;
use crate::problem::Problem;
use crate::view::{RefundJson, json};
use crate::{ids, responses};

/// Creates a refund.
pub(crate) async fn create<P: Ports>(
    State(context): State<Context<P>>,
    PathId(order): PathId<OrderId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    let (amount, restock) = call.parse_body::<RefundForm>().await?.validate()?;
    let key = IdempotencyKey::required(&call.headers)?;
    let operator = context.identity.authorize_operator(&call.headers, Role::Admin)?;
    let shard = context.check_shard(order.shard())?;
    let scope = key.scope(operator.role.principal(), format!("POST /v1/orders/{order}/refunds"));
    let command = Command::Refund(Refund { id: ids::new_refund(shard), order, amount, restock });
    let output = context.submit(shard, command, Some(scope), call.deadline).await?;
    let refund = responses::expect_refund(output.answer)?;
    let response = responses::with_location(
        responses::refund(StatusCode::ACCEPTED, &refund),
        &format!("/v1/refunds/{}", refund.id),
    );
    Ok(responses::replayed(response, output.replayed))
}

/// Lists an order's refunds, newest first.
pub(crate) async fn list<P: Ports>(
    State(context): State<Context<P>>,
    PathId(order): PathId<OrderId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let query = call.query(&["limit", "after"])?;
    let (limit, after) = (query.limit()?, query.after()?);
    context.identity.authorize_operator(&call.headers, Role::Viewer)?;
    // One extra item shows whether there is another page.
    let query = Query::Refunds { order, after, limit: u8::try_from(limit + 1).unwrap_or(u8::MAX) };
    let result = context.query(context.check_shard(order.shard())?, query, call.deadline).await?;
    let ShardResponse::Refunds(mut refunds) = result else { return Err(responses::unexpected(&result)) };
    let has_more = refunds.len() > limit;
    refunds.truncate(limit);
    Ok(json(StatusCode::OK, &ListJson::new(&refunds, has_more, |last| last.id.to_string(), RefundJson::from)))
}

/// Returns a refund, read linearizably.
pub(crate) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<RefundId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    context.identity.authorize_operator(&call.headers, Role::Viewer)?;
    let shard = context.check_shard(id.shard())?;
    let result = context.query(shard, Query::Refund(id), call.deadline).await?;
    let refund = responses::expect_refund(result)?;
    Ok(responses::refund(StatusCode::OK, &refund))
}
