//! `POST /v1/reservations/batch` runs many reservation attempts in one HTTP request. Each attempt takes the
//! same steps as a request to the non-batch endpoint. The attempts share only the HTTP exchange, the
//! authentication and the call to each shard.

use std::time::Instant;

use api_model::request::BatchBody;
use api_model::schemas;
use axum::body::Bytes;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::Response;
use telemetry::traces::Span;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::coop::unconstrained;
use utoipa::openapi::{Object, Type};

use super::batch_body::{BatchAttempt, BatchAttempts, BatchItem, split_attempts};
use super::batch_json::BatchResultsJson;
use super::batch_runner::{BatchRunner, Outcomes};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{HandlerContext, with_deadline};
use crate::handler::openapi::{AuthRequirement, parameters, post};
use crate::handler::responses;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::body;
use crate::http::limits::SMALL_BODY_BYTES_MAX;
use crate::http::problem::{Problem, ProblemVerbosity};

pub(super) const BATCH_RESERVATION_PATH: &str = "/v1/reservations/batch";

const BODY_BYTES_MAX: usize = 8 << 20;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    post(BATCH_RESERVATION_PATH, "reserve_batch", "Create reservations in a batch")
        .requires_auth(AuthRequirement::ShopBackend)
        .description(
            "Runs up to 1,000 attempts, each as if it were a separate request to create a reservation. An \
             attempt has the same limits and idempotency scope, so you can retry it through either route. \
             The body can have up to 8 MiB.",
        )
        .parameters([parameters::optional_query_parameter(
            "problems",
            error_response_style_schema(),
            "With `full`, each failed result also has `type`, `title` and `detail`.",
        )])
        .parameters([parameters::optional_header(
            "Prefer",
            Object::with_type(Type::String),
            "With `return=minimal`, a granted attempt's result has only ids and the hold's deadline.",
        )])
        .request_body::<BatchBody>()
        .json_response::<BatchResultsJson>(
            200,
            "Returns the result of each attempt, even if all of them failed.",
        )
        .register(table, RouteCategory::Shop, reserve_batch);
}

async fn reserve_batch(mut request: ApiRequest) -> Result<Response, Problem> {
    // Unlike the non-batch endpoint, authorize before reading the body, because the body is large.
    let (context, role) = request.authorize_batch()?;
    let problem_style = match request.parse_query(&["problems"])?.get("problems") {
        None | Some("compact") => ProblemVerbosity::Compact,
        Some("full") => ProblemVerbosity::Full,
        Some(_) => return Err(Problem::invalid_field("problems", "\"compact\" or \"full\"")),
    };
    body::check_json_content_type(&request.headers)?;
    let is_minimal = prefers_minimal(&request.headers);

    // The batch must start within the first half of the request timeout. If it started later, its attempts
    // could time out with unknown outcomes.
    let deadline = request.deadline;
    let start_by = request.deadline - context.request_timeout / 2;
    request.deadline = start_by;
    let (bytes, body_permit) = read_body(&context, &mut request).await?;
    let (attempts, _attempts_permit) = parse_attempts(&context, &bytes, start_by).await?;
    if let Some(span) = Span::current() {
        span.set_attribute("attempts", i64::try_from(attempts.len()).unwrap_or(i64::MAX));
    }

    let batch = BatchRunner { context: &context, role, client_ip: request.client_ip, deadline, is_minimal };
    let mut outcomes = Outcomes::new(&context, attempts.len());
    // Without `unconstrained`, tokio's cooperative budget would allow only 128 shard replies per poll.
    with_deadline(deadline, unconstrained(batch.run(attempts, &mut outcomes))).await;
    drop(bytes);
    let signer = context.stream_url_signer(context.credential(&request));
    let json = outcomes.finish().to_json(problem_style, is_minimal, &signer);
    let json =
        json.map(|json| Bytes::from_owner(CountedResponse { json: json.into(), _permit: body_permit }));
    let mut response = responses::serialized_json_response(StatusCode::OK, json);
    if is_minimal {
        response.headers_mut().insert("preference-applied", HeaderValue::from_static("return=minimal"));
    }
    Ok(response)
}

/// Waits for room for the attempts before it parses them, because they then take more memory than the body.
async fn parse_attempts<'a>(
    context: &HandlerContext,
    bytes: &'a [u8],
    deadline: Instant,
) -> Result<(BatchAttempts<'a>, OwnedSemaphorePermit), Problem> {
    let count_max = BatchAttempt::count_max(bytes);
    if let Some(mut permit) = context.batch_capacity.wait_for_attempts(count_max, deadline).await
        && let Some(attempts) = BatchAttempt::parse_well_formed(bytes, count_max, context.body_bytes_max)
    {
        drop(permit.split(permit.num_permits().saturating_sub(attempts.len())));
        return Ok((attempts, permit));
    }
    let attempts = split_attempts(bytes)?;
    let permit = context.batch_capacity.acquire_attempts(attempts.len(), deadline).await?;
    let parse = |item| BatchItem::Other(Box::new(BatchAttempt::parse(item, context.body_bytes_max)));
    Ok((attempts.into_iter().map(parse).collect(), permit))
}

/// Reads the first `return` preference (RFC 7240). Other preferences are ignored, as that requires.
fn prefers_minimal(headers: &HeaderMap) -> bool {
    let values = headers.get_all("prefer").into_iter().filter_map(|value| value.to_str().ok());
    let mut preferences =
        values.flat_map(|value| value.split(',')).filter_map(|it| it.split(';').next()?.split_once('='));
    let preference = preferences.find(|(name, _)| name.trim().eq_ignore_ascii_case("return"));
    preference.is_some_and(|(_, value)| value.trim().trim_matches('"').eq_ignore_ascii_case("minimal"))
}

/// Waits for room for the body, and reads it. A body of unknown length counts as small until it outgrows that.
async fn read_body(
    context: &HandlerContext,
    request: &mut ApiRequest,
) -> Result<(Bytes, OwnedSemaphorePermit), Problem> {
    let declared_bytes = request.body_length();
    let deadline = request.deadline;
    let acquire =
        |bytes: usize| context.batch_capacity.acquire_body_bytes(bytes.min(BODY_BYTES_MAX), deadline);
    let mut permit = acquire(declared_bytes.unwrap_or(SMALL_BODY_BYTES_MAX)).await?;
    if declared_bytes.is_none() && request.is_body_longer_than(SMALL_BODY_BYTES_MAX).await? {
        permit = acquire(BODY_BYTES_MAX).await?;
    }
    let bytes = request.read_raw_body(BODY_BYTES_MAX).await?;
    drop(permit.split(permit.num_permits().saturating_sub(bytes.len())));
    Ok((bytes, permit))
}

/// A response repeats the request's metadata, so it keeps the request's share of memory until it is sent.
struct CountedResponse {
    json: Box<[u8]>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for CountedResponse {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}

fn error_response_style_schema() -> Object {
    schemas::string().enum_values(Some(["compact", "full"])).build()
}
