//! `GET /v1/products/{id}/stock` and `POST /v1/products/{id}/stock-adjustments`.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{AdjustStock, ChangeStock, StockChange};
use engine::{Command, ProductId};

use super::product_edits::if_revision;
use super::products;
use crate::body::AdjustmentForm;
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::Key;
use crate::identity::Role;
use crate::port::Sale;
use crate::ports::Ports;
use crate::precondition::Precondition;
use crate::problem::Problem;
use crate::segment::Segment;
use crate::view::{StockJson, json};
use crate::{answer, mint};

/// Returns the stock from this node's cache, or from the leader if the product is not cached yet.
pub(crate) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    Segment(id): Segment<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    context.identity.visitor(&call.headers)?;
    let stock = match context.ports.sale().product(&id) {
        Some(product) => product.stock,
        None => products::current(&context, id, call.deadline).await?.stock,
    };
    Ok(json(StatusCode::OK, &StockJson::from(stock)))
}

/// Adds or removes units, or sets their number.
pub(crate) async fn adjust<P: Ports>(
    State(context): State<Context<P>>,
    Segment(product): Segment<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    let (change, expected_sold, reason) = call.form::<AdjustmentForm>().await?.read()?;
    let key = Key::required(&call.headers)?;
    let precondition = Precondition::read(&call.headers)?;
    let operator = context.identity.operator(&call.headers, Role::Admin)?;
    let scope =
        key.scope(operator.role.principal(), format!("POST /v1/products/{product}/stock-adjustments"));
    let shard = context.shard_of(&product);
    let if_revision = if_revision(&context, &product, call.deadline, &precondition).await?;
    let id = mint::adjustment(shard);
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
    let done = context.submit(shard, command, Some(scope), call.deadline).await?;
    let adjustment = answer::expect_adjustment(done.answer)?;
    Ok(answer::replayed(answer::adjustment(StatusCode::CREATED, &adjustment), done.replayed))
}
