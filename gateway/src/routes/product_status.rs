//! `POST /v1/products/{id}/pause`, `/resume` and `/archive`.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{ChangeStatus, StatusChange};
use engine::{Command, ProductId};

use super::product_edits::if_revision;
use crate::backend::Ports;
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::IdempotencyKey;
use crate::identity::Role;
use crate::path_id::PathId;
use crate::precondition::Precondition;
use crate::problem::Problem;
use crate::responses;

/// Pauses the sale, so that attempts are refused until it is resumed.
pub(crate) async fn pause<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    change_status(&context, product, request, "pause", StatusChange::Pause).await
}

/// Resumes a paused sale.
pub(crate) async fn resume<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    change_status(&context, product, request, "resume", StatusChange::Resume).await
}

/// Takes the product off sale permanently.
pub(crate) async fn archive<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    change_status(&context, product, request, "archive", StatusChange::Archive).await
}

async fn change_status<P: Ports>(
    context: &Context<P>,
    product: ProductId,
    request: Request,
    verb: &'static str,
    change: StatusChange,
) -> Result<Response, Problem> {
    let mut call = Call::new(context, request);
    call.expect_empty_body().await?;
    let key = IdempotencyKey::required(&call.headers)?;
    let precondition = Precondition::from_headers(&call.headers)?;
    let operator = context.identity.authorize_operator(&call.headers, Role::Admin)?;
    let scope = key.scope(operator.role.principal(), format!("POST /v1/products/{product}/{verb}"));
    let shard = context.shard_of(&product);
    let command = match (if_revision(context, &product, call.deadline, &precondition).await?, change) {
        (Some(if_revision), _) => Command::ChangeStatus(ChangeStatus { product, change, if_revision }),
        (None, StatusChange::Pause) => Command::PauseProduct(product),
        (None, StatusChange::Resume) => Command::ResumeProduct(product),
        (None, StatusChange::Archive) => Command::ArchiveProduct(product),
    };
    let output = context.submit(shard, command, Some(scope), call.deadline).await?;
    let (product, _) = responses::expect_product(output.answer)?;
    Ok(responses::replayed(responses::product(StatusCode::OK, &product, &context.signer()), output.replayed))
}
