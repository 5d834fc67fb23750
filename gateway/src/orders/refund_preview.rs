//! The route that says what a refund would do.

use std::time::Instant;

use api_model::request::RefundBody;
use api_model::schemas;
use axum::http::StatusCode;
use axum::response::Response;
use engine::line_refunds::{self, LinePreview};
use engine::view::RefundView;
use engine::{InvalidField, OrderId, Query, Refusal, ShardResponse};
use serde::Serialize;
use utoipa::ToSchema;

use super::refund_body::to_refund;
use super::routes::{read_changeable_order, set_amount_step};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, ResponseObject, post};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

const PAGE_SIZE: u8 = 100;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    post("/v1/orders/{id}/refunds/preview", "preview_refund", "Preview a refund")
        .requires_auth(AuthRequirement::SupportOrService)
        .description("Changes nothing. It assumes that the order's pending refunds succeed.")
        .request_body::<RefundBody>()
        .json_response::<RefundPreviewJson>(200, "Returns what the same request to create a refund would do.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::SharedChange, preview_refund);
}

/// What a refund would do.
#[derive(Serialize, ToSchema)]
#[schema(as = RefundPreview)]
struct RefundPreviewJson {
    amount: u64,
    #[schema(schema_with = schemas::currency)]
    currency: String,
    /// What is left to refund before this refund.
    refundable_amount: u64,
    /// The units that would go back on sale.
    restocked_quantity: u32,
    /// The refunded lines, in the order's sequence.
    lines: Vec<LinePreviewJson>,
}

/// What a refund would do to the stock of one product.
#[derive(Serialize, ToSchema)]
#[schema(as = RefundPreviewLine)]
struct LinePreviewJson {
    product_id: String,
    /// The units that would go back on sale.
    restocked_quantity: u32,
    /// The highest `restock_quantity` for this line.
    restockable_quantity: u32,
}

impl From<&LinePreview> for LinePreviewJson {
    fn from(line: &LinePreview) -> LinePreviewJson {
        LinePreviewJson {
            product_id: line.product.to_string(),
            restocked_quantity: line.restocked_units,
            restockable_quantity: line.restockable_units,
        }
    }
}

impl ResponseObject for RefundPreviewJson {}

async fn preview_refund(PathId(id): PathId<OrderId>, mut request: ApiRequest) -> Result<Response, Problem> {
    let mut refund = to_refund(request.parse_body::<RefundBody>().await?, id)?;
    let (context, operator) = request.authorize_operator()?;
    let shard = context.check_shard_exists(id.shard())?;

    let order = read_changeable_order(&context, &operator, id, request.deadline).await?;
    let refunds = read_refunds(&context, id, request.deadline).await?;
    set_amount_step(&context, &order, &mut refund);
    let rules = context.backend.shard_client.state_machine_version(shard);
    let preview = line_refunds::preview(&order, &refunds, &refund, rules)?;

    let amount = refund.amount.filter(|_| !refund.extension.is_amount_expected).unwrap_or(preview.amount);
    let is_only_an_amount = refund.lines.is_none() && amount < preview.refundable_amount;
    if amount > preview.refundable_amount || (is_only_an_amount && amount == 0) {
        return Err(Refusal::Invalid(InvalidField::Amount { expected: preview.refundable_amount }).into());
    }
    if is_only_an_amount && refund.restock {
        return Err(Refusal::Invalid(InvalidField::Restock).into());
    }

    let json = RefundPreviewJson {
        amount,
        currency: order.price.currency.to_string(),
        refundable_amount: preview.refundable_amount,
        restocked_quantity: preview.lines.iter().map(|line| line.restocked_units).sum(),
        lines: preview.lines.iter().map(LinePreviewJson::from).collect(),
    };
    Ok(json_response(StatusCode::OK, &json))
}

async fn read_refunds(
    context: &HandlerContext,
    order: OrderId,
    deadline: Instant,
) -> Result<Vec<RefundView>, Problem> {
    let mut refunds = Vec::<RefundView>::new();
    loop {
        let query = Query::Refunds { order, after: refunds.last().map(|last| last.id), limit: PAGE_SIZE };
        let response = context.query(order.shard(), query, deadline).await?;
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
