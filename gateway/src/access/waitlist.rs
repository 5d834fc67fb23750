//! Routes for a product's waitlist, on which buyers wait in order for units to become available.

use api_model::WaitlistEntryJson;
use api_model::request::WaitlistBody;
use axum::response::Response;
use engine::access::{AccessCommand, AccessListName, JoinRequest};
use engine::{Command, ProductId};
use utoipa::openapi::Response as OpenApiResponse;

use super::entries::{self, AcceptedJoinRequest, entry_response, join_operation};
use super::polls;
use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, delete, get};
use crate::handler::responses;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

const PATH: &str = "/v1/products/{id}/waitlist";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    join_operation(PATH, "join_waitlist", "Join a waitlist")
        .description(
            "Registers the buyer before the sale opens or while too few units are available. Free units become \
             a hold for the earliest entry that fits. Without an `Idempotency-Key`, a retry joins again once \
             the entry has ended.",
        )
        .optional_request_body::<WaitlistBody>()
        .json_response::<WaitlistEntryJson>(200, "Returns the buyer's entry.")
        .error_codes(&[ErrorCode::NotAdmitted, ErrorCode::LimitReached])
        .register(table, RouteCategory::Shop, join_waitlist);
    get(PATH, "get_waitlist_entry", "Retrieve a waitlist entry")
        .requires_auth(AuthRequirement::Buyer)
        .description("When `status` is `offered`, pay for `reservation_id` before `expires_at`.")
        .json_response::<WaitlistEntryJson>(200, "Returns the buyer's entry.")
        .register(table, RouteCategory::Shop, get_waitlist_entry);
    delete(PATH, "leave_waitlist", "Leave a waitlist")
        .accepts_idempotency_key()
        .requires_auth(AuthRequirement::Buyer)
        .response(204, OpenApiResponse::new("The entry is removed, and an offered hold is cancelled."))
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Shop, leave_waitlist);
    delete("/v1/products/{id}/waitlist/entries", "clear_waitlist", "Clear a waitlist")
        .accepts_idempotency_key()
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .response(204, OpenApiResponse::new("All entries are removed. Holds that were offered stay."))
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, clear_waitlist);
}

async fn join_waitlist(
    PathId(product): PathId<ProductId>,
    mut api_request: ApiRequest,
) -> Result<Response, Problem> {
    let context = api_request.unchecked_context();
    let join = AcceptedJoinRequest::admit(&context, context.shard_of(&product), &api_request)?;
    let body = api_request.parse_optional_body::<WaitlistBody>().await;
    let join_request = body.map(|body| JoinRequest::Waitlist { product, quantity: body.quantity });
    Ok(join
        .submit_and_respond(join_request, &mut api_request, |entry| {
            entry_response(WaitlistEntryJson::new(entry))
        })
        .await)
}

async fn get_waitlist_entry(
    PathId(product): PathId<ProductId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let context = request.unchecked_context();
    let entry = polls::read_access_entry(&context, AccessListName::Waitlist(product), request).await?;
    entry_response(WaitlistEntryJson::new(&entry))
}

async fn leave_waitlist(
    PathId(product): PathId<ProductId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    entries::remove_own_entry(AccessListName::Waitlist(product), request).await
}

async fn clear_waitlist(
    PathId(product): PathId<ProductId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let key = IdempotencyKey::scoped_from_optional_header(
        &request.headers,
        Role::Admin.idempotency_namespace(),
        format_args!("clear waitlist {product}"),
    )?;
    let shard = context.shard_of(&product);
    let command = Command::Access(Box::new(AccessCommand::ClearWaitlist(product)));
    let output = context.submit(shard, command, key, request.deadline).await?;
    Ok(responses::with_replayed_header(responses::no_content_response(), output.replayed))
}
