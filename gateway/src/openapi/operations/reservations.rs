//! Reservations and purchases.

use engine::view::ReservationStatus;
use utoipa::openapi::Response;

use crate::body::{PurchaseForm, ReservationForm};
use crate::openapi::caller::Caller;
use crate::openapi::operation::{EVENTS, Operation, delete, get, post};
use crate::openapi::parameters::{consistent, group, header, query, reference};
use crate::openapi::text;
use crate::problem::Code;
use crate::view::ReservationJson;

const HEADERS: &[(&str, &str)] = &[
    ("Location", "The path of the reservation."),
    (
        "Idempotent-Replayed",
        "`true` if this response is a replay of an earlier request with the same idempotency key.",
    ),
];
/// Codes that an attempt can be refused with.
const ATTEMPT: &[Code] = &[
    Code::ChallengeRequired,
    Code::SaleNotStarted,
    Code::SalePaused,
    Code::SaleEnded,
    Code::LimitReached,
    Code::SoldOut,
    Code::Conflict,
];

pub(super) fn described() -> Vec<Operation> {
    let solution = || {
        let says = "The solution to the `challenge` from a `challenge_required` error.";
        [header("Challenge-Solution", text::solution(), says)]
    };
    vec![
        post("/v1/products/{id}/reservations", "reserve", "Create a reservation")
            .by(Caller::Buyer)
            .keyed()
            .with(solution())
            .takes::<ReservationForm>()
            .shows::<ReservationJson<'_>>(
                201,
                "Returns the reservation. The units are held until `expires_at`.",
            )
            .headed(HEADERS)
            .refuses(ATTEMPT),
        post("/v1/products/{id}/purchases", "purchase", "Reserve and pay in one request")
            .by(Caller::Buyer)
            .keyed()
            .with(solution())
            .says(
                "If the product's `payment` is `provider`, `payment_method` is required and the payment \
                 continues after the response. Poll or stream the reservation until its status is final.",
            )
            .takes::<PurchaseForm>()
            .shows::<ReservationJson<'_>>(
                201,
                "Returns the reservation with the ID of its order. No payment was required.",
            )
            .headed(HEADERS)
            .shows::<ReservationJson<'_>>(202, "Returns the reservation. The payment is in progress.")
            .headed(HEADERS)
            .refuses(ATTEMPT),
        get("/v1/reservations", "list_reservations", "List reservations, newest first")
            .by(Caller::Reader)
            .with([query(
                "status",
                text::word::<ReservationStatus>(),
                "Only return reservations with this status.",
            )])
            .with([reference(), group(), consistent()])
            .lists::<ReservationJson<'_>>(text::id()),
        get("/v1/reservations/{id}", "get_reservation", "Retrieve a reservation")
            .by(Caller::Reader)
            .shows::<ReservationJson<'_>>(200, "Returns the reservation."),
        get("/v1/reservations/{id}/stream", "watch_reservation", "Stream a reservation")
            .by(Caller::Reader)
            .says(
                "Streams server-sent events named `reservation`, each containing the reservation object. \
                 The first event is sent immediately, followed by one for each change. The stream ends when \
                 the status is final. In a browser, open the reservation's `stream_url`.",
            )
            .or_ticket()
            .gives(200, EVENTS, "Returns an event stream.")
            .answers(
                204,
                Response::new("The client has already received the final event and should not reconnect."),
            ),
        delete("/v1/reservations/{id}", "cancel_reservation", "Cancel a reservation")
            .by(Caller::Holder)
            .says("Releases the held units immediately. Repeating the request returns the same response.")
            .shows::<ReservationJson<'_>>(200, "Returns the cancelled reservation.")
            .refuses(&[Code::Conflict, Code::ReservationExpired]),
    ]
}
