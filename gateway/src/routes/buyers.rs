//! Erasure of a buyer's data.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use axum::response::Response;
use engine::BuyerId;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::{Object, Type};

use super::route_table::{RouteCategory, RouteTable};
use crate::api_request::ApiRequest;
use crate::backend_api::SubmitError;
use crate::body::ErasureBody;
use crate::context::with_deadline;
use crate::identity::Role;
use crate::openapi::{AuthRequirement, ResponseObject, parameters, post};
use crate::operator_change;
use crate::path_id::PathId;
use crate::problem::{ErrorCode, Problem};
use crate::responses::json_response;

pub(super) fn declare_routes(table: &mut RouteTable) {
    post("/v1/buyers/{id}/erase", "erase_buyer", "Erase a buyer")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Permanently replaces the buyer's ID with `[erased]` and removes the metadata of their \
             reservations and orders. Amounts are kept. The request also succeeds for an unknown buyer. \
             After a 503 or 504, the erasure may be incomplete, so repeat the request.",
        )
        .parameters([parameters::optional_query_parameter(
            "force",
            Object::with_type(Type::Boolean),
            "Also erases a buyer whose orders count against a limit, who can then buy again.",
        )])
        .requires_empty_body()
        .json_response::<ErasureJson<'_>>(200, "The buyer is erased.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, erase_by_path);
    post("/v1/buyers/erase", "erase_buyer_by_body", "Erase a buyer named in the body")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Like `POST /v1/buyers/{id}/erase`, but keeps the ID out of the access logs of proxies. It also \
             works for the IDs `.` and `..`, which HTTP clients remove from a path.",
        )
        .request_body::<ErasureBody>()
        .json_response::<ErasureJson<'_>>(200, "The buyer is erased.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, erase_by_body);
}

/// A completed erasure.
#[derive(Serialize, ToSchema)]
#[schema(as = Erasure)]
struct ErasureJson<'a> {
    /// The ID that was erased.
    buyer_id: &'a str,
    /// Always `true`.
    erased: bool,
}

impl ResponseObject for ErasureJson<'_> {}

async fn erase_by_path(PathId(buyer): PathId<BuyerId>, mut request: ApiRequest) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let force = request.query_param("force").map(|text| text.parse()).transpose();
    let force = force.map_err(|_| Problem::invalid_field("force", "true or false"))?.unwrap_or(false);
    erase(&buyer, force, request).await
}

async fn erase_by_body(mut request: ApiRequest) -> Result<Response, Problem> {
    let (buyer, force) = request.parse_body::<ErasureBody>().await?.validate()?;
    erase(&buyer, force, request).await
}

async fn erase(buyer: &BuyerId, force: bool, request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let incomplete_erasure_problem = |error| {
        Problem::from(error).with_detail("the erasure has not finished on every shard; repeat the request")
    };
    if force {
        operator_change::describe("with force");
    }
    let named = context.authenticator.named_buyer(buyer).ok_or_else(Problem::not_found)?;
    // A former id that no shard knows may still be in the archive.
    let mut ids = BTreeSet::from_iter(named.former_id.iter().chain([buyer]).cloned());
    ids.insert(context.resolve_buyer(named, request.deadline).await?);
    for buyer in &ids {
        let erasure = context.backend.shard_client.erase_buyer(buyer, force, request.deadline);
        let result = with_deadline(request.deadline, erasure).await;
        result.unwrap_or(Err(SubmitError::OutcomeUnknown)).map_err(incomplete_erasure_problem)??;
    }
    Ok(json_response(StatusCode::OK, &ErasureJson { buyer_id: buyer, erased: true }))
}
