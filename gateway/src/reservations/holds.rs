//! Routes that create, read and cancel reservations. An "attempt" is one request to reserve units.

use std::net::IpAddr;
use std::time::Instant;

use api_model::request::ReservationBody;
use api_model::schemas;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use engine::command::Cancel;
use engine::view::{ReservationStatus, ReservationView};
use engine::{Command, ProductId, Query, ReservationId};
use utoipa::openapi::Response as OpenApiResponse;

use super::deferred_signatures::TokenAttempt;
use super::hold_body::ReservationFields;
use super::json::{ReservationJson, reservation_response};
use super::requester::shop_role;
use super::steps::{
    self, AdmittedBuyerRequest, AttemptKind, ReservationAttempt, SUCCESS_HEADER_DOCS, record_and_respond,
    submit_attempt,
};
use super::{lists, streams};
use crate::handler::accounts::Owned;
use crate::handler::api_request::ApiRequest;
use crate::handler::bot_challenge::{ChallengeScope, SolutionSource};
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, EVENT_STREAM_MEDIA_TYPE, delete, get, parameters};
use crate::handler::responses;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::body::{self, BodyLimits, RequestBody};
use crate::http::header::{Headers, ScannedHeaders};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::{AttemptCaller, ResponseAudience};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) const CREATE_RESERVATION_PATH: &str = "/v1/products/{id}/reservations";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    steps::attempt_operation(CREATE_RESERVATION_PATH, "reserve", "Create a reservation")
        .description(
            "Holds units for the buyer for the product's `hold_seconds`. If the buyer does not pay in time, \
             the units return to stock.",
        )
        .request_body::<ReservationBody>()
        .json_response::<ReservationJson<'_>>(
            201,
            "Returns the reservation. The units are held until `expires_at`.",
        )
        .response_headers(SUCCESS_HEADER_DOCS)
        .register(table, RouteCategory::Shop, create_reservation);

    get("/v1/reservations", "list_reservations", "List reservations, newest first")
        .requires_auth(AuthRequirement::BuyerOrApiToken)
        .parameters([
            parameters::status_filter::<ReservationStatus>("reservations"),
            parameters::external_reference_filter(),
            parameters::product_group_filter(),
            parameters::consistent_read_flag(),
            lists::skip_shards_parameter(),
        ])
        .list_response::<ReservationJson<'_>>(schemas::uuid())
        .register(table, RouteCategory::SharedRead, lists::list_for_buyer::<ReservationView>);

    get("/v1/reservations/{id}", "get_reservation", "Retrieve a reservation")
        .requires_auth(AuthRequirement::BuyerOrApiToken)
        .json_response::<ReservationJson<'_>>(200, "Returns the reservation.")
        .register(table, RouteCategory::SharedRead, get_reservation);

    get("/v1/reservations/{id}/stream", "watch_reservation", "Stream a reservation")
        .requires_auth(AuthRequirement::BuyerOrApiToken)
        .description(
            "Streams server-sent events named `reservation`, each containing the reservation object. \
             The first event is sent immediately, followed by one for each change. The stream ends when \
             the status is final. In a browser, open the reservation's `stream_url`.",
        )
        .accepts_stream_ticket()
        .raw_response(EVENT_STREAM_MEDIA_TYPE, "Returns an event stream.")
        .response(
            204,
            OpenApiResponse::new("The client has already received the final event and should not reconnect."),
        )
        .register(table, RouteCategory::SharedRead, streams::stream_reservation);

    delete("/v1/reservations/{id}", "cancel_reservation", "Cancel a reservation")
        .requires_auth(AuthRequirement::BuyerOrService)
        .description("Releases the held units immediately. Repeating the request returns the same response.")
        .json_response::<ReservationJson<'_>>(200, "Returns the cancelled reservation.")
        .error_codes(&[ErrorCode::Conflict, ErrorCode::ReservationExpired])
        .register(table, RouteCategory::SharedChange, cancel_reservation);
}

async fn create_reservation(PathId(product): PathId<ProductId>, mut request: ApiRequest) -> Response {
    let context = request.unchecked_context();
    let headers = ScannedHeaders::new(&request.headers);
    reserve(&context, product, &headers, &mut request.body, request.client_ip, request.deadline).await
}

/// Reserves units for a buyer. For speed, `fast_path.rs` calls it without the axum router.
pub(crate) async fn reserve(
    context: &HandlerContext,
    product: ProductId,
    headers: &ScannedHeaders<'_>,
    body: &mut impl RequestBody,
    client_ip: Option<IpAddr>,
    deadline: Instant,
) -> Response {
    let last_sign_out = context.authenticator.last_sign_out();
    let credential = || context.authenticator.credential(headers, last_sign_out);
    let AttemptCaller { buyer, token } = context.authenticator.identify_for_attempt(headers);
    let shard = context.shard_for_reservation(&product, buyer.as_ref().ok());
    let mut admission =
        match AdmittedBuyerRequest::admit_attempt(context, shard, buyer.as_ref().ok(), token, client_ip) {
            Ok(admission) => admission,
            Err(problem) => {
                return record_and_respond(context, headers, credential, Err(problem)).into_response();
            }
        };

    let result = async {
        body::check_json_content_type(headers)?;
        let limits = BodyLimits { bytes_max: context.body_bytes_max, deadline };
        let fields = ReservationFields::parse(&body::read(body, limits).await?)?;
        let key = IdempotencyKey::from_required_header(headers)?;
        let mut attempt = ReservationAttempt::new(shard, product, buyer?, fields, AttemptKind::Hold);

        // These steps are boxed, so that they do not enlarge the future of other attempts.
        if let Some(token) = token {
            let request = TokenAttempt { token, headers, attempt: &mut attempt, key: &key, deadline };
            Box::pin(admission.refuse_or_verify(context, request)).await?;
        }
        if context.challenge_enforcer.is_required(&attempt.product, admission.suspicion_level) {
            Box::pin(challenge(context, &attempt, &key, headers.all(), admission.suspicion_level)).await?;
        }

        if context.authenticator.jwts_use_email() {
            Box::pin(admission.link_account(context, headers, &mut attempt, &key, deadline)).await?;
        }

        attempt.trust_email_from_shop(context, || shop_role(context, headers.all()).is_some());
        submit_attempt(context, attempt, key, client_ip, deadline).await
    }
    .await;

    admission.respond_with_quota_headers(record_and_respond(context, headers, credential, result))
}

/// Checks the solution of an attempt. A batch's attempts have the same scope, so a solution is valid on both routes.
pub(super) async fn challenge(
    context: &HandlerContext,
    attempt: &ReservationAttempt,
    idempotency_key: &IdempotencyKey,
    solution: &impl SolutionSource,
    suspicion_level: u32,
) -> Result<(), Problem> {
    let scope = ChallengeScope {
        route: CREATE_RESERVATION_PATH,
        buyer: &attempt.buyer,
        product_or_group: &attempt.product,
        idempotency_key,
    };
    let has_access_code = attempt.fields.access_code.is_some();
    let shard_client = &*context.backend.shard_client;
    context.challenge_enforcer.enforce(shard_client, solution, scope, suspicion_level, has_access_code).await
}

/// Returns a reservation, read linearizably.
async fn get_reservation(
    PathId(id): PathId<ReservationId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let (context, read_permission) = request.authorize_read()?;
    let shard = context.check_shard_exists(id.shard())?;
    let buyer = context
        .as_optional_owner(
            (&request.headers, request.deadline),
            Owned::Reservation(id),
            read_permission.buyer,
        )
        .await?;
    let response = context.query(shard, Query::Reservation(id, buyer), request.deadline).await?;
    let reservation = responses::expect_reservation(response)?;
    Ok(reservation_response(
        StatusCode::OK,
        &reservation,
        read_permission.audience,
        &context.stream_url_signer(context.credential(&request)),
    ))
}

/// Cancels a reservation. The operation is idempotent, so it needs no idempotency key.
async fn cancel_reservation(
    PathId(id): PathId<ReservationId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let (context, buyer) = request.authorize_buyer_or_service()?;
    let shard = context.check_shard_exists(id.shard())?;
    let audience = ResponseAudience::for_buyer(buyer.as_ref());
    let buyer = context
        .as_optional_owner((&request.headers, request.deadline), Owned::Reservation(id), buyer)
        .await?;
    let command = Command::Cancel(Cancel { reservation: id, buyer });
    let output = context.submit(shard, command, None, request.deadline).await?;
    let reservation = responses::expect_reservation(output.response)?;
    Ok(reservation_response(
        StatusCode::OK,
        &reservation,
        audience,
        &context.stream_url_signer(context.credential(&request)),
    ))
}
