//! The axum front end shared by the baselines, which are the reservation servers that the benchmarks compare
//! with flashsale.

use std::fmt::Write;
use std::time::{Duration, UNIX_EPOCH};

use axum::extract::{FromRequest, Request};
use axum::handler::Handler;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use serde::Deserialize;
use uuid::Uuid;

/// Approximate size of axum's status line and headers.
pub(super) const RESPONSE_HEADER_BYTES: usize = 127;
/// Retry policy for connecting to a database that has just been started.
const CONNECT_ATTEMPTS_MAX: u32 = 1_000;
const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(10);

/// The body of a reservation request.
#[derive(Deserialize)]
pub(super) struct ReserveRequestBody {
    pub(super) quantity: u32,
}

/// A parsed reservation request, with the same inputs that flashsale receives.
pub(super) struct ReserveRequest {
    pub(super) buyer: String,
    pub(super) idempotency_key: String,
    pub(super) quantity: u32,
    /// The id that the hold gets if the request is granted.
    pub(super) hold_id: String,
}

impl<S: Send + Sync> FromRequest<S> for ReserveRequest {
    type Rejection = StatusCode;

    async fn from_request(request: Request, state: &S) -> Result<ReserveRequest, StatusCode> {
        let buyer = required_header(request.headers(), "buyer-id")?;
        let idempotency_key = required_header(request.headers(), "idempotency-key")?;
        let Json(ReserveRequestBody { quantity }) =
            Json::from_request(request, state).await.map_err(|_| StatusCode::BAD_REQUEST)?;
        Ok(ReserveRequest { buyer, idempotency_key, quantity, hold_id: new_hold_id().to_string() })
    }
}

/// `Uuid::now_v7` would make a system call, which flashsale avoids too.
pub(super) fn new_hold_id() -> Uuid {
    let now_ms = u64::try_from(UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap();
    uuid::Builder::from_unix_timestamp_millis(now_ms, &rand::random()).into_uuid()
}

fn required_header(headers: &HeaderMap, name: &str) -> Result<String, StatusCode> {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    value.map(str::to_owned).ok_or(StatusCode::BAD_REQUEST)
}

impl ReserveRequest {
    /// Builds the response from `db_result`, which is a hold id or a refusal reason. A success response is
    /// padded to `response_bytes`, including its headers.
    pub(super) fn build_response(&self, db_result: &str, response_bytes: usize) -> Response {
        if Uuid::try_parse(db_result).is_err() {
            return (StatusCode::CONFLICT, db_result.to_owned()).into_response();
        }
        let mut body = String::with_capacity(response_bytes);
        write_hold(
            &mut body,
            db_result,
            &self.buyer,
            self.quantity,
            response_bytes.saturating_sub(RESPONSE_HEADER_BYTES),
        );
        (StatusCode::CREATED, [(header::CONTENT_TYPE, "application/json")], body).into_response()
    }
}

/// Appends a hold as a JSON object, padded so that `body` has a length of `padded_len`.
pub(super) fn write_hold(body: &mut String, id: &str, buyer: &str, quantity: u32, padded_len: usize) {
    write!(
        body,
        r#"{{"id":"{id}","product":"sample","buyer":"{buyer}","quantity":{quantity},"status":"held","more":""#
    )
    .unwrap();
    body.push_str(&"x".repeat(padded_len.saturating_sub(body.len() + 2)));
    body.push_str("\"}");
}

/// Returns a router with only the non-batch reservation endpoint.
pub(super) fn reservation_router<T: 'static>(handler: impl Handler<T, ()>) -> Router {
    Router::new().route("/v1/products/{id}/reservations", post(handler))
}

/// Connects to a database, retrying while it starts up.
pub(super) async fn connect_with_retry<T, E: std::fmt::Debug>(connect: impl AsyncFn() -> Result<T, E>) -> T {
    for _ in 1..CONNECT_ATTEMPTS_MAX {
        if let Ok(connection) = connect().await {
            return connection;
        }
        tokio::time::sleep(CONNECT_RETRY_DELAY).await;
    }
    connect().await.unwrap()
}
