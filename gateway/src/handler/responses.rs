//! Converts the results of commands and queries to HTTP responses.

use api_model::{OrderJson, ProductJson};
use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use engine::ShardResponse;
use engine::access::{AccessView, EntryView};
use engine::view::{OrderView, ProductView, ReservationView};
use serde::Serialize;

use super::context::HandlerContext;
use super::stream_ticket::StreamUrlSigner;
use crate::http::identity::ResponseAudience;
use crate::http::json::to_json_bytes;
use crate::http::problem::Problem;

const IDEMPOTENT_REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");

pub(crate) const CACHE_FOR_A_SECOND: HeaderValue = HeaderValue::from_static("public, max-age=1");

/// Returns a JSON response. It is marked `no-store` because its content depends on the caller.
pub(crate) fn json_response(status: StatusCode, value: &impl Serialize) -> Response {
    serialized_json_response(status, to_json_bytes(value))
}

pub(crate) fn serialized_json_response(status: StatusCode, json: serde_json::Result<Bytes>) -> Response {
    let body = match json {
        Ok(body) => body,
        Err(error) => {
            tracing::error!(%error, "failed to serialize a JSON response");
            return Problem::internal().into_response();
        }
    };
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Returns a JSON response that is the same for every caller, so that shared caches may store it.
pub(crate) fn cacheable_json_response(body: Bytes, cache_control: HeaderValue) -> Response {
    let content_type = HeaderValue::from_static("application/json");
    ([(header::CONTENT_TYPE, content_type), (header::CACHE_CONTROL, cache_control)], Body::from(body))
        .into_response()
}

pub(crate) fn no_content_response() -> Response {
    (StatusCode::NO_CONTENT, [(header::CACHE_CONTROL, HeaderValue::from_static("no-store"))]).into_response()
}

/// Sets `Idempotent-Replayed: true` if the response repeats the result stored for an idempotency key.
pub(crate) fn with_replayed_header(mut response: Response, replayed: bool) -> Response {
    if replayed {
        response.headers_mut().insert(IDEMPOTENT_REPLAYED, HeaderValue::from_static("true"));
    }
    response
}

pub(crate) fn with_location(mut response: Response, path: &str) -> Response {
    // Paths consist of ids, which contain only valid header characters.
    if let Ok(value) = HeaderValue::from_str(path) {
        response.headers_mut().insert(header::LOCATION, value);
    }
    response
}

/// Returns a product response. Its `ETag` is the product's revision number.
pub(crate) fn product_response(
    status: StatusCode,
    product: &ProductView,
    signer: &StreamUrlSigner<'_>,
) -> Response {
    let mut response = json_response(status, &ProductJson::new(product, signer.stock_url(product)));
    if let Ok(tag) = HeaderValue::from_str(&format!("\"{}\"", product.revision)) {
        response.headers_mut().insert(header::ETAG, tag);
    }
    response
}

/// Extracts the product and whether it was just created.
pub(crate) fn expect_product(response: ShardResponse) -> Result<(Box<ProductView>, bool), Problem> {
    match response {
        ShardResponse::Product(product, created) => Ok((product, created)),
        other => Err(Problem::unexpected_response(&other)),
    }
}

pub(crate) fn expect_reservation(response: ShardResponse) -> Result<Box<ReservationView>, Problem> {
    match response {
        ShardResponse::Reservation(reservation) => Ok(reservation),
        other => Err(Problem::unexpected_response(&other)),
    }
}

/// Extracts the settings and state that determine how a product group is sold: openly, by queue or by
/// draw.
pub(crate) fn expect_access(response: ShardResponse) -> Result<Box<AccessView>, Problem> {
    match response {
        ShardResponse::Access(access) => Ok(access),
        other => Err(Problem::unexpected_response(&other)),
    }
}

/// Extracts a buyer's entry in a queue, waitlist or draw.
pub(crate) fn expect_access_entry(response: ShardResponse) -> Result<Box<EntryView>, Problem> {
    match response {
        ShardResponse::Entry(entry) => Ok(entry),
        other => Err(Problem::unexpected_response(&other)),
    }
}

pub(crate) fn expect_sale(response: ShardResponse) -> Result<engine::sale::SaleView, Problem> {
    match response {
        ShardResponse::Sale(sale) => Ok(*sale),
        other => Err(Problem::unexpected_response(&other)),
    }
}

/// Returns an order without what only the shop may see, unless the shop asks.
pub(crate) fn order_json(
    context: &HandlerContext,
    order: &OrderView,
    audience: ResponseAudience,
) -> OrderJson {
    let mut json = OrderJson::from(order);
    let products = [&order.product].into_iter().chain(order.more_lines.iter().map(|line| &line.product));
    for (line, id) in json.lines.iter_mut().zip(products) {
        let product = context.backend.shard_client.cached_product(id);
        line.name = product.map(|product| product.name_at(order.bought_at(id)).to_string());
    }

    match audience {
        ResponseAudience::Buyer => json.for_buyer(),
        ResponseAudience::Observer => json,
    }
}
