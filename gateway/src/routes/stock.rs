//! A product's stock and its adjustments.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{AdjustStock, ChangeStock, StockChange};
use engine::{Command, ProductId, ShardResponse};

use super::product_edits::required_revision;
use super::table::{RouteGroup, RouteTable};
use super::{products, streams};
use crate::backend::Ports;
use crate::body::AdjustmentForm;
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::IdempotencyKey;
use crate::identity::Role;
use crate::ids;
use crate::openapi::{Access, EVENT_STREAM, REPLAYED, get, parameters, post};
use crate::path_id::PathId;
use crate::precondition::Precondition;
use crate::problem::{Code, Problem};
use crate::responses::{self, json};
use crate::view::{AdjustmentJson, StockJson};

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    get("/v1/products/{id}/stock", "get_stock", "Retrieve a product's stock")
        .access(Access::Visitor)
        .json_response::<StockJson>(
            200,
            "Returns the stock from this node's cache, which can be about a second out of date.",
        )
        .serve(table, RouteGroup::Read, show);
    get("/v1/products/{id}/stock/stream", "watch_stock", "Stream a product's stock")
        .access(Access::Visitor)
        .description(
            "Streams server-sent events named `stock`, each containing the stock object. The first \
             event is sent immediately. After that, at most ten are sent per second, always with the \
             latest values. In a browser, open the product's `stream_url`.",
        )
        .accepts_ticket()
        .raw_response(EVENT_STREAM, "Returns an event stream.")
        .serve(table, RouteGroup::Read, streams::stock);
    post("/v1/products/{id}/stock-adjustments", "adjust_stock", "Adjust a product's stock")
        .access(Access::Role(Role::Admin))
        .requires_idempotency_key()
        .parameters([parameters::if_match()])
        .request_body::<AdjustmentForm>()
        .json_response::<AdjustmentJson<'_>>(201, "Returns the adjustment and the resulting stock.")
        .response_headers(&[REPLAYED])
        .errors(&[Code::PreconditionFailed, Code::StockCommitted, Code::Conflict])
        .serve(table, RouteGroup::Operator, adjust);
}

async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<ProductId>,
    call: Call,
) -> Result<Response, Problem> {
    context.authenticator.authorize_catalog_read(&call.headers)?;
    let stock = products::read_stock(&context, &id, call.deadline).await?;
    Ok(json(StatusCode::OK, &StockJson::from(stock)))
}

/// Adds or removes units, or sets their number.
async fn adjust<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let (change, expected_sold, reason) = call.parse_body::<AdjustmentForm>().await?.validate()?;
    let key = IdempotencyKey::required(&call.headers)?;
    let precondition = Precondition::from_headers(&call.headers)?;
    let operator = context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let scope =
        key.scope(operator.role.principal(), format!("POST /v1/products/{product}/stock-adjustments"));
    let if_revision = required_revision(&context, &product, call.deadline, &precondition).await?;
    let id = ids::new_adjustment(context.shard_of(&product));
    let command = match (change, expected_sold, if_revision) {
        // Prefer the older `AdjustStock` command. Nodes that are not upgraded yet support it, and it matches
        // the idempotency records that they stored.
        (StockChange::Delta(delta), None, None) => {
            Command::AdjustStock(AdjustStock { id, product: product.clone(), delta, reason })
        }
        _ => Command::ChangeStock(Box::new(ChangeStock {
            id,
            product: product.clone(),
            change,
            reason,
            expected_sold,
            if_revision,
        })),
    };
    let output = context.submit_adjustment(&product, change, (command, scope), call.deadline).await?;
    let ShardResponse::Adjustment(adjustment) = output.response else {
        return Err(Problem::unexpected(&output.response));
    };
    Ok(responses::replayed(json(StatusCode::CREATED, &AdjustmentJson::from(&*adjustment)), output.replayed))
}
