//! A product's waitlist.

use axum::extract::State;
use axum::response::Response;
use engine::access::{AccessCommand, JoinRequest, ListName};
use engine::{Command, ProductId};
use utoipa::openapi::Response as OpenApiResponse;

use super::entries::{self, Join, join_operation, respond};
use super::polls;
use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::body::WaitlistForm;
use crate::call::Call;
use crate::context::Context;
use crate::identity::Role;
use crate::openapi::{Access, delete, get};
use crate::path_id::PathId;
use crate::problem::{Code, Problem};
use crate::responses;
use crate::view::WaitlistEntryJson;

const PATH: &str = "/v1/products/{id}/waitlist";

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    join_operation(PATH, "join_waitlist", "Join a waitlist")
        .description(
            "Registers the buyer before the sale opens or while too few units are available. Free units become \
             a hold for the earliest entry that fits. Repeating the request returns the same entry.",
        )
        .optional_request_body::<WaitlistForm>()
        .json_response::<WaitlistEntryJson<'_>>(200, "Returns the buyer's entry.")
        .errors(&[Code::NotAdmitted, Code::LimitReached])
        .serve(table, RouteGroup::Shop, join);
    get(PATH, "get_waitlist_entry", "Retrieve a waitlist entry")
        .access(Access::Buyer)
        .description("When `status` is `offered`, pay for `reservation_id` before `expires_at`.")
        .json_response::<WaitlistEntryJson<'_>>(200, "Returns the buyer's entry.")
        .serve(table, RouteGroup::Shop, show);
    delete(PATH, "leave_waitlist", "Leave a waitlist")
        .access(Access::Buyer)
        .response(204, OpenApiResponse::new("The entry is removed, and an offered hold is cancelled."))
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Shop, leave);
    delete("/v1/products/{id}/waitlist/entries", "clear_waitlist", "Clear a waitlist")
        .access(Access::Role(Role::Admin))
        .response(204, OpenApiResponse::new("All entries are removed. Holds that were offered stay."))
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Operator, clear);
}

async fn join<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let join = Join::admit(&context, context.shard_of(&product), &call)?;
    let quantity = call.parse_optional_body().await.and_then(WaitlistForm::validate);
    let request = quantity.map(|quantity| JoinRequest::Waitlist { product, quantity });
    Ok(join.finish(request, &mut call, |entry| respond(WaitlistEntryJson::new(entry))).await)
}

async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    call: Call,
) -> Result<Response, Problem> {
    let entry = polls::read_entry(&context, ListName::Waitlist(product), call).await?;
    respond(WaitlistEntryJson::new(&entry))
}

async fn leave<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    call: Call,
) -> Result<Response, Problem> {
    entries::leave(&context, ListName::Waitlist(product), call).await
}

async fn clear<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    call: Call,
) -> Result<Response, Problem> {
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let shard = context.shard_of(&product);
    let command = Command::Access(Box::new(AccessCommand::ClearWaitlist(product)));
    context.submit(shard, command, None, call.deadline).await?;
    Ok(responses::no_content())
}
