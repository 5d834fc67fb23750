//! Downloads refunds as a file. They have no index of their own, so this finds them through their orders.

use axum::response::Response;
use engine::view::{OrderView, RefundView};
use engine::{Query, ShardResponse};
use export::{Period, REFUND_HEADINGS, refund_objects, refund_row};
use futures_util::future::try_join_all;

use super::exports::{Selection, parse_period, period_parameters, timestamp};
use crate::backend_api::ListFilter;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::download::{self, FileOptions, page_deadline};
use crate::handler::openapi::{AuthRequirement, get, parameters};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) fn declare_routes(table: &mut RouteTable) {
    let operation = get("/v1/refunds/export", "export_refunds", "Export refunds")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .description(
            "Has the refunds that have succeeded, each with its tax, in the order of the newest order first.",
        )
        .parameters([parameters::product_group_filter()])
        .parameters(period_parameters("refunds created"))
        .error_codes(&[ErrorCode::NotFound]);
    download::describe(operation).register(table, RouteCategory::Operator, export_refunds);
}

async fn export_refunds(request: ApiRequest) -> Result<Response, Problem> {
    let query =
        request.parse_query(&["group", "since", "before", "format", "timezone", "delimiter", "bom"])?;
    let file_options = FileOptions::parse(&query)?;
    let period = parse_period(&query, &file_options)?;
    let filter = ListFilter { group: query.group()?, ..ListFilter::default() };
    // An order of any age can have a refund in the period.
    let selection = Selection { filter, skipped_shards: Vec::new(), period: Period::default() };

    let context = request.authorize()?;
    let permit = context.downloads.admit()?;
    selection.catch_up_and_check(&context, &request.headers, request.deadline).await?;

    let mut download =
        context.downloads.start(permit, file_options, REFUND_HEADINGS.map(String::from).into()).await?;
    let mut next = Some(None);
    while let Some(after) = next {
        let mut orders;
        (orders, next) = selection.read_page(&context, after).await?;
        orders.retain(|order| order.refunded_amount > 0);
        let refunds = try_join_all(orders.iter().map(|order| read_refunds(&context, order))).await?;

        let all = orders.iter().zip(&refunds).flat_map(|(order, refunds)| refund_objects(order, refunds));
        let in_period = all.filter(|(refund, _)| period.has_time(timestamp(refund.created_at)));
        let objects = Vec::from_iter(in_period.map(|(_, object)| object));
        if !objects.is_empty() {
            download = download.append(objects, |object| Ok(vec![refund_row(&object)])).await?;
        }
    }
    download.into_response("refunds").await
}

async fn read_refunds(context: &HandlerContext, order: &OrderView) -> Result<Vec<RefundView>, Problem> {
    const PAGE_SIZE: u8 = 100;
    let mut refunds = Vec::<RefundView>::new();
    loop {
        let query =
            Query::Refunds { order: order.id, after: refunds.last().map(|last| last.id), limit: PAGE_SIZE };
        let response = context.query(order.id.shard(), query, page_deadline()).await?;
        let ShardResponse::Refunds(page) = response else {
            return Err(Problem::unexpected_response(&response));
        };
        let is_last = page.len() < PAGE_SIZE.into();
        refunds.extend(page);
        if is_last {
            return Ok(refunds);
        }
    }
}
