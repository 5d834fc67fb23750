//! `GET /v1/orders/{id}`.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::{OrderId, Query};

use crate::backend::Ports;
use crate::call::Call;
use crate::context::Context;
use crate::path_id::PathId;
use crate::problem::Problem;
use crate::responses;

/// Returns an order, read linearizably.
pub(crate) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<OrderId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let buyer = context.identity.authorize_reader(&call.headers)?.buyer;
    let shard = context.check_shard(id.shard())?;
    let result = context.query(shard, Query::Order(id, buyer), call.deadline).await?;
    let order = responses::expect_order(result)?;
    Ok(responses::order(StatusCode::OK, &order))
}
