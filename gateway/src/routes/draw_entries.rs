//! A buyer's entry in a product group's draw (lottery).

use axum::extract::State;
use axum::response::Response;
use engine::access::{JoinRequest, ListName};
use engine::{GroupId, ProductId};
use utoipa::openapi::Response as OpenApiResponse;

use super::entries::{self, Join, join_operation, respond};
use super::polls;
use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::body::DrawEntryForm;
use crate::call::Call;
use crate::context::Context;
use crate::ids;
use crate::openapi::{Access, delete, get};
use crate::path_id::PathId;
use crate::problem::{Code, Problem};
use crate::view::DrawEntryJson;

const PATH: &str = "/v1/groups/{group}/draw/entries";

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    join_operation(PATH, "enter_draw", "Enter a draw")
        .description("A buyer has one entry per group. Repeating the request returns the same entry.")
        .request_body::<DrawEntryForm>()
        .json_response::<DrawEntryJson<'_>>(200, "Returns the buyer's entry and its ticket.")
        .errors(&[Code::SaleNotStarted, Code::LimitReached])
        .serve(table, RouteGroup::Shop, enter);
    get(PATH, "get_draw_entry", "Retrieve a draw entry")
        .access(Access::Buyer)
        .description("When `status` is `won`, pay for `reservation_id` before `expires_at`.")
        .json_response::<DrawEntryJson<'_>>(200, "Returns the buyer's entry.")
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Shop, show);
    delete(PATH, "withdraw_from_draw", "Withdraw from a draw")
        .access(Access::Buyer)
        .description("A buyer can withdraw until the draw's `closes_at`.")
        .response(204, OpenApiResponse::new("The entry is removed."))
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Shop, withdraw);
}

async fn enter<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let join = Join::admit(&context, context.shard_of(&ProductId::from(&group)), &call)?;
    let units = call.parse_body::<DrawEntryForm>().await.and_then(|form| form.validate(&group));
    let request = units.map(|(product, quantity)| JoinRequest::Draw {
        product,
        quantity,
        ticket: ids::new_draw_ticket(),
    });
    Ok(join.finish(request, &mut call, |entry| respond(DrawEntryJson::new(entry))).await)
}

async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    call: Call,
) -> Result<Response, Problem> {
    let entry = polls::read_entry(&context, ListName::Draw(group), call).await?;
    respond(DrawEntryJson::new(&entry))
}

async fn withdraw<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    call: Call,
) -> Result<Response, Problem> {
    entries::leave(&context, ListName::Draw(group), call).await
}
