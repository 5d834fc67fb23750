//! `GET /v1/products/{id}/stock` and `POST /v1/products/{id}/stock-adjustments`.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{AdjustStock, ChangeStock, StockChange};
use engine::{Command, ProductId};

use super::product_edits::if_revision;
use super::products;
use crate::backend::Ports;
use crate::body::AdjustmentForm;
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::IdempotencyKey;
use crate::identity::Role;
use crate::path_id::PathId;
use crate::port::Sale;
use crate::precondition::Precondition;
use crate::problem::Problem;
use crate::view::{StockJson, json};
use crate::{ids, responses};

/// Returns the stock from this node's cache, or from the leader if the product is not cached yet.
pub(crate) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    context.identity.authorize_catalog_read(&call.headers)?;
    let stock = match context.ports.sale().product(&id) {
        Some(product) => product.stock,
        None => products::read_from_leader(&context, id, call.deadline).await?.stock,
    };
    Ok(json(StatusCode::OK, &StockJson::from(stock)))
}

/// Adds or removes units, or sets their number.
pub(crate) async fn adjust<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    let (change, expected_sold, reason) = call.parse_body::<AdjustmentForm>().await?.validate()?;
    let key = IdempotencyKey::required(&call.headers)?;
    let precondition = Precondition::from_headers(&call.headers)?;
    let operator = context.identity.authorize_operator(&call.headers, Role::Admin)?;
    let scope =
        key.scope(operator.role.principal(), format!("POST /v1/products/{product}/stock-adjustments"));
    let shard = context.shard_of(&product);
    let if_revision = if_revision(&context, &product, call.deadline, &precondition).await?;
    let id = ids::new_adjustment(shard);
    let command = match (change, expected_sold, if_revision) {
        // The command from rules version 1 works during a rolling upgrade and matches idempotency keys stored
        // before the upgrade.
        (StockChange::Delta(delta), None, None) => {
            Command::AdjustStock(AdjustStock { id, product, delta, reason })
        }
        _ => Command::ChangeStock(Box::new(ChangeStock {
            id,
            product,
            change,
            reason,
            expected_sold,
            if_revision,
        })),
    };
    let output = context.submit(shard, command, Some(scope), call.deadline).await?;
    let adjustment = responses::expect_adjustment(output.answer)?;
    Ok(responses::replayed(responses::adjustment(StatusCode::CREATED, &adjustment), output.replayed))
}
