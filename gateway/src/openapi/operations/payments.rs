//! Provider payments and external payments.

use crate::body::{CardForm, ConfirmationForm};
use crate::identity::Role;
use crate::openapi::caller::Caller;
use crate::openapi::operation::{Operation, get, post};
use crate::openapi::parameters::{buyer, needed};
use crate::openapi::text;
use crate::problem::Code;
use crate::routes::ConfigJson;
use crate::view::ReservationJson;

const REPLAYED: &[(&str, &str)] = &[(
    "Idempotent-Replayed",
    "`true` if this response is a replay of an earlier request with the same idempotency key.",
)];

pub(super) fn described() -> Vec<Operation> {
    let mut all = by_the_provider();
    all.extend(by_the_shop());
    all
}

fn by_the_provider() -> Vec<Operation> {
    vec![
        get("/v1/payment-config", "get_payment_config", "Retrieve a buyer's payment configuration")
            .by(Caller::Buyer)
            .shows::<ConfigJson<'_>>(
                200,
                "Returns the provider account and publishable key for tokenizing the buyer's card. A buyer \
                 always gets the same account.",
            )
            .refuses(&[Code::NotFound]),
        post("/v1/reservations/{id}/payment", "pay_reservation", "Pay for a reservation")
            .by(Caller::Buyer)
            .keyed()
            .says(
                "Starts a payment through the payment provider. If the card is declined, send a new request \
                 with another card and a new idempotency key. A reservation allows up to three payment \
                 attempts.",
            )
            .takes::<CardForm>()
            .shows::<ReservationJson<'_>>(202, "Returns the reservation. The payment is in progress.")
            .headed(REPLAYED)
            .refuses(&[Code::Conflict, Code::ReservationExpired]),
        post("/v1/webhooks/stripe", "receive_stripe_event", "Receive a Stripe webhook event")
            .says(
                "Called by the payment provider. The event must be signed and no larger than 256 KiB. After \
                 a 200 response, it does not need to be resent.",
            )
            .with([needed(
                "Stripe-Signature",
                text::signature(),
                "The payment provider's signature of the request body.",
            )])
            .takes_event()
            .refuses(&[Code::NotFound, Code::Unavailable]),
    ]
}

fn by_the_shop() -> Vec<Operation> {
    let step = |path, id, summary| {
        post(path, id, summary)
            .by(Caller::Role(Role::Service))
            .with([buyer(false)])
            .perhaps_keyed()
            .refuses(&[Code::Conflict, Code::ReservationExpired])
    };
    vec![
        step("/v1/reservations/{id}/checkout", "checkout_reservation", "Start an external payment")
            .takes_nothing()
            .shows::<ReservationJson<'_>>(
                200,
                "Returns the reservation with status `paying`. Confirm the payment before `payment.pay_by`.",
            )
            .headed(REPLAYED),
        step("/v1/reservations/{id}/confirm", "confirm_reservation", "Confirm an external payment")
            .says(
                "If the confirmation arrives too late, the request fails with 410 `reservation_expired`. In \
                 that case, refund the payment.",
            )
            .takes::<ConfirmationForm>()
            .shows::<ReservationJson<'_>>(
                200,
                "Returns the reservation with status `paid` and the ID of its order.",
            )
            .headed(REPLAYED),
        step("/v1/reservations/{id}/release", "release_reservation", "Report a failed external payment")
            .takes_nothing()
            .shows::<ReservationJson<'_>>(
                200,
                "Returns the reservation with status `held`, or `expired` if the hold has run out.",
            )
            .headed(REPLAYED),
    ]
}
