//! Provider payments and external payments.

use crate::body::{CardForm, ConfirmationForm};
use crate::identity::Role;
use crate::openapi::access::Access;
use crate::openapi::operation::{Operation, get, post};
use crate::openapi::parameters::{buyer_id, required_header};
use crate::openapi::schemas;
use crate::problem::Code;
use crate::routes::ConfigJson;
use crate::view::ReservationJson;

const REPLAYED: &[(&str, &str)] = &[(
    "Idempotent-Replayed",
    "`true` if this response is a replay of an earlier request with the same idempotency key.",
)];

pub(super) fn operations() -> Vec<Operation> {
    let mut all = provider_payments();
    all.extend(external_payments());
    all
}

fn provider_payments() -> Vec<Operation> {
    vec![
        get("/v1/payment-config", "get_payment_config", "Retrieve a buyer's payment configuration")
            .access(Access::Buyer)
            .json_response::<ConfigJson<'_>>(
                200,
                "Returns the provider account and publishable key for tokenizing the buyer's card. A buyer \
                 always gets the same account.",
            )
            .errors(&[Code::NotFound]),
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
            .response_headers(REPLAYED)
            .errors(&[Code::Conflict, Code::ReservationExpired]),
        post("/v1/webhooks/stripe", "receive_stripe_event", "Receive a Stripe webhook event")
            .description(
                "Called by the payment provider. The event must be signed and no larger than 256 KiB. After \
                 a 200 response, it does not need to be resent.",
            )
            .parameters([required_header(
                "Stripe-Signature",
                schemas::signature(),
                "The payment provider's signature of the request body.",
            )])
            .provider_event_body()
            .errors(&[Code::NotFound, Code::Unavailable]),
    ]
}

fn external_payments() -> Vec<Operation> {
    let step = |path, id, summary| {
        post(path, id, summary)
            .access(Access::Role(Role::Service))
            .parameters([buyer_id(false)])
            .accepts_idempotency_key()
            .errors(&[Code::Conflict, Code::ReservationExpired])
    };
    vec![
        step("/v1/reservations/{id}/checkout", "checkout_reservation", "Start an external payment")
            .empty_body()
            .json_response::<ReservationJson<'_>>(
                200,
                "Returns the reservation with status `paying`. Confirm the payment before `payment.pay_by`.",
            )
            .response_headers(REPLAYED),
        step("/v1/reservations/{id}/confirm", "confirm_reservation", "Confirm an external payment")
            .description(
                "If the confirmation arrives too late, the request fails with 410 `reservation_expired`. In \
                 that case, refund the payment.",
            )
            .request_body::<ConfirmationForm>()
            .json_response::<ReservationJson<'_>>(
                200,
                "Returns the reservation with status `paid` and the ID of its order.",
            )
            .response_headers(REPLAYED),
        step("/v1/reservations/{id}/release", "release_reservation", "Report a failed external payment")
            .empty_body()
            .json_response::<ReservationJson<'_>>(
                200,
                "Returns the reservation with status `held`, or `expired` if the hold has run out.",
            )
            .response_headers(REPLAYED),
    ]
}
