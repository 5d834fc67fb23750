//! Erasure of a buyer's data.

use std::collections::BTreeSet;
use std::time::Instant;

use api_model::request::{Body, ErasureBody};
use axum::http::StatusCode;
use axum::response::Response;
use engine::{BuyerId, Query, ShardId, ShardResponse};
use futures_util::future::try_join_all;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::{Object, Type};

use crate::backend_api::SubmitError;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{HandlerContext, with_deadline};
use crate::handler::openapi::{AuthRequirement, ResponseObject, parameters, post};
use crate::handler::operator_change;
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::{NamedBuyer, Role};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) fn declare_routes(table: &mut RouteTable) {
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
    /// The IDs of the nodes whose `retired` directory may keep the buyer's data until you delete it. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    nodes_with_retired_files: Vec<u64>,
}

impl ResponseObject for ErasureJson<'_> {}

async fn erase_by_path(PathId(buyer): PathId<BuyerId>, mut request: ApiRequest) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let force = request.query_param("force").map(|text| text.parse()).transpose();
    let force = force.map_err(|_| Problem::invalid_field("force", "true or false"))?.unwrap_or(false);
    erase(&buyer, force, request).await
}

async fn erase_by_body(mut request: ApiRequest) -> Result<Response, Problem> {
    let body = request.parse_body::<ErasureBody>().await?;
    let id = catalog::buyers::parse_id(&body.buyer_id).unwrap_or(body.buyer_id);
    let buyer = id.parse().map_err(|_| ErasureBody::invalid_field("buyer_id"))?;
    erase(&buyer, body.force, request).await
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

    let nodes_with_retired_files = context.backend.shard_client.nodes_with_retired_files().await;
    Ok(json_response(
        StatusCode::OK,
        &ErasureJson { buyer_id: buyer, erased: true, nodes_with_retired_files },
    ))
}

impl HandlerContext {
    /// Returns each buyer's id. A former id wins if a shard knows it, so that its buyer keeps their orders and places.
    pub(crate) async fn resolve_buyers(
        &self,
        buyers: Vec<NamedBuyer>,
        deadline: Instant,
    ) -> Result<Vec<BuyerId>, Problem> {
        let former_ids = Vec::from_iter(buyers.iter().filter_map(|buyer| buyer.former_id.clone()));
        let known = if former_ids.is_empty() {
            BTreeSet::new()
        } else {
            self.known_buyers(former_ids, deadline).await?
        };
        let choose = |buyer: NamedBuyer| buyer.former_id.filter(|id| known.contains(id)).unwrap_or(buyer.id);
        Ok(buyers.into_iter().map(choose).collect())
    }

    pub(crate) async fn resolve_buyer(
        &self,
        buyer: NamedBuyer,
        deadline: Instant,
    ) -> Result<BuyerId, Problem> {
        self.resolve_buyers(vec![buyer], deadline).await?.pop().ok_or_else(Problem::internal)
    }

    async fn known_buyers(&self, ids: Vec<BuyerId>, deadline: Instant) -> Result<BTreeSet<BuyerId>, Problem> {
        let client = &*self.backend.shard_client;
        let shards = (0..client.shard_count()).map(ShardId);
        let query = Query::KnownBuyers(ids);
        let mut known = BTreeSet::new();
        for response in try_join_all(shards.map(|shard| self.query(shard, query.clone(), deadline))).await? {
            let ShardResponse::Buyers(buyers) = response else {
                return Err(Problem::unexpected_response(&response));
            };
            known.extend(buyers);
        }
        Ok(known)
    }
}
