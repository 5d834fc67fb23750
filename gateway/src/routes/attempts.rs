//! What reservations and purchases have in common: an attempt, sent to its shard and counted.

use std::time::Instant;

use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{Purchase, Reserve};
use engine::saga::Means;
use engine::view::ReservationStatus;
use engine::{BuyerId, Command, Extension, Metadata, ProductId, Reference, ReservationId, ShardId};
use futures_util::FutureExt;
use futures_util::future::{Either, ready};
use traces::Span;

use crate::context::{Context, Done};
use crate::idempotency::Key;
use crate::port::Sale;
use crate::ports::Ports;
use crate::problem::Problem;
use crate::view::Audience;
use crate::{answer, mint};

/// What an attempt asks for.
pub(crate) struct Attempt {
    pub(crate) shard: ShardId,
    pub(crate) product: ProductId,
    pub(crate) buyer: BuyerId,
    pub(crate) quantity: u32,
    pub(crate) reference: Option<Reference>,
    pub(crate) metadata: Metadata,
    pub(crate) aim: Aim,
}

/// What shall come of an attempt.
pub(crate) enum Aim {
    /// A hold.
    Hold,
    /// An order at once, without a payment.
    Order,
    /// An order, as soon as it is paid so.
    Payment(Means),
}

impl Aim {
    fn resource(&self) -> &'static str {
        match self {
            Aim::Hold => "reservations",
            Aim::Order | Aim::Payment(_) => "purchases",
        }
    }
}

/// Sends an attempt to its shard. Not an `async fn`, which would have room for it three times.
pub(crate) fn send<P: Ports>(
    context: &Context<P>,
    attempt: Attempt,
    key: Key,
    deadline: Instant,
) -> impl Future<Output = Result<Done, Problem>> {
    let Attempt { shard, product, buyer, quantity, reference, metadata, aim } = attempt;
    let scope = key.scope(&buyer, ["POST /v1/products/", &product, "/", aim.resource()].concat());
    let passage = match context.limiter.enter(shard, || context.ports.sale().queue_delay(shard)) {
        Ok(passage) => passage,
        Err(problem) => return Either::Left(ready(Err(problem))),
    };
    let (reservation, order) = mint::reservation_and_order(shard);
    let purchase = matches!(aim, Aim::Order);
    let reserve = Reserve {
        reservation,
        order,
        product,
        buyer,
        quantity,
        metadata: Extension(metadata),
        reference,
        purchase,
    };
    let command = match aim {
        Aim::Hold | Aim::Order => Command::Reserve(reserve),
        Aim::Payment(means) => Command::Purchase(Box::new(Purchase { reserve, means })),
    };
    let settled = context.submit(shard, command, Some(scope), deadline);
    Either::Right(settled.inspect(move |_| drop(passage)))
}

/// Counts what an attempt came to, and makes it a response: 202 if a payment is under way.
pub(crate) fn counted<P: Ports>(
    context: &Context<P>,
    result: Result<Done, Problem>,
) -> Result<Response, Problem> {
    match &result {
        Ok(Done { replayed, .. }) => context.metrics.granted(*replayed),
        Err(problem) => context.metrics.refused(problem.code()),
    }
    let done = result?;
    let reservation = answer::expect_reservation(done.answer)?;
    note(&reservation.id);
    let status = match reservation.status {
        ReservationStatus::Paying => StatusCode::ACCEPTED,
        _ => StatusCode::CREATED,
    };
    // As of when it was made: so the answer is the same however late it is given again.
    let signer = context.tickets.signer(reservation.created_at);
    let response = answer::reservation(status, &reservation, Audience::Buyer, &signer);
    let response = answer::located(response, &format!("/v1/reservations/{}", reservation.id));
    Ok(answer::replayed(response, done.replayed))
}

/// Notes in the request's trace which reservation it is about: what is done for its payment later has a trace of its own, which
/// is called like it.
pub(super) fn note(reservation: &ReservationId) {
    if let Some(span) = Span::current() {
        span.note("reservation_id", reservation.to_string());
    }
}
