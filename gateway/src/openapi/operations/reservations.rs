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
    ("Location", "Where the reservation is."),
    ("Idempotent-Replayed", "`true` if this is the answer of an earlier request."),
];
/// Why an attempt comes to nothing.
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
        let says = "The solution of a `challenge`, where one was required.";
        [header("Challenge-Solution", text::solution(), says)]
    };
    vec![
        post("/v1/products/{id}/reservations", "reserve", "Hold units for a buyer")
            .by(Caller::Buyer)
            .keyed()
            .with(solution())
            .takes::<ReservationForm>()
            .shows::<ReservationJson<'_>>(201, "The units are held until `expires_at`.")
            .headed(HEADERS)
            .refuses(ATTEMPT),
        post("/v1/products/{id}/purchases", "purchase", "Reserve and pay in one call")
            .by(Caller::Buyer)
            .keyed()
            .with(solution())
            .says(
                "Where the product's `payment` is `provider` it takes a `payment_method`, and the payment goes on after the \
                 answer: read or watch the reservation until its status is final.",
            )
            .takes::<PurchaseForm>()
            .shows::<ReservationJson<'_>>(201, "Nothing was to be paid: the reservation is an order.")
            .headed(HEADERS)
            .shows::<ReservationJson<'_>>(202, "The payment is under way.")
            .headed(HEADERS)
            .refuses(ATTEMPT),
        get("/v1/reservations", "list_reservations", "Reservations, newest first")
            .by(Caller::Reader)
            .with([query("status", text::word::<ReservationStatus>(), "Only in this state.")])
            .with([reference(), group(), consistent()])
            .lists::<ReservationJson<'_>>(text::id()),
        get("/v1/reservations/{id}", "get_reservation", "A reservation")
            .by(Caller::Reader)
            .shows::<ReservationJson<'_>>(200, "The reservation as it is now."),
        get("/v1/reservations/{id}/stream", "watch_reservation", "A reservation as it changes")
            .by(Caller::Reader)
            .says(
                "Server-sent events named `reservation`, each with the reservation as the `GET` has it: the first at once, then \
                 at each change. The stream ends with the final state. Browsers open the `stream_url` of the reservation.",
            )
            .or_ticket()
            .gives(200, EVENTS, "The events.")
            .answers(204, Response::new("The last event was seen: there is nothing to connect for again.")),
        delete("/v1/reservations/{id}", "cancel_reservation", "Give a hold back")
            .by(Caller::Holder)
            .says("Its units are free at once. Doing so again gives the same answer.")
            .shows::<ReservationJson<'_>>(200, "The reservation is cancelled.")
            .refuses(&[Code::Conflict, Code::ReservationExpired]),
    ]
}
