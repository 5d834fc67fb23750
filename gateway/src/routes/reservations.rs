//! `POST /v1/products/{id}/reservations`, `GET` and `DELETE /v1/reservations/{id}`.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use engine::command::Cancel;
use engine::{BuyerId, Command, ProductId, Query, ReservationId};

use super::attempts::{Attempt, AttemptKind, record_and_respond, submit_attempt};
use crate::admission::AdmissionGuard;
use crate::backend::Ports;
use crate::body::ReservationForm;
use crate::call::Call;
use crate::challenge::ChallengeScope;
use crate::context::{CommandOutput, Context};
use crate::idempotency::IdempotencyKey;
use crate::path_id::PathId;
use crate::problem::Problem;
use crate::responses;
use crate::view::Audience;

pub(crate) const CREATE: &str = "/v1/products/{id}/reservations";

/// Holds units for a buyer.
pub(crate) fn create<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    request: Request,
) -> impl Future<Output = Response> {
    let call = Call::new(&context, request);
    handle_create(context, product, call)
}

/// Handles a reservation request whose path is already parsed. Shared by the router and the fast path.
#[expect(clippy::manual_async_fn, reason = "an `async fn` would store the call twice")]
pub(super) fn handle_create<P: Ports>(
    context: Context<P>,
    product: ProductId,
    mut call: Call,
) -> impl Future<Output = Response> {
    async move {
        let buyer = context.identity.authorize_buyer(&call.headers);
        match AdmissionGuard::admit(&context, &product, &buyer, call.client) {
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
    admission: &AdmissionGuard<'_>,
) -> Result<CommandOutput, Problem> {
    let (quantity, reference, metadata) = call.parse_body::<ReservationForm>().await?.validate()?;
    let key = IdempotencyKey::required(&call.headers)?;
    let buyer = buyer?;
    let purpose = ChallengeScope { route: CREATE, buyer: &buyer, product: &product, key: &key };
    context.verify_challenge(&call.headers, purpose, admission.suspicion).await?;
    let attempt = Attempt {
        shard: admission.shard,
        product,
        buyer,
        quantity,
        reference,
        metadata,
        kind: AttemptKind::Hold,
    };
    submit_attempt(context, attempt, key, call.deadline).await
}

/// Returns a reservation, read linearizably.
pub(crate) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<ReservationId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let reader = context.identity.authorize_reader(&call.headers)?;
    let shard = context.check_shard(id.shard())?;
    let result = context.query(shard, Query::Reservation(id, reader.buyer), call.deadline).await?;
    let reservation = responses::expect_reservation(result)?;
    Ok(responses::reservation(StatusCode::OK, &reservation, reader.audience, &context.signer()))
}

/// Cancels a reservation. The operation is idempotent, so it needs no idempotency key.
pub(crate) async fn cancel<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<ReservationId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let buyer = context.identity.authorize_release(&call.headers)?;
    let shard = context.check_shard(id.shard())?;
    let audience = Audience::for_buyer(buyer.as_ref());
    let command = Command::Cancel(Cancel { reservation: id, buyer });
    let output = context.submit(shard, command, None, call.deadline).await?;
    let reservation = responses::expect_reservation(output.answer)?;
    Ok(responses::reservation(StatusCode::OK, &reservation, audience, &context.signer()))
}
