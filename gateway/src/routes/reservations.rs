//! `POST /v1/products/{id}/reservations`, `GET` and `DELETE /v1/reservations/{id}`.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use engine::command::Cancel;
use engine::{BuyerId, Command, ProductId, Query, ReservationId};

use super::attempts::{Aim, Attempt, counted, send};
use crate::answer;
use crate::body::ReservationForm;
use crate::call::Call;
use crate::challenge::Purpose;
use crate::context::{Context, Done};
use crate::idempotency::Key;
use crate::ports::Ports;
use crate::problem::Problem;
use crate::segment::Segment;
use crate::turn::Turn;
use crate::view::Audience;

pub(crate) const CREATE: &str = "/v1/products/{id}/reservations";

/// Holds units for a buyer.
pub(crate) fn create<P: Ports>(
    State(context): State<Context<P>>,
    Segment(product): Segment<ProductId>,
    request: Request,
) -> impl Future<Output = Response> {
    let call = Call::new(&context, request);
    attempt(context, product, call)
}

/// Handles a reservation request whose path is already parsed. Shared by the router and the fast path.
#[expect(clippy::manual_async_fn, reason = "an `async fn` would store the call twice")]
pub(super) fn attempt<P: Ports>(
    context: Context<P>,
    product: ProductId,
    mut call: Call,
) -> impl Future<Output = Response> {
    async move {
        let buyer = context.identity.buyer(&call.headers);
        match Turn::begin(&context, &product, &buyer, call.client) {
            Ok(turn) => {
                let done = reserve(&context, product, buyer, &mut call, &turn).await;
                turn.end(counted(&context, done))
            }
            Err(problem) => counted(&context, Err(problem)).into_response(),
        }
    }
}

async fn reserve<P: Ports>(
    context: &Context<P>,
    product: ProductId,
    buyer: Result<BuyerId, Problem>,
    call: &mut Call,
    turn: &Turn<'_>,
) -> Result<Done, Problem> {
    let (quantity, reference, metadata) = call.form::<ReservationForm>().await?.read()?;
    let key = Key::required(&call.headers)?;
    let buyer = buyer?;
    let purpose = Purpose { route: CREATE, buyer: &buyer, product: &product, key: &key };
    context.expect_solution(&call.headers, purpose, turn.too_many).await?;
    let attempt =
        Attempt { shard: turn.shard, product, buyer, quantity, reference, metadata, aim: Aim::Hold };
    send(context, attempt, key, call.deadline).await
}

/// Returns a reservation, read linearizably.
pub(crate) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    Segment(id): Segment<ReservationId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let reader = context.identity.reader(&call.headers)?;
    let shard = context.existing(id.shard())?;
    let found = context.ask(shard, Query::Reservation(id, reader.buyer), call.deadline).await?;
    let reservation = answer::expect_reservation(found)?;
    Ok(answer::reservation(StatusCode::OK, &reservation, reader.audience, &context.signer()))
}

/// Cancels a reservation. The operation is idempotent, so it needs no idempotency key.
pub(crate) async fn cancel<P: Ports>(
    State(context): State<Context<P>>,
    Segment(id): Segment<ReservationId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let buyer = context.identity.holder(&call.headers)?;
    let shard = context.existing(id.shard())?;
    let audience = Audience::of(buyer.as_ref());
    let command = Command::Cancel(Cancel { reservation: id, buyer });
    let done = context.submit(shard, command, None, call.deadline).await?;
    let reservation = answer::expect_reservation(done.answer)?;
    Ok(answer::reservation(StatusCode::OK, &reservation, audience, &context.signer()))
}
