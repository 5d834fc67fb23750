//! Routes that read, stream and adjust a product's stock.

use std::time::Instant;

use api_model::request::{Body, StockAdjustmentBody, Valid};
use api_model::{AdjustmentJson, StockJson};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{AdjustStock, ChangeStock, RecountOptions, StockChange};
use engine::{Command, KeyForCommand, ProductId, ShardResponse, Stock};

use super::edits::required_revision;
use super::reads;
use crate::backend_api::ids;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::etag_precondition::Precondition;
use crate::handler::openapi::{
    AuthRequirement, EVENT_STREAM_MEDIA_TYPE, REPLAYED_HEADER_DOC, get, parameters, post,
};
use crate::handler::responses::{self, json_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};
use crate::reservations::streams;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/products/{id}/stock", "get_stock", "Retrieve a product's stock")
        .requires_auth(AuthRequirement::CatalogReader)
        .json_response::<StockJson>(
            200,
            "Returns the stock from this node's cache, which can be about a second out of date.",
        )
        .register(table, RouteCategory::SharedRead, get_stock);
    get("/v1/products/{id}/stock/stream", "watch_stock", "Stream a product's stock")
        .requires_auth(AuthRequirement::CatalogReader)
        .description(
            "Streams server-sent events named `stock`, each containing the stock object. The first \
             event is sent immediately. After that, at most ten are sent per second, always with the \
             latest values. In a browser, open the product's `stream_url`.",
        )
        .accepts_stream_ticket()
        .raw_response(EVENT_STREAM_MEDIA_TYPE, "Returns an event stream.")
        .register(table, RouteCategory::SharedRead, streams::stream_stock);
    post("/v1/products/{id}/stock-adjustments", "adjust_stock", "Adjust a product's stock")
        .requires_auth(AuthRequirement::Role(Role::Stock))
        .requires_idempotency_key()
        .parameters([parameters::if_match_header()])
        .request_body::<StockAdjustmentBody>()
        .json_response::<AdjustmentJson>(201, "Returns the adjustment and the resulting stock.")
        .response_headers(&[REPLAYED_HEADER_DOC])
        .error_codes(&[ErrorCode::PreconditionFailed, ErrorCode::StockCommitted, ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, adjust_stock);
}

async fn get_stock(PathId(id): PathId<ProductId>, request: ApiRequest) -> Result<Response, Problem> {
    let (context, sees_hidden) = request.authorize_catalog_read()?;
    let stock = reads::read_stock(&context, &id, sees_hidden, request.deadline).await?;
    Ok(json_response(StatusCode::OK, &stock))
}

/// Adds units to the stock, removes units from it, or sets it to a given number.
async fn adjust_stock(
    PathId(product): PathId<ProductId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let body = request.parse_body::<StockAdjustmentBody>().await?;
    let change = to_stock_change(&body)?;
    let idempotency_key = IdempotencyKey::from_required_header(&request.headers)?;
    let precondition = Precondition::from_headers(&request.headers)?;
    let (context, operator) = request.authorize_operator()?;
    let key = idempotency_key.into_scoped(
        operator.role.idempotency_namespace(),
        format!("POST /v1/products/{product}/stock-adjustments"),
    );

    let as_sent = ChangeStock {
        id: ids::new_adjustment_id(context.shard_of(&product)),
        product: product.clone(),
        change,
        reason: body.reason.clone(),
        extension: RecountOptions {
            allows_shortfall: body.allow_shortfall == Some(true),
            deducts_sales: body.deduct_sales == Some(true),
            protects_payments: body.protect_payments == Some(true),
        },
        expected_sold: body.expected_sold,
        if_revision: required_revision(&context, &product, request.deadline, &precondition).await?,
    };
    let has_lanes = context.backend.shard_client.lane_count(&product) > 1;
    if has_lanes && body.delta.is_some() && as_sent.extension != RecountOptions::default() {
        let detail = "for a product with lanes, `delta` takes neither `allow_shortfall` nor `protect_payments`; send a count instead";
        return Err(Problem::new(ErrorCode::Conflict, detail));
    }

    let adjustment = with_defaults(&context, &body, as_sent.clone(), request.deadline).await?;
    // The key covers only what the client has sent, because the defaults can differ for a retry.
    let key = KeyForCommand { key, command: Box::new(to_command(as_sent.clone())) };
    let submission = (to_command(adjustment.clone()), key);
    let output =
        context.submit_stock_adjustment(&product, adjustment.change, submission, request.deadline).await?;
    let ShardResponse::Adjustment(result) = output.response else {
        return Err(Problem::unexpected_response(&output.response));
    };

    let json = AdjustmentJson { warnings: warnings(&as_sent, &result.stock), ..(&*result).into() };
    Ok(responses::with_replayed_header(json_response(StatusCode::CREATED, &json), output.replayed))
}

/// A refused count would leave the old stock on sale. A refused `delta` instead tells its sender that the units are
/// taken, which a shop that moves them to another channel must learn.
async fn with_defaults(
    context: &HandlerContext,
    body: &Valid<StockAdjustmentBody>,
    mut adjustment: ChangeStock,
    deadline: Instant,
) -> Result<ChangeStock, Problem> {
    let mut deducts_sales = body.deduct_sales.unwrap_or(body.on_hand.is_some());
    if let Some(on_hand) = body.on_hand.filter(|_| body.deduct_sales.is_none()) {
        // A count that leaves out more units than are sold may include any of them. It is applied only to lower the stock.
        let stock = context.read_product(&adjustment.product, deadline).await?.stock;
        if body.expected_sold > Some(stock.sold) {
            deducts_sales = false;
            let total = catalog::ambiguous_total(on_hand.cast_signed(), stock.held, stock.sold);
            if total < stock.counted_total() {
                adjustment.change = StockChange::Total(total);
                adjustment.expected_sold = None;
            }
        }
    }

    let allows_shortfall = body.allow_shortfall.unwrap_or(body.delta.is_none());
    let protects_payments = body.protect_payments.unwrap_or(allows_shortfall);
    Ok(ChangeStock {
        extension: RecountOptions { allows_shortfall, deducts_sales, protects_payments },
        ..adjustment
    })
}

/// Stored idempotency keys cover `AdjustStock` wherever it can express the request.
fn to_command(adjustment: ChangeStock) -> Command {
    let has_conditions = adjustment.expected_sold.is_some() || adjustment.if_revision.is_some();
    match adjustment.change {
        StockChange::Delta(delta) if !has_conditions && adjustment.extension == RecountOptions::default() => {
            let ChangeStock { id, product, reason, .. } = adjustment;
            Command::AdjustStock(AdjustStock { id, product, delta, reason })
        }
        _ => Command::ChangeStock(Box::new(adjustment)),
    }
}

/// `stock` is the adjustment's result, which a retry gets too.
fn warnings(adjustment: &ChangeStock, stock: &Stock) -> Vec<String> {
    let mut warnings = Vec::new();
    let sold = stock.sold;
    if let Some(expected) = adjustment.expected_sold.filter(|&expected| expected > sold) {
        warnings.push(format!(
            "`expected_sold` ({expected}) is above the units sold ({sold}), so the stock may be wrong; send the sold \
             units of this product that the count leaves out"
        ));
    }

    let missing =
        adjustment.counted_total(sold).map_or(0, |total| stock.counted_total().saturating_sub(total));
    if missing > 0 {
        let remedy = match stock.held {
            0 => "supply them later, or refund them without a restock".to_owned(),
            _ => format!(
                "run `flashsale product pause {} --cancel-holds`, send the count again, and resume the product",
                adjustment.product
            ),
        };
        warnings.push(format!(
            "the free units are off sale, but {missing} of those that are held or sold do not exist, and a product with \
             lanes sells them again when they come back; {remedy}"
        ));
    }
    warnings
}

fn to_stock_change(body: &Valid<StockAdjustmentBody>) -> Result<StockChange, Problem> {
    StockAdjustmentBody::check_field(
        "deduct_sales",
        body.deduct_sales != Some(true) || body.on_hand.is_some(),
    )?;

    match (body.delta, body.total, body.on_hand) {
        (Some(delta), None, None) => Ok(StockChange::Delta(delta)),
        (None, Some(total), None) => Ok(StockChange::Total(total)),
        (None, None, Some(_)) if body.expected_sold.is_none() => Err(Problem::invalid_request(
            "`on_hand` requires `expected_sold`, the sold units that the count leaves out; without it, sold units could \
             go on sale again",
        )),
        (None, None, Some(units)) => Ok(StockChange::OnHand(units)),
        _ => Err(Problem::invalid_request("provide exactly one of `delta`, `total` and `on_hand`")),
    }
}
