//! Reservations and purchases.

use engine::view::ReservationStatus;
use utoipa::openapi::Response;

use crate::body::{PurchaseForm, ReservationForm};
use crate::openapi::access::Access;
use crate::openapi::operation::{EVENT_STREAM, Operation, delete, get, post};
use crate::openapi::parameters::{consistent, group, header, query, reference};
use crate::openapi::schemas;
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
const ATTEMPT_ERRORS: &[Code] = &[
    Code::ChallengeRequired,
    Code::SaleNotStarted,
    Code::SalePaused,
    Code::SaleEnded,
    Code::LimitReached,
    Code::SoldOut,
    Code::Conflict,
];

pub(super) fn operations() -> Vec<Operation> {
    let solution = || {
        let description = "The solution to the `challenge` from a `challenge_required` error.";
        [header("Challenge-Solution", schemas::solution(), description)]
    };
    vec![
        post("/v1/products/{id}/reservations", "reserve", "Create a reservation")
            .access(Access::Buyer)
            .requires_idempotency_key()
            .parameters(solution())
            .request_body::<ReservationForm>()
            .json_response::<ReservationJson<'_>>(
                201,
                "Returns the reservation. The units are held until `expires_at`.",
            )
            .response_headers(HEADERS)
            .errors(ATTEMPT_ERRORS),
        post("/v1/products/{id}/purchases", "purchase", "Reserve and pay in one request")
            .access(Access::Buyer)
            .requires_idempotency_key()
            .parameters(solution())
            .description(
                "If the product's `payment` is `provider`, `payment_method` is required and the payment \
                 continues after the response. Poll or stream the reservation until its status is final.",
            )
            .request_body::<PurchaseForm>()
            .json_response::<ReservationJson<'_>>(
                201,
                "Returns the reservation with the ID of its order. No payment was required.",
            )
            .response_headers(HEADERS)
            .json_response::<ReservationJson<'_>>(202, "Returns the reservation. The payment is in progress.")
            .response_headers(HEADERS)
            .errors(ATTEMPT_ERRORS),
        get("/v1/reservations", "list_reservations", "List reservations, newest first")
            .access(Access::Reader)
            .parameters([query(
                "status",
                schemas::enum_of::<ReservationStatus>(),
                "Only return reservations with this status.",
            )])
            .parameters([reference(), group(), consistent()])
            .list_response::<ReservationJson<'_>>(schemas::id()),
        get("/v1/reservations/{id}", "get_reservation", "Retrieve a reservation")
            .access(Access::Reader)
            .json_response::<ReservationJson<'_>>(200, "Returns the reservation."),
        get("/v1/reservations/{id}/stream", "watch_reservation", "Stream a reservation")
            .access(Access::Reader)
            .description(
                "Streams server-sent events named `reservation`, each containing the reservation object. \
                 The first event is sent immediately, followed by one for each change. The stream ends when \
                 the status is final. In a browser, open the reservation's `stream_url`.",
            )
            .accepts_ticket()
            .raw_response(200, EVENT_STREAM, "Returns an event stream.")
            .response(
                204,
                Response::new("The client has already received the final event and should not reconnect."),
            ),
        delete("/v1/reservations/{id}", "cancel_reservation", "Cancel a reservation")
            .access(Access::BuyerOrService)
            .description(
                "Releases the held units immediately. Repeating the request returns the same response.",
            )
            .json_response::<ReservationJson<'_>>(200, "Returns the cancelled reservation.")
            .errors(&[Code::Conflict, Code::ReservationExpired]),
    ]
}
