//! Routes that read, stream and adjust a product's stock.

use api_model::request::{Body, StockAdjustmentBody, Valid};
use api_model::{AdjustmentJson, StockJson};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{AdjustStock, ChangeStock, RecountOptions, StockChange};
use engine::{Command, ProductId, ShardResponse};

use super::edits::required_revision;
use super::reads;
use crate::backend_api::ids;
use crate::handler::api_request::ApiRequest;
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
    let Valid::<StockAdjustmentBody> { expected_sold, reason, .. } = body;
    let options = RecountOptions {
        allows_shortfall: body.allow_shortfall,
        deducts_sales: body.deduct_sales,
        protects_payments: body.protect_payments,
    };

    let idempotency_key = IdempotencyKey::from_required_header(&request.headers)?;
    let precondition = Precondition::from_headers(&request.headers)?;
    let (context, operator) = request.authorize_operator()?;
    let scoped_key = idempotency_key.into_scoped(
        operator.role.idempotency_namespace(),
        format!("POST /v1/products/{product}/stock-adjustments"),
    );

    let has_options = options != RecountOptions::default();
    if has_options
        && context.backend.shard_client.cached_product(&product).is_some_and(|it| it.terms.lane_count > 1)
    {
        let detail = "a product with lanes takes none of `allow_shortfall`, `deduct_sales` and `protect_payments`; pause it, and adjust it without them";
        return Err(Problem::new(ErrorCode::Conflict, detail));
    }

    let if_revision = required_revision(&context, &product, request.deadline, &precondition).await?;
    let id = ids::new_adjustment_id(context.shard_of(&product));
    let command = match (change, expected_sold, if_revision) {
        // Prefer the older `AdjustStock` command, because nodes that are not upgraded yet support it. Such a
        // node may also have handled the first try of this request, and a retry matches the stored
        // idempotency record only if it uses the same command.
        (StockChange::Delta(delta), None, None) if !has_options => {
            Command::AdjustStock(AdjustStock { id, product: product.clone(), delta, reason })
        }
        _ => Command::ChangeStock(Box::new(ChangeStock {
            id,
            product: product.clone(),
            change,
            reason,
            extension: options,
            expected_sold,
            if_revision,
        })),
    };

    let output =
        context.submit_stock_adjustment(&product, change, (command, scoped_key), request.deadline).await?;
    let ShardResponse::Adjustment(adjustment) = output.response else {
        return Err(Problem::unexpected_response(&output.response));
    };

    let mut json = AdjustmentJson::from(&*adjustment);
    let sold = json.stock.sold;
    if let Some(expected) = expected_sold.filter(|&expected| options.deducts_sales && expected > sold) {
        json.warnings.push(format!(
            "no sale was deducted, because `expected_sold` ({expected}) is above the units sold ({sold}); send the \
             sold units that the count leaves out"
        ));
    }
    Ok(responses::with_replayed_header(json_response(StatusCode::CREATED, &json), output.replayed))
}

fn to_stock_change(body: &Valid<StockAdjustmentBody>) -> Result<StockChange, Problem> {
    StockAdjustmentBody::check_field("deduct_sales", !body.deduct_sales || body.on_hand.is_some())?;

    match (body.delta, body.total, body.on_hand) {
        (Some(delta), None, None) => Ok(StockChange::Delta(delta)),
        (None, Some(total), None) => Ok(StockChange::Total(total)),
        (None, None, Some(_)) if body.expected_sold.is_none() => Err(Problem::invalid_request(
            "`on_hand` requires `expected_sold`, the `sold` value at the time of the count; without it, units sold \
             since the count would go on sale again",
        )),
        (None, None, Some(units)) => Ok(StockChange::OnHand(units)),
        _ => Err(Problem::invalid_request("provide exactly one of `delta`, `total` and `on_hand`")),
    }
}
