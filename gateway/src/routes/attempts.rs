//! Code shared by reservations and purchases: submitting an attempt and building its response.

use std::time::Instant;

use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{Purchase, Reserve};
use engine::saga::PaymentParams;
use engine::view::ReservationStatus;
use engine::{BuyerId, Command, Extension, Metadata, ProductId, Reference, ReservationId, ShardId};
use futures_util::FutureExt;
use futures_util::future::{Either, ready};
use telemetry::traces::Span;

use crate::backend::Ports;
use crate::context::{CommandOutput, Context};
use crate::idempotency::IdempotencyKey;
use crate::port::Sale;
use crate::problem::Problem;
use crate::view::Audience;
use crate::{ids, responses};

/// A validated request to reserve or purchase units.
pub(crate) struct Attempt {
    pub(crate) shard: ShardId,
    pub(crate) product: ProductId,
    pub(crate) buyer: BuyerId,
    pub(crate) quantity: u32,
    pub(crate) reference: Option<Reference>,
    pub(crate) metadata: Metadata,
    pub(crate) kind: AttemptKind,
}

/// The intended result of an attempt.
pub(crate) enum AttemptKind {
    /// A hold.
    Hold,
    /// An immediate order without a payment.
    Order,
    /// An order, once a payment with these parameters is authorized.
    Payment(PaymentParams),
}

impl AttemptKind {
    fn resource(&self) -> &'static str {
        match self {
            AttemptKind::Hold => "reservations",
            AttemptKind::Order | AttemptKind::Payment(_) => "purchases",
        }
    }
}

/// Submits an attempt to its shard.
///
/// Not an `async fn`: the generated future would hold three copies of the attempt.
pub(crate) fn submit_attempt<P: Ports>(
    context: &Context<P>,
    attempt: Attempt,
    key: IdempotencyKey,
    deadline: Instant,
) -> impl Future<Output = Result<CommandOutput, Problem>> {
    let Attempt { shard, product, buyer, quantity, reference, metadata, kind } = attempt;
    let scope = key.scope(&buyer, ["POST /v1/products/", &product, "/", kind.resource()].concat());
    let permit = match context.limiter.acquire_shard(shard, || context.ports.sale().queue_delay(shard)) {
        Ok(permit) => permit,
        Err(problem) => return Either::Left(ready(Err(problem))),
    };
    let (reservation, order) = ids::new_reservation_and_order(shard);
    let purchase = matches!(kind, AttemptKind::Order);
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
    let command = match kind {
        AttemptKind::Hold | AttemptKind::Order => Command::Reserve(reserve),
        AttemptKind::Payment(payment) => Command::Purchase(Box::new(Purchase { reserve, params: payment })),
    };
    let result = context.submit(shard, command, Some(scope), deadline);
    Either::Right(result.inspect(move |_| drop(permit)))
}

/// Records the attempt's outcome in the metrics and builds the response: 202 if a payment is in progress,
/// otherwise 201.
pub(crate) fn record_and_respond<P: Ports>(
    context: &Context<P>,
    result: Result<CommandOutput, Problem>,
) -> Result<Response, Problem> {
    match &result {
        Ok(CommandOutput { replayed, .. }) => context.metrics.granted(*replayed),
        Err(problem) => context.metrics.refused(problem.code()),
    }
    let output = result?;
    let reservation = responses::expect_reservation(output.answer)?;
    annotate_span(&reservation.id);
    let status = match reservation.status {
        ReservationStatus::Paying => StatusCode::ACCEPTED,
        _ => StatusCode::CREATED,
    };
    // Sign as of the creation time, so that a replay returns an identical response.
    let signer = context.tickets.signer(reservation.created_at);
    let response = responses::reservation(status, &reservation, Audience::Buyer, &signer);
    let response = responses::with_location(response, &format!("/v1/reservations/{}", reservation.id));
    Ok(responses::replayed(response, output.replayed))
}

/// Adds the reservation id to the request's span. The payment gets a separate trace, which is identified by
/// the same id.
pub(super) fn annotate_span(reservation: &ReservationId) {
    if let Some(span) = Span::current() {
        span.set_attribute("reservation_id", reservation.to_string());
    }
}
