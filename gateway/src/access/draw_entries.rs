//! Routes with which a buyer enters a product group's draw, reads the entry or withdraws it.

use api_model::DrawEntryJson;
use api_model::request::{Body, DrawEntryBody};
use axum::response::Response;
use engine::access::{AccessListName, JoinRequest};
use engine::{GroupId, ProductId};
use utoipa::openapi::Response as OpenApiResponse;

use super::entries::{self, AcceptedJoinRequest, entry_response, join_operation};
use super::polls;
use crate::backend_api::ids;
use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, delete, get};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

const DRAW_ENTRIES_PATH: &str = "/v1/groups/{group}/draw/entries";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    join_operation(DRAW_ENTRIES_PATH, "enter_draw", "Enter a draw")
        .description("A buyer has one entry per group. Repeating the request returns the same entry.")
        .request_body::<DrawEntryBody>()
        .json_response::<DrawEntryJson>(200, "Returns the buyer's entry and its ticket.")
        .error_codes(&[ErrorCode::SaleNotStarted, ErrorCode::LimitReached])
        .register(table, RouteCategory::Shop, enter_draw);
    get(DRAW_ENTRIES_PATH, "get_draw_entry", "Retrieve a draw entry")
        .requires_auth(AuthRequirement::Buyer)
        .description("When `status` is `won`, pay for `reservation_id` before `expires_at`.")
        .json_response::<DrawEntryJson>(200, "Returns the buyer's entry.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Shop, get_draw_entry);
    delete(DRAW_ENTRIES_PATH, "withdraw_from_draw", "Withdraw from a draw")
        .accepts_idempotency_key()
        .requires_auth(AuthRequirement::Buyer)
        .description("A buyer can withdraw until the draw's `closes_at`.")
        .response(204, OpenApiResponse::new("The entry is removed."))
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Shop, withdraw_from_draw);
}

async fn enter_draw(PathId(group): PathId<GroupId>, mut request: ApiRequest) -> Result<Response, Problem> {
    let context = request.unchecked_context();
    let join = AcceptedJoinRequest::admit(&context, context.shard_of(&ProductId::from(&group)), &request)?;
    let join_request = request.parse_body::<DrawEntryBody>().await.and_then(|body| {
        DrawEntryBody::check_field("product_id", body.product_id.group() == &*group)?;
        Ok(JoinRequest::Draw {
            product: body.product_id,
            quantity: body.quantity,
            ticket: ids::new_draw_ticket(),
        })
    });
    Ok(join
        .submit_and_respond(join_request, &mut request, |entry| entry_response(DrawEntryJson::new(entry)))
        .await)
}

async fn get_draw_entry(PathId(group): PathId<GroupId>, request: ApiRequest) -> Result<Response, Problem> {
    let context = request.unchecked_context();
    let entry = polls::read_access_entry(&context, AccessListName::Draw(group), request).await?;
    entry_response(DrawEntryJson::new(&entry))
}

async fn withdraw_from_draw(
    PathId(group): PathId<GroupId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    entries::remove_own_entry(AccessListName::Draw(group), request).await
}
