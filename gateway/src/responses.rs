//! Converts engine results to HTTP responses.

use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::Response;
use engine::ShardResponse;
use engine::view::{Adjustment, OrderView, ProductView, RefundView, ReservationView};

use crate::problem::Problem;
use crate::streams::UrlSigner;
use crate::view::{AdjustmentJson, Audience, OrderJson, ProductJson, RefundJson, ReservationJson, json};

const IDEMPOTENT_REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");

/// Sets `Idempotent-Replayed: true` if the response is a replay of a stored result.
pub(crate) fn replayed(mut response: Response, replayed: bool) -> Response {
    if replayed {
        response.headers_mut().insert(IDEMPOTENT_REPLAYED, HeaderValue::from_static("true"));
    }
    response
}

/// Sets the `Location` header.
pub(crate) fn with_location(mut response: Response, path: &str) -> Response {
    // Paths consist of ids, which contain only valid header characters.
    if let Ok(value) = HeaderValue::from_str(path) {
        response.headers_mut().insert(header::LOCATION, value);
    }
    response
}

/// Returns a product response, with the revision as its `ETag`.
pub(crate) fn product(status: StatusCode, product: &ProductView, signer: &UrlSigner<'_>) -> Response {
    let mut response = json(status, &ProductJson::new(product, signer));
    if let Ok(tag) = HeaderValue::from_str(&format!("\"{}\"", product.revision)) {
        response.headers_mut().insert(header::ETAG, tag);
    }
    response
}

/// Returns a reservation response with the fields that `audience` may see.
pub(crate) fn reservation(
    status: StatusCode,
    reservation: &ReservationView,
    audience: Audience,
    signer: &UrlSigner<'_>,
) -> Response {
    json(status, &ReservationJson::new(reservation, audience, signer))
}

pub(crate) fn order(status: StatusCode, order: &OrderView) -> Response {
    json(status, &OrderJson::from(order))
}

pub(crate) fn refund(status: StatusCode, refund: &RefundView) -> Response {
    json(status, &RefundJson::from(refund))
}

pub(crate) fn adjustment(status: StatusCode, adjustment: &Adjustment) -> Response {
    json(status, &AdjustmentJson::from(adjustment))
}

/// Extracts the product and whether it was just created.
pub(crate) fn expect_product(answer: ShardResponse) -> Result<(Box<ProductView>, bool), Problem> {
    match answer {
        ShardResponse::Product(product, created) => Ok((product, created)),
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn expect_reservation(answer: ShardResponse) -> Result<Box<ReservationView>, Problem> {
    match answer {
        ShardResponse::Reservation(reservation) => Ok(reservation),
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn expect_order(answer: ShardResponse) -> Result<Box<OrderView>, Problem> {
    match answer {
        ShardResponse::Order(order) => Ok(order),
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn expect_refund(answer: ShardResponse) -> Result<Box<RefundView>, Problem> {
    match answer {
        ShardResponse::Refund(refund) => Ok(refund),
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn expect_adjustment(answer: ShardResponse) -> Result<Box<Adjustment>, Problem> {
    match answer {
        ShardResponse::Adjustment(adjustment) => Ok(adjustment),
        other => Err(unexpected(&other)),
    }
}

/// Returns the problem for an engine result of an unexpected variant.
pub(crate) fn unexpected(answer: &ShardResponse) -> Problem {
    if *answer == ShardResponse::Empty {
        // The idempotency record still exists, but the object it refers to is no longer retained.
        return Problem::not_found();
    }
    tracing::error!(?answer, "engine returned an unexpected result variant");
    Problem::internal()
}
