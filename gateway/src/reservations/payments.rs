//! Card payments through the payment provider.

use api_model::request::{Body, PaymentDetailsBody};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use engine::command::{AbandonPayment, Pay};
use engine::saga::PaymentParams;
use engine::view::{ReservationStatus, ReservationView};
use engine::{BuyerId, Command, OmittedIfDefault, ReservationId};
use serde::Serialize;
use utoipa::ToSchema;

use super::json::{ReservationJson, reservation_response};
use super::payment_body::PaymentDetails;
use super::requester::{BuyerOrShop, shop_role};
use super::steps::add_reservation_id_to_span;
use crate::backend_api::{PaymentAccount, ids};
use crate::handler::accounts::Owned;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, REPLAYED_HEADER_DOC, ResponseObject, delete, get, post};
use crate::handler::responses::{self, json_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::ResponseAudience;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem, ProblemExtension};

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/payment-config", "get_payment_config", "Retrieve a buyer's payment configuration")
        .requires_auth(AuthRequirement::Buyer)
        .json_response::<PaymentConfigJson<'_>>(
            200,
            "Returns the provider account and publishable key for tokenizing the buyer's card. A buyer \
             keeps the same account until an account is added or retired.",
        )
        .error_codes(&[ErrorCode::NotFound])
        .register(table, RouteCategory::Shop, get_payment_config);

    post("/v1/reservations/{id}/payment", "pay_reservation", "Pay for a reservation")
        .requires_auth(AuthRequirement::Buyer)
        .requires_idempotency_key()
        .description(
            "Starts a payment through the payment provider. If the card is declined, send a new request \
             with another card and a new idempotency key. A reservation allows up to three payment \
             attempts.",
        )
        .request_body::<PaymentDetailsBody>()
        .json_response::<ReservationJson<'_>>(202, "Returns the reservation. The payment is in progress.")
        .response_headers(&[REPLAYED_HEADER_DOC])
        .error_codes(&[
            ErrorCode::PreconditionFailed,
            ErrorCode::SalePaused,
            ErrorCode::Conflict,
            ErrorCode::ReservationExpired,
        ])
        .register(table, RouteCategory::Shop, pay_reservation);

    delete("/v1/reservations/{id}/payment", "abandon_payment", "Abandon a payment")
        .requires_auth(AuthRequirement::BuyerOrService)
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
        .response_headers(&[REPLAYED_HEADER_DOC])
        .error_codes(&[ErrorCode::SalePaused, ErrorCode::Conflict, ErrorCode::ReservationExpired])
        .register(table, RouteCategory::Shop, abandon_payment);
}

/// The provider account and publishable key that a browser uses to tokenize a buyer's card.
#[derive(Serialize, ToSchema)]
#[schema(as = PaymentConfig)]
struct PaymentConfigJson<'a> {
    account: &'a str,
    publishable_key: &'a str,
}

impl ResponseObject for PaymentConfigJson<'_> {}

async fn get_payment_config(request: ApiRequest) -> Result<Response, Problem> {
    let (context, buyer) = request.authorize_buyer()?;
    let account = account_for(&context, &buyer)?;
    let body = PaymentConfigJson { account: &account.name, publishable_key: &account.publishable_key };
    Ok(json_response(StatusCode::OK, &body))
}

async fn pay_reservation(
    PathId(reservation): PathId<ReservationId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let payment_details = PaymentDetails::required(request.parse_unchecked_body().await?)?;
    let key = IdempotencyKey::from_required_header(&request.headers)?;
    let (context, buyer) = request.authorize_buyer()?;
    let shard = context.check_shard_exists(reservation.shard())?;
    let params = payment_params(&context, &request.headers, &buyer, payment_details)?;
    let buyer = context
        .as_owner((&request.headers, request.deadline), Owned::Reservation(reservation), buyer)
        .await?;
    let scoped_key = key.into_scoped(&buyer, format!("POST /v1/reservations/{reservation}/payment"));
    let order = ids::new_order_id(shard);
    let payment = context.open_payment(&buyer, request.client_ip);
    let command = Command::Pay(Box::new(Pay { reservation, buyer: Some(buyer), order, params }));
    let deadline = request.deadline;
    let key = (shard, scoped_key.clone());
    let submission = async { context.submit(shard, command, Some(scoped_key), deadline).await };
    let output = match payment {
        Ok(payment) => payment.finish(submission.await)?,
        Err(limit) => context.replay_despite(limit, key, deadline, submission).await?,
    };
    let reservation = responses::expect_reservation(output.response)?;
    add_reservation_id_to_span(&reservation.id);
    if let Some(response) = out_of_stock_response(&reservation, output.replayed) {
        return Ok(response);
    }

    let response = reservation_response(
        StatusCode::ACCEPTED,
        &reservation,
        ResponseAudience::Buyer,
        &context.stream_url_signer(context.credential(&request)),
    );
    Ok(responses::with_replayed_header(response, output.replayed))
}

/// Returns the error for a request to pay or check out that has ended the hold, because its units do not exist.
pub(super) fn out_of_stock_response(reservation: &ReservationView, is_replayed: bool) -> Option<Response> {
    (reservation.status == ReservationStatus::Cancelled).then(|| {
        let detail = "a stock count found fewer units than were reserved, and none is left for this reservation; \
                      it is cancelled, and nothing was charged";
        let reason = ProblemExtension::Reason(Box::new(("out_of_stock".to_owned(), Vec::new())));
        let problem = Problem::new(ErrorCode::Conflict, detail).with_extension(reason);
        responses::with_replayed_header(problem.into_response(), is_replayed)
    })
}

/// Abandons a payment that is waiting for the buyer's action, such as 3-D Secure, so that the buyer can use
/// another card.
async fn abandon_payment(
    PathId(reservation): PathId<ReservationId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let key = IdempotencyKey::from_optional_header(&request.headers)?;
    let (context, requester) = BuyerOrShop::authorize(&request, Owned::Reservation(reservation)).await?;
    let shard = context.check_shard_exists(reservation.shard())?;
    if !context.backend.payment_provider.is_configured() {
        return Err(no_provider_problem());
    }
    let scoped_key = requester.scoped_key(key, format!("DELETE /v1/reservations/{reservation}/payment"));
    let command = Command::AbandonPayment(AbandonPayment { reservation, buyer: requester.buyer.clone() });
    let output = context.submit(shard, command, scoped_key, request.deadline).await?;
    let reservation = responses::expect_reservation(output.response)?;
    let response = reservation_response(
        StatusCode::ACCEPTED,
        &reservation,
        requester.response_audience(),
        &context.stream_url_signer(context.credential(&request)),
    );
    Ok(responses::with_replayed_header(response, output.replayed))
}

/// Builds a payment's parameters, and chooses the merchant's Stripe account that receives it. Only the shop's
/// backend may set the `customer` and `account` fields.
pub(super) fn payment_params(
    context: &HandlerContext,
    headers: &HeaderMap,
    buyer: &BuyerId,
    PaymentDetails { method, return_url, options, account }: PaymentDetails,
) -> Result<PaymentParams, Problem> {
    // Only the shop's backend knows which Stripe customer belongs to a buyer. Without this check, a buyer
    // could charge another buyer's saved card.
    if (options.customer.is_some() || account.is_some()) && shop_role(context, headers).is_none() {
        let detail = "`customer` and `account` require a service token; send the payment from your backend";
        return Err(Problem::new(ErrorCode::Forbidden, detail));
    }
    let account = match account {
        None => account_for(context, buyer)?.name,
        Some(name) if context.backend.payment_provider.has_account(&name) => name,
        Some(_) => return Err(PaymentDetailsBody::invalid_field("account").into()),
    };
    Ok(PaymentParams { account, options: OmittedIfDefault(options), method, return_url })
}

fn account_for(context: &HandlerContext, buyer: &BuyerId) -> Result<PaymentAccount, Problem> {
    context.backend.payment_provider.account_for(buyer).ok_or_else(no_provider_problem)
}

pub(super) fn no_provider_problem() -> Problem {
    Problem::new(ErrorCode::NotFound, "this cluster has no payment provider configured")
}
