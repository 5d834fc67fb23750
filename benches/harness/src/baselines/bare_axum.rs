//! A benchmark baseline: an HTTP server that does the minimum work needed to refuse a reservation request.

use axum::http::{HeaderMap, StatusCode, header};
use axum::{Json, Router};

use super::frontend::{self, RESPONSE_HEADER_BYTES, ReserveRequestBody};

/// Returns a router that refuses every request with a response of `response_bytes`, including headers.
pub(super) fn router(response_bytes: usize) -> Router {
    let body: &'static str = "x".repeat(response_bytes.saturating_sub(RESPONSE_HEADER_BYTES)).leak();
    frontend::reservation_router(async move |headers: HeaderMap, Json(request): Json<ReserveRequestBody>| {
        let header_lens =
            ["buyer-id", "idempotency-key"].map(|name| headers.get(name).map_or(0, |value| value.len()));
        let status = if request.quantity > 0 && !header_lens.contains(&0) {
            StatusCode::CONFLICT
        } else {
            StatusCode::BAD_REQUEST
        };
        (status, [(header::CONTENT_TYPE, "application/problem+json")], body)
    })
}
