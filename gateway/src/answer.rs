//! Converts engine results to HTTP responses.

use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::Response;
use engine::Answer;
use engine::view::{Adjustment, OrderView, ProductView, RefundView, ReservationView};

use crate::problem::Problem;
use crate::streams::Signer;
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
pub(crate) fn located(mut response: Response, path: &str) -> Response {
    // Paths consist of ids, which contain only valid header characters.
    if let Ok(value) = HeaderValue::from_str(path) {
        response.headers_mut().insert(header::LOCATION, value);
    }
    response
}

/// Returns a product response, with the revision as its `ETag`.
pub(crate) fn product(status: StatusCode, product: &ProductView, signer: &Signer<'_>) -> Response {
    let mut response = json(status, &ProductJson::of(product, signer));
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
    signer: &Signer<'_>,
) -> Response {
    json(status, &ReservationJson::of(reservation, audience, signer))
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
pub(crate) fn expect_product(answer: Answer) -> Result<(Box<ProductView>, bool), Problem> {
    match answer {
        Answer::Product(product, created) => Ok((product, created)),
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn expect_reservation(answer: Answer) -> Result<Box<ReservationView>, Problem> {
    match answer {
        Answer::Reservation(reservation) => Ok(reservation),
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn expect_order(answer: Answer) -> Result<Box<OrderView>, Problem> {
    match answer {
        Answer::Order(order) => Ok(order),
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn expect_refund(answer: Answer) -> Result<Box<RefundView>, Problem> {
    match answer {
        Answer::Refund(refund) => Ok(refund),
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn expect_adjustment(answer: Answer) -> Result<Box<Adjustment>, Problem> {
    match answer {
        Answer::Adjustment(adjustment) => Ok(adjustment),
        other => Err(unexpected(&other)),
    }
}

/// Returns the problem for an engine result of an unexpected variant.
pub(crate) fn unexpected(answer: &Answer) -> Problem {
    if *answer == Answer::Nothing {
        // The idempotency record still exists, but the object it refers to is no longer retained.
        return Problem::not_found();
    }
    tracing::error!(?answer, "engine returned an unexpected result variant");
    Problem::internal()
}
