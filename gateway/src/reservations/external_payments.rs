//! Routes for external payments, which the merchant's application collects itself. The application calls
//! `checkout` when a payment starts, then `confirm` if the payment succeeds or `release` if it fails.

use api_model::request::{Body, PaymentConfirmationBody, Valid};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{AbandonCheckout, Checkout, Confirm, ConfirmOptions};
use engine::{Command, Money, OmittedIfDefault, ReservationId};

use super::edits::to_charges;
use super::json::{ReservationJson, reservation_response};
use super::steps;
use crate::backend_api::ids;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, REPLAYED_HEADER_DOC, parameters, post};
use crate::handler::responses;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::{ApiTokenCaller, ResponseAudience, Role};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) fn declare_routes(table: &mut RouteTable) {
    let step_operation = |path, id, summary| {
        post(path, id, summary)
            .requires_auth(AuthRequirement::Role(Role::Service))
            .parameters([parameters::buyer_id_header(false)])
            .accepts_idempotency_key()
            .error_codes(&[ErrorCode::Conflict, ErrorCode::ReservationExpired])
    };

    step_operation("/v1/reservations/{id}/checkout", "checkout_reservation", "Start an external payment")
        .error_codes(&[ErrorCode::SalePaused])
        .requires_empty_body()
        .json_response::<ReservationJson<'_>>(
            200,
            "Returns the reservation with status `paying`. Confirm the payment before `payment.pay_by`.",
        )
        .response_headers(&[REPLAYED_HEADER_DOC])
        .register(table, RouteCategory::Shop, start_checkout);

    step_operation("/v1/reservations/{id}/confirm", "confirm_reservation", "Confirm an external payment")
        .description(
            "If the reservation has expired, the request fails with 410 `reservation_expired`. With \
             `reserve_if_expired`, it orders the units under a new reservation instead, or fails as a new \
             attempt would. Refund a payment that gets no order.",
        )
        .error_codes(steps::ATTEMPT_ERROR_CODES)
        .request_body::<PaymentConfirmationBody>()
        .json_response::<ReservationJson<'_>>(
            200,
            "Returns the reservation with status `paid` and the ID of its order.",
        )
        .response_headers(&[REPLAYED_HEADER_DOC])
        .register(table, RouteCategory::Shop, confirm_payment);

    step_operation(
        "/v1/reservations/{id}/release",
        "release_reservation",
        "Report a failed external payment",
    )
    .requires_empty_body()
    .json_response::<ReservationJson<'_>>(
        200,
        "Returns the reservation with status `held`, or `expired` if the hold has run out.",
    )
    .response_headers(&[REPLAYED_HEADER_DOC])
    .register(table, RouteCategory::Shop, release_payment);
}

/// Marks an external payment as started.
async fn start_checkout(
    PathId(reservation): PathId<ReservationId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let payment_request = ExternalPaymentRequest::new(request, reservation, "checkout")?;
    let command = Command::Checkout(Checkout { reservation, buyer: payment_request.caller.buyer.clone() });
    payment_request.submit(command).await
}

/// The caller must fill in the buyer.
fn to_confirm(body: Valid<PaymentConfirmationBody>, reservation: ReservationId) -> Result<Confirm, Problem> {
    let is_tax_valid = body.included_tax_amount.is_none() || body.charges.is_some();
    PaymentConfirmationBody::check_field("included_tax_amount", is_tax_valid)?;

    let shard = reservation.shard();
    let options = ConfirmOptions {
        charges: body.charges.as_deref().map(to_charges).transpose()?,
        included_tax: body.included_tax_amount,
        replacement: body.reserve_if_expired.then(|| ids::new_reservation_id(shard)),
    };
    Ok(Confirm {
        reservation,
        buyer: None,
        order: ids::new_order_id(shard),
        options: OmittedIfDefault((options != ConfirmOptions::default()).then(|| Box::new(options))),
        payment: body.payment_reference,
        paid: Money { amount: body.amount, currency: body.currency },
    })
}

/// Records a successful external payment and creates the order.
async fn confirm_payment(
    PathId(reservation): PathId<ReservationId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let confirm = to_confirm(request.parse_body::<PaymentConfirmationBody>().await?, reservation)?;
    let payment_request = ExternalPaymentRequest::new(request, reservation, "confirm")?;
    let command = Command::Confirm(Confirm { buyer: payment_request.caller.buyer.clone(), ..confirm });
    payment_request.submit(command).await.map_err(|problem| match problem.expected_amount() {
        Some(total) => problem.with_detail(format!(
            "`amount` must be {total}, the price of the units plus the charges; send all shipping, tax, \
             fees and discounts as `charges`"
        )),
        None => problem,
    })
}

/// Records that an external payment failed or was abandoned.
async fn release_payment(
    PathId(reservation): PathId<ReservationId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let payment_request = ExternalPaymentRequest::new(request, reservation, "release")?;
    let command = Command::AbandonCheckout(AbandonCheckout {
        reservation,
        buyer: payment_request.caller.buyer.clone(),
    });
    payment_request.submit(command).await
}

/// An authenticated request for one step of an external payment.
struct ExternalPaymentRequest {
    context: HandlerContext,
    request: ApiRequest,
    reservation: ReservationId,
    action: &'static str,
    caller: ApiTokenCaller,
    idempotency_key: Option<IdempotencyKey>,
}

impl ExternalPaymentRequest {
    fn new(
        request: ApiRequest,
        reservation: ReservationId,
        action: &'static str,
    ) -> Result<ExternalPaymentRequest, Problem> {
        let idempotency_key = IdempotencyKey::from_optional_header(&request.headers)?;
        let (context, caller) = request.authorize_operator()?;
        Ok(ExternalPaymentRequest { context, request, reservation, action, caller, idempotency_key })
    }

    async fn submit(self, command: Command) -> Result<Response, Problem> {
        let context = &self.context;
        let shard = context.check_shard_exists(self.reservation.shard())?;
        let route = format!("POST /v1/reservations/{}/{}", self.reservation, self.action);
        let scoped_key =
            self.idempotency_key.map(|key| key.into_scoped(self.caller.idempotency_namespace(), route));
        let output = context.submit(shard, command, scoped_key, self.request.deadline).await?;
        let reservation = responses::expect_reservation(output.response)?;
        if let Some(response) = super::payments::out_of_stock_response(&reservation, output.replayed) {
            return Ok(response);
        }

        let audience = ResponseAudience::for_buyer(self.caller.buyer.as_ref());
        let response = reservation_response(
            StatusCode::OK,
            &reservation,
            audience,
            &context.stream_url_signer(context.credential(&self.request)),
        );
        Ok(responses::with_replayed_header(response, output.replayed))
    }
}
