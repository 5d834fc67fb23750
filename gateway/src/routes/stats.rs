//! Live statistics of the cluster and a sale.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;

use super::groups::group_not_found;
use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::call::Call;
use crate::context::{Context, with_deadline};
use crate::identity::Role;
use crate::openapi::{Access, get, parameters};
use crate::port::SubmitError;
use crate::problem::{Code, Problem};
use crate::responses::json;
use crate::schemas;
use crate::view::StatsJson;

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    get("/v1/stats", "get_stats", "Retrieve live statistics")
        .access(Access::Role(Role::Viewer))
        .description("Works without a quorum, and is cheap enough to poll every second.")
        .parameters([parameters::query("group", schemas::group(), "Limit `sale` to this group's products.")])
        .json_response::<StatsJson<'_>>(
            200,
            "Returns the counters of every reachable node and the sale figures.",
        )
        .errors(&[Code::NotFound])
        .serve(table, RouteGroup::Operator, show);
}

async fn show<P: Ports>(State(context): State<Context<P>>, call: Call) -> Result<Response, Problem> {
    let group = call.query(&["group"])?.group()?;
    context.authenticator.authorize_operator(&call.headers, Role::Viewer)?;
    let stats = with_deadline(call.deadline, context.ports.statistics().read(group.as_ref())).await;
    let stats =
        stats.ok_or(SubmitError::Unavailable)?.ok_or_else(|| group_not_found(Problem::not_found()))?;
    Ok(json(StatusCode::OK, &StatsJson::from(&stats)))
}
