//! Erasure of a buyer's data.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use engine::BuyerId;
use serde::Serialize;
use utoipa::ToSchema;

use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::body::ErasureForm;
use crate::call::Call;
use crate::context::{Context, with_deadline};
use crate::identity::Role;
use crate::openapi::{Access, ResponseObject, post};
use crate::path_id::PathId;
use crate::port::{Inventory, SubmitError};
use crate::problem::{Code, Problem};
use crate::responses::json;

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    post("/v1/buyers/{id}/erase", "erase_buyer", "Erase a buyer")
        .access(Access::Role(Role::Admin))
        .description(
            "Permanently replaces the buyer's ID with `[erased]` and removes the metadata of their \
             reservations and orders. Amounts are kept. The request also succeeds for an unknown buyer. \
             After a 503 or 504, the erasure may be incomplete, so repeat the request.",
        )
        .empty_body()
        .json_response::<Erasure<'_>>(200, "The buyer is erased.")
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Operator, erase_by_path);
    post("/v1/buyers/erase", "erase_buyer_by_body", "Erase a buyer named in the body")
        .access(Access::Role(Role::Admin))
        .description(
            "Like `POST /v1/buyers/{id}/erase`, but keeps the ID out of the access logs of proxies. It also \
             works for the IDs `.` and `..`, which HTTP clients remove from a path.",
        )
        .request_body::<ErasureForm>()
        .json_response::<Erasure<'_>>(200, "The buyer is erased.")
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Operator, erase_by_body);
}

/// A completed erasure.
#[derive(Serialize, ToSchema)]
struct Erasure<'a> {
    /// The ID that was erased.
    buyer_id: &'a str,
    /// Always `true`.
    erased: bool,
}

impl ResponseObject for Erasure<'_> {}

async fn erase_by_path<P: Ports>(
    State(context): State<Context<P>>,
    PathId(buyer): PathId<BuyerId>,
    mut call: Call,
) -> Result<Response, Problem> {
    call.expect_empty_body().await?;
    erase(&context, &buyer, call).await
}

async fn erase_by_body<P: Ports>(
    State(context): State<Context<P>>,
    mut call: Call,
) -> Result<Response, Problem> {
    let buyer = call.parse_body::<ErasureForm>().await?.validate()?;
    erase(&context, &buyer, call).await
}

async fn erase<P: Ports>(context: &Context<P>, buyer: &BuyerId, call: Call) -> Result<Response, Problem> {
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let result =
        with_deadline(call.deadline, context.ports.inventory().erase_buyer(buyer, call.deadline)).await;
    let incomplete = |error| {
        Problem::from(error).detail("the erasure has not finished on every shard; repeat the request")
    };
    result.unwrap_or(Err(SubmitError::OutcomeUnknown)).map_err(incomplete)??;
    Ok(json(StatusCode::OK, &Erasure { buyer_id: buyer, erased: true }))
}
