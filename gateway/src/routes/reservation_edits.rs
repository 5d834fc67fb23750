//! Changing the quantity, metadata, deadline or charges (amounts added to the price, such as shipping) of a
//! held reservation.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use engine::{Command, EditReservation, Query, ReservationId};

use super::attempts::{self, Admission};
use super::requester::Requester;
use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::body::ReservationPatch;
use crate::call::Call;
use crate::challenge::ChallengeScope;
use crate::context::Context;
use crate::idempotency::IdempotencyKey;
use crate::openapi::{Access, REPLAYED, patch};
use crate::path_id::PathId;
use crate::port::Payments;
use crate::problem::{Code, Problem};
use crate::responses;
use crate::view::ReservationJson;

const PATH: &str = "/v1/reservations/{id}";

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    patch(PATH, "update_reservation", "Update a reservation")
        .access(Access::BuyerOrService)
        .accepts_idempotency_key()
        .parameters([attempts::challenge_solution()])
        .description(
            "Changes a `held` reservation atomically. The unit price stays, and an increase of `quantity` \
             must pass the checks of a new reservation. A buyer can change only `quantity` and `metadata`, \
             if the product's `buyer_can_edit` is true and `charges` is not set.",
        )
        .request_body::<ReservationPatch>()
        .json_response::<ReservationJson<'_>>(200, "Returns the reservation with its new `amount`.")
        .response_headers(&[REPLAYED])
        .errors(attempts::ATTEMPT_ERRORS)
        .errors(&[Code::ReservationExpired])
        .serve(table, RouteGroup::Shop, update);
}

async fn update<P: Ports>(
    State(context): State<Context<P>>,
    PathId(reservation): PathId<ReservationId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let changes = call.parse_body::<ReservationPatch>().await?.validate()?;
    let key = IdempotencyKey::optional(&call.headers)?;
    let requester = Requester::authorize(&context, &call.headers)?;
    let shard = context.check_shard(reservation.shard())?;
    // A change of quantity can take units, so it is rate limited like a new reservation, even if the shop
    // sends it for a buyer. A buyer's other changes are rate limited too, because each is written to the log.
    let limited_buyer =
        if changes.quantity.is_some() { requester.buyer.as_ref() } else { requester.direct_buyer() };
    let admission =
        limited_buyer.map(|buyer| Admission::admit(&context, shard, Some(buyer), call.client)).transpose()?;
    let (headers, deadline) = (&call.headers, call.deadline);
    let result = async {
        // A reservation's product and currency never change, so this read cannot become stale.
        let query = Query::Reservation(reservation, requester.buyer.clone());
        let hold = responses::expect_reservation(context.query(shard, query, deadline).await?)?;
        if let (Some(buyer), Some(quantity), Some(admission)) = (limited_buyer, changes.quantity, &admission)
        {
            // A solved anti-bot challenge is valid for one idempotency key. The key is optional here, so add
            // the reservation and quantity to it. Otherwise one solution could be reused for other changes.
            let key = &IdempotencyKey::derived(&format!("{reservation} {quantity}"), key.as_ref());
            let scope = ChallengeScope { route: PATH, buyer, product: &hold.product, key };
            let inventory = context.ports.inventory();
            context.challenger.enforce(inventory, headers, scope, admission.suspicion_level).await?;
        }
        let command = Command::EditReservation(Box::new(EditReservation {
            reservation,
            buyer: requester.buyer.clone(),
            is_from_buyer: requester.direct_buyer().is_some(),
            provider_limits: context.ports.payments().amount_limits(hold.price.currency),
            ..changes
        }));
        let scope = requester.scope(key, format!("PATCH /v1/reservations/{reservation}"));
        let output = context.submit(shard, command, scope, deadline).await?;
        let hold = responses::expect_reservation(output.response)?;
        let response = responses::reservation(StatusCode::OK, &hold, requester.audience(), &context.signer());
        Ok(responses::replayed(response, output.replayed))
    }
    .await;
    match admission {
        Some(admission) => Ok(admission.finish(result)),
        None => result,
    }
}
