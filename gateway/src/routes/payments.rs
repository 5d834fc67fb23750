//! Card payments through the payment provider (Stripe).

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use engine::command::{AbandonPayment, Pay};
use engine::saga::PaymentParams;
use engine::{BuyerId, Command, Extension, ReservationId};
use serde::Serialize;
use utoipa::ToSchema;

use super::attempts::annotate_span;
use super::requester::{Requester, shop_role};
use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::body::{Card, CardForm, Form};
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::IdempotencyKey;
use crate::ids;
use crate::openapi::{Access, REPLAYED, ResponseObject, delete, get, post};
use crate::path_id::PathId;
use crate::port::{PaymentAccount, Payments};
use crate::problem::{Code, Problem};
use crate::responses::{self, json};
use crate::ticket::Audience;
use crate::view::ReservationJson;

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    get("/v1/payment-config", "get_payment_config", "Retrieve a buyer's payment configuration")
        .access(Access::Buyer)
        .json_response::<ConfigJson<'_>>(
            200,
            "Returns the provider account and publishable key for tokenizing the buyer's card. A buyer \
             always gets the same account.",
        )
        .errors(&[Code::NotFound])
        .serve(table, RouteGroup::Shop, payment_config);
    post("/v1/reservations/{id}/payment", "pay_reservation", "Pay for a reservation")
        .access(Access::Buyer)
        .requires_idempotency_key()
        .description(
            "Starts a payment through the payment provider. If the card is declined, send a new request \
             with another card and a new idempotency key. A reservation allows up to three payment \
             attempts.",
        )
        .request_body::<CardForm>()
        .json_response::<ReservationJson<'_>>(202, "Returns the reservation. The payment is in progress.")
        .response_headers(&[REPLAYED])
        .errors(&[Code::PreconditionFailed, Code::Conflict, Code::ReservationExpired])
        .serve(table, RouteGroup::Shop, pay);
    delete("/v1/reservations/{id}/payment", "abandon_payment", "Abandon a payment")
        .access(Access::BuyerOrService)
        .accepts_idempotency_key()
        .description(
            "Cancels a payment whose status is `requires_action`, so that the buyer can use another card. \
             The attempt counts towards the limit of three. If the last attempt has already failed, the \
             request succeeds without effect.",
        )
        .json_response::<ReservationJson<'_>>(
            202,
            "Returns the reservation. It is `held` again once the provider has cancelled the payment.",
        )
        .response_headers(&[REPLAYED])
        .errors(&[Code::Conflict, Code::ReservationExpired])
        .serve(table, RouteGroup::Shop, abandon);
}

/// The provider account and publishable key that a browser uses to tokenize a buyer's card.
#[derive(Serialize, ToSchema)]
#[schema(as = PaymentConfig)]
struct ConfigJson<'a> {
    account: &'a str,
    publishable_key: &'a str,
}

impl ResponseObject for ConfigJson<'_> {}

async fn payment_config<P: Ports>(
    State(context): State<Context<P>>,
    call: Call,
) -> Result<Response, Problem> {
    let buyer = context.authenticator.authorize_buyer(&call.headers)?;
    let account = account_for(&context, &buyer)?;
    let body = ConfigJson { account: &account.name, publishable_key: &account.publishable_key };
    Ok(json(StatusCode::OK, &body))
}

async fn pay<P: Ports>(
    State(context): State<Context<P>>,
    PathId(reservation): PathId<ReservationId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let card = call.parse_body::<CardForm>().await?.validate()?;
    let key = IdempotencyKey::required(&call.headers)?;
    let buyer = context.authenticator.authorize_buyer(&call.headers)?;
    let shard = context.check_shard(reservation.shard())?;
    let params = payment_params(&context, &call.headers, &buyer, card)?;
    let scope = key.scope(&buyer, format!("POST /v1/reservations/{reservation}/payment"));
    let order = ids::new_order(shard);
    let command = Command::Pay(Box::new(Pay { reservation, buyer: Some(buyer), order, params }));
    let output = context.submit(shard, command, Some(scope), call.deadline).await?;
    let reservation = responses::expect_reservation(output.response)?;
    annotate_span(&reservation.id);
    let response =
        responses::reservation(StatusCode::ACCEPTED, &reservation, Audience::Buyer, &context.signer());
    Ok(responses::replayed(response, output.replayed))
}

/// Abandons a payment that waits for the buyer, so that another card can be used.
async fn abandon<P: Ports>(
    State(context): State<Context<P>>,
    PathId(reservation): PathId<ReservationId>,
    call: Call,
) -> Result<Response, Problem> {
    let key = IdempotencyKey::optional(&call.headers)?;
    let requester = Requester::authorize(&context, &call.headers)?;
    let shard = context.check_shard(reservation.shard())?;
    if !context.ports.payments().is_configured() {
        return Err(not_configured());
    }
    let scope = requester.scope(key, format!("DELETE /v1/reservations/{reservation}/payment"));
    let command = Command::AbandonPayment(AbandonPayment { reservation, buyer: requester.buyer.clone() });
    let output = context.submit(shard, command, scope, call.deadline).await?;
    let reservation = responses::expect_reservation(output.response)?;
    let response =
        responses::reservation(StatusCode::ACCEPTED, &reservation, requester.audience(), &context.signer());
    Ok(responses::replayed(response, output.replayed))
}

/// Chooses the provider account for a payment, and checks that the caller may use the card's fields.
pub(super) fn payment_params<P: Ports>(
    context: &Context<P>,
    headers: &HeaderMap,
    buyer: &BuyerId,
    Card { method, return_url, options, account }: Card,
) -> Result<PaymentParams, Problem> {
    // Only the shop knows which provider customer belongs to a buyer. Without this check, a buyer could
    // charge another buyer's saved card.
    if (options.customer.is_some() || account.is_some()) && shop_role(context, headers).is_none() {
        let detail = "`customer` and `account` require a service token; send the payment from your backend";
        return Err(Problem::new(Code::Forbidden, detail));
    }
    let account = match account {
        None => account_for(context, buyer)?.name,
        Some(name) if context.ports.payments().has_account(&name) => name,
        Some(_) => return Err(CardForm::invalid_field("account")),
    };
    Ok(PaymentParams { account, options: Extension(options), method, return_url })
}

fn account_for<P: Ports>(context: &Context<P>, buyer: &BuyerId) -> Result<PaymentAccount, Problem> {
    context.ports.payments().account_for(buyer).ok_or_else(not_configured)
}

pub(super) fn not_configured() -> Problem {
    Problem::new(Code::NotFound, "this cluster has no payment provider configured")
}
