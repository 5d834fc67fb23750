//! Code shared by reservations and purchases: submitting an attempt and building its response.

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

/// A validated request to reserve or purchase units.
pub(crate) struct Attempt {
    pub(crate) shard: ShardId,
    pub(crate) product: ProductId,
    pub(crate) buyer: BuyerId,
    pub(crate) quantity: u32,
    pub(crate) reference: Option<Reference>,
    pub(crate) metadata: Metadata,
    pub(crate) aim: Aim,
}

/// The intended result of an attempt.
pub(crate) enum Aim {
    /// A hold.
    Hold,
    /// An immediate order without a payment.
    Order,
    /// An order, once a payment with these parameters is authorized.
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

/// Submits an attempt to its shard.
///
/// Not an `async fn`: the generated future would hold three copies of the attempt.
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

/// Records the attempt's outcome in the metrics and builds the response: 202 if a payment is in progress,
/// otherwise 201.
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
    // Sign as of the creation time, so that a replay returns an identical response.
    let signer = context.tickets.signer(reservation.created_at);
    let response = answer::reservation(status, &reservation, Audience::Buyer, &signer);
    let response = answer::located(response, &format!("/v1/reservations/{}", reservation.id));
    Ok(answer::replayed(response, done.replayed))
}

/// Adds the reservation id to the request's span. The payment gets a separate trace, which is identified by
/// the same id.
pub(super) fn note(reservation: &ReservationId) {
    if let Some(span) = Span::current() {
        span.note("reservation_id", reservation.to_string());
    }
}
