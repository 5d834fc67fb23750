//! Creating, reading and cancelling reservations.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use engine::command::Cancel;
use engine::view::{ReservationStatus, ReservationView};
use engine::{BuyerId, Command, ProductId, Query, ReservationId};
use utoipa::openapi::Response as OpenApiResponse;

use super::attempts::{
    self, Admission, Attempt, AttemptKind, SUCCESS_HEADERS, record_and_respond, submit_attempt,
};
use super::table::{RouteGroup, RouteTable};
use super::{lists, streams};
use crate::backend::Ports;
use crate::body::ReservationForm;
use crate::call::Call;
use crate::challenge::ChallengeScope;
use crate::context::{CommandOutput, Context};
use crate::idempotency::IdempotencyKey;
use crate::openapi::{Access, EVENT_STREAM, delete, get, parameters};
use crate::path_id::PathId;
use crate::problem::{Code, Problem};
use crate::ticket::Audience;
use crate::view::ReservationJson;
use crate::{responses, schemas};

pub(super) const CREATE_PATH: &str = "/v1/products/{id}/reservations";

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    attempts::operation(CREATE_PATH, "reserve", "Create a reservation")
        .description(
            "Holds units for the buyer for the product's `hold_seconds`. If the buyer does not pay in time, \
             the units return to stock.",
        )
        .request_body::<ReservationForm>()
        .json_response::<ReservationJson<'_>>(
            201,
            "Returns the reservation. The units are held until `expires_at`.",
        )
        .response_headers(SUCCESS_HEADERS)
        .serve(table, RouteGroup::Shop, create);
    get("/v1/reservations", "list_reservations", "List reservations, newest first")
        .access(Access::Reader)
        .parameters([
            parameters::status::<ReservationStatus>("reservations"),
            parameters::reference(),
            parameters::group(),
            parameters::consistent(),
        ])
        .list_response::<ReservationJson<'_>>(schemas::id())
        .serve(table, RouteGroup::Read, lists::for_buyer::<ReservationView, P>);
    get("/v1/reservations/{id}", "get_reservation", "Retrieve a reservation")
        .access(Access::Reader)
        .json_response::<ReservationJson<'_>>(200, "Returns the reservation.")
        .serve(table, RouteGroup::Read, show);
    get("/v1/reservations/{id}/stream", "watch_reservation", "Stream a reservation")
        .access(Access::Reader)
        .description(
            "Streams server-sent events named `reservation`, each containing the reservation object. \
             The first event is sent immediately, followed by one for each change. The stream ends when \
             the status is final. In a browser, open the reservation's `stream_url`.",
        )
        .accepts_ticket()
        .raw_response(EVENT_STREAM, "Returns an event stream.")
        .response(
            204,
            OpenApiResponse::new("The client has already received the final event and should not reconnect."),
        )
        .serve(table, RouteGroup::Read, streams::reservation);
    delete("/v1/reservations/{id}", "cancel_reservation", "Cancel a reservation")
        .access(Access::BuyerOrService)
        .description("Releases the held units immediately. Repeating the request returns the same response.")
        .json_response::<ReservationJson<'_>>(200, "Returns the cancelled reservation.")
        .errors(&[Code::Conflict, Code::ReservationExpired])
        .serve(table, RouteGroup::Shop, cancel);
}

/// Holds units for a buyer. `fast_path.rs` also calls this directly, bypassing the router.
#[expect(clippy::manual_async_fn, reason = "an `async fn` would store the call twice")]
pub(super) fn create<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    mut call: Call,
) -> impl Future<Output = Response> {
    async move {
        let buyer = context.authenticator.authorize_buyer(&call.headers);
        let shard = context.shard_of_attempt(&product, buyer.as_ref().ok());
        match Admission::admit(&context, shard, buyer.as_ref().ok(), call.client) {
            Ok(admission) => {
                let result = reserve(&context, product, buyer, &mut call, &admission).await;
                admission.finish(record_and_respond(&context, result))
            }
            Err(problem) => record_and_respond(&context, Err(problem)).into_response(),
        }
    }
}

async fn reserve<P: Ports>(
    context: &Context<P>,
    product: ProductId,
    buyer: Result<BuyerId, Problem>,
    call: &mut Call,
    admission: &Admission<'_>,
) -> Result<CommandOutput, Problem> {
    let fields = call.parse_body::<ReservationForm>().await?.validate()?;
    let key = IdempotencyKey::required(&call.headers)?;
    let buyer = buyer?;
    let scope = ChallengeScope { route: CREATE_PATH, buyer: &buyer, product: &product, key: &key };
    context
        .challenger
        .enforce(context.ports.inventory(), &call.headers, scope, admission.suspicion_level)
        .await?;
    let attempt = Attempt { shard: admission.shard, product, buyer, fields, kind: AttemptKind::Hold };
    submit_attempt(context, attempt, key, call.deadline).await
}

/// Returns a reservation, read linearizably.
async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<ReservationId>,
    call: Call,
) -> Result<Response, Problem> {
    let reader = context.authenticator.authorize_reader(&call.headers)?;
    let shard = context.check_shard(id.shard())?;
    let response = context.query(shard, Query::Reservation(id, reader.buyer), call.deadline).await?;
    let reservation = responses::expect_reservation(response)?;
    Ok(responses::reservation(StatusCode::OK, &reservation, reader.audience, &context.signer()))
}

/// Cancels a reservation. The operation is idempotent, so it needs no idempotency key.
async fn cancel<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<ReservationId>,
    call: Call,
) -> Result<Response, Problem> {
    let buyer = context.authenticator.authorize_cancel(&call.headers)?;
    let shard = context.check_shard(id.shard())?;
    let audience = Audience::for_buyer(buyer.as_ref());
    let command = Command::Cancel(Cancel { reservation: id, buyer });
    let output = context.submit(shard, command, None, call.deadline).await?;
    let reservation = responses::expect_reservation(output.response)?;
    Ok(responses::reservation(StatusCode::OK, &reservation, audience, &context.signer()))
}
