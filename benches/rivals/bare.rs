//! Baseline that does the minimum work needed to refuse an attempt over HTTP.

use axum::http::{HeaderMap, StatusCode, header};
use axum::{Json, Router};

use super::front::{self, Body, HEAD_BYTES};

/// Returns a router that refuses attempts with responses of `response_bytes`, including headers.
pub(super) fn app(bytes: usize) -> Router {
    let body: &'static str = "x".repeat(bytes.saturating_sub(HEAD_BYTES)).leak();
    front::route(async move |headers: HeaderMap, Json(attempt): Json<Body>| {
        let names =
            ["buyer-id", "idempotency-key"].map(|name| headers.get(name).map_or(0, |value| value.len()));
        let status = if attempt.quantity > 0 && !names.contains(&0) {
            StatusCode::CONFLICT
        } else {
            StatusCode::BAD_REQUEST
        };
        (status, [(header::CONTENT_TYPE, "application/problem+json")], body)
    })
}
