//! The route that returns a group's report.

use api_model::ReportJson;
use axum::http::StatusCode;
use axum::response::Response;
use engine::limits::REPORT_PRODUCTS_PER_PAGE;
use engine::report::ReportView;
use engine::{GroupId, Query, ShardResponse};

use super::changes::explain_group_not_found;
use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::Problem;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/groups/{group}/report", "get_report", "Retrieve a sale's report")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<ReportJson>(200, "Returns the results, which outlast restarts and archiving.")
        .register(table, RouteCategory::Operator, get_report);
}

impl ResponseObject for ReportJson {}

async fn get_report(PathId(group): PathId<GroupId>, request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let mut after = None;
    let mut lanes = Vec::new();
    let mut products = Vec::new();
    loop {
        let query = Query::Report(group.clone(), after.clone());
        let responses = context.query_group_lanes(&group, query, request.deadline).await;
        let view = |response| match response {
            ShardResponse::Report(view) => Ok(*view),
            other => Err(Problem::unexpected_response(&other)),
        };
        let pages: Vec<ReportView> =
            responses.map_err(explain_group_not_found)?.into_iter().map(view).collect::<Result<_, _>>()?;
        // Lane 0 has every product, so the other lanes' pages reach at least as far.
        let last = pages[0].products.get(REPORT_PRODUCTS_PER_PAGE - 1).map(|product| product.id.clone());
        let page = pages.iter().flat_map(|page| &page.products);
        products.extend(page.filter(|product| last.as_ref().is_none_or(|last| product.id <= *last)).cloned());
        if after.is_none() {
            lanes = pages;
        }
        after = last;
        if after.is_none() {
            return Ok(json_response(StatusCode::OK, &ReportJson::new(&group, &lanes, products)));
        }
    }
}
