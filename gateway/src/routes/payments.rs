//! `GET /v1/payment-config` and `POST /v1/reservations/{id}/payment`, for payments through the provider.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::Pay;
use engine::saga::PaymentParams;
use engine::{BuyerId, Command, ReservationId};
use serde::Serialize;
use utoipa::ToSchema;

use super::attempts::annotate_span;
use crate::backend::Ports;
use crate::body::{Card, CardForm};
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::IdempotencyKey;
use crate::path_id::PathId;
use crate::port::{PaymentAccount, Payments};
use crate::problem::{Code, Problem};
use crate::view::{Audience, json};
use crate::{ids, responses};

/// The provider account and publishable key that a browser uses to tokenize a buyer's card.
#[derive(Serialize, ToSchema)]
#[schema(as = PaymentConfig)]
pub(crate) struct ConfigJson<'a> {
    account: &'a str,
    publishable_key: &'a str,
}

/// Returns the provider account for tokenizing the buyer's card.
pub(crate) async fn config<P: Ports>(
    State(context): State<Context<P>>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let buyer = context.identity.authorize_buyer(&call.headers)?;
    let account = account_for(&context, &buyer)?;
    let body = ConfigJson { account: &account.name, publishable_key: &account.publishable_key };
    Ok(json(StatusCode::OK, &body))
}

/// Starts the payment of a reservation.
pub(crate) async fn pay<P: Ports>(
    State(context): State<Context<P>>,
    PathId(reservation): PathId<ReservationId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    let card = call.parse_body::<CardForm>().await?.validate()?;
    let key = IdempotencyKey::required(&call.headers)?;
    let buyer = context.identity.authorize_buyer(&call.headers)?;
    let shard = context.check_shard(reservation.shard())?;
    let params = payment_params(&context, &buyer, card)?;
    let scope = key.scope(&buyer, format!("POST /v1/reservations/{reservation}/payment"));
    let order = ids::new_order(shard);
    let command = Command::Pay(Box::new(Pay { reservation, buyer: Some(buyer), order, params }));
    let output = context.submit(shard, command, Some(scope), call.deadline).await?;
    let reservation = responses::expect_reservation(output.answer)?;
    annotate_span(&reservation.id);
    let response =
        responses::reservation(StatusCode::ACCEPTED, &reservation, Audience::Buyer, &context.signer());
    Ok(responses::replayed(response, output.replayed))
}

/// Combines the card with the buyer's provider account.
pub(super) fn payment_params<P: Ports>(
    context: &Context<P>,
    buyer: &BuyerId,
    card: Card,
) -> Result<PaymentParams, Problem> {
    let account = account_for(context, buyer)?.name;
    Ok(PaymentParams { account, method: card.method, return_url: card.return_url })
}

fn account_for<P: Ports>(context: &Context<P>, buyer: &BuyerId) -> Result<PaymentAccount, Problem> {
    context.ports.payments().account_for(buyer).ok_or_else(not_configured)
}

pub(super) fn not_configured() -> Problem {
    Problem::new(Code::NotFound, "this cluster has no payment provider configured")
}
