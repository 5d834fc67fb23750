//! The route that changes an unpaid reservation's quantity, lines, metadata, deadline or extra charges, such as
//! shipping.

use api_model::request::{Body, ChargeBody, ReservationPatch, Valid};
use axum::http::StatusCode;
use axum::response::Response;
use engine::{Command, EditExtension, EditReservation, Query, ReservationId};
use engine::{ExtraChargeLine, OmittedIfDefault};

use super::json::{ReservationJson, reservation_response};
use super::requester::BuyerOrShop;
use super::steps::{self, AdmittedBuyerRequest};
use crate::handler::accounts::Owned;
use crate::handler::api_request::ApiRequest;
use crate::handler::bot_challenge::ChallengeScope;
use crate::handler::openapi::{AuthRequirement, REPLAYED_HEADER_DOC, patch};
use crate::handler::responses;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

const PATH: &str = "/v1/reservations/{id}";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    patch(PATH, "update_reservation", "Update a reservation")
        .requires_auth(AuthRequirement::BuyerOrService)
        .accepts_idempotency_key()
        .parameters([steps::challenge_solution_header()])
        .description(
            "Changes a `held` reservation atomically. The unit price stays, and an increase of `quantity` \
             must pass the checks of a new reservation. A buyer can change only `quantity`, `lines` and \
             `metadata`, if each product's `buyer_can_edit` is true and `charges` is not set.",
        )
        .request_body::<ReservationPatch>()
        .json_response::<ReservationJson<'_>>(200, "Returns the reservation with its new `amount`.")
        .response_headers(&[REPLAYED_HEADER_DOC])
        .error_codes(steps::ATTEMPT_ERROR_CODES)
        .error_codes(&[ErrorCode::ReservationExpired])
        .register(table, RouteCategory::Shop, update_reservation);
}

async fn update_reservation(
    PathId(reservation): PathId<ReservationId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let changes = to_edit(request.parse_body::<ReservationPatch>().await?)?;
    let client_idempotency_key = IdempotencyKey::from_optional_header(&request.headers)?;
    let (context, requester) = BuyerOrShop::authorize(&request, Owned::Reservation(reservation)).await?;
    let shard = context.check_shard_exists(reservation.shard())?;

    // Every change that a buyer sends directly is rate limited, because each one is written to the Raft log.
    // A change that the shop's backend sends for a buyer is limited only if it sets the quantity. Such a
    // change can reserve more stock, so it is limited like a new reservation.
    let rate_limited_buyer =
        if changes.quantity.is_some() { requester.buyer.as_ref() } else { requester.direct_buyer() };
    let admission = rate_limited_buyer
        .map(|buyer| AdmittedBuyerRequest::admit(&context, shard, Some(buyer), request.client_ip))
        .transpose()?;

    let credential = context.credential(&request);
    let headers = &request.headers;
    let deadline = request.deadline;
    let result = async {
        // This read cannot go stale: only the reservation's group and currency matter, and they never
        // change.
        let query = Query::Reservation(reservation, requester.buyer.clone());
        let hold = responses::expect_reservation(context.query(shard, query, deadline).await?)?;
        if let (Some(buyer), Some(quantity), Some(admission)) =
            (rate_limited_buyer, changes.quantity, &admission)
        {
            // A solved anti-bot challenge must cover only this change. A solution is tied to an idempotency
            // key, but the request may have none, so derive a key that includes the reservation and quantity.
            let idempotency_key = &IdempotencyKey::derive_for_request(
                &format!("{reservation} {quantity}"),
                client_idempotency_key.as_ref(),
            );
            let challenge_scope =
                ChallengeScope { route: PATH, buyer, product_or_group: &hold.product, idempotency_key };
            let shard_client = &*context.backend.shard_client;
            context
                .challenge_enforcer
                .enforce_always(shard_client, headers, challenge_scope, admission.suspicion_level)
                .await?;
        }

        let command = Command::EditReservation(Box::new(EditReservation {
            reservation,
            buyer: requester.buyer.clone(),
            is_from_buyer: requester.direct_buyer().is_some(),
            provider_limits: context.backend.payment_provider.amount_limits(hold.price.currency),
            ..changes
        }));
        let scoped_key =
            requester.scoped_key(client_idempotency_key, format!("PATCH /v1/reservations/{reservation}"));
        let output = context.submit(shard, command, scoped_key, deadline).await?;

        let hold = responses::expect_reservation(output.response)?;
        let response = reservation_response(
            StatusCode::OK,
            &hold,
            requester.response_audience(),
            &context.stream_url_signer(credential),
        );
        Ok(responses::with_replayed_header(response, output.replayed))
    }
    .await;

    match admission {
        Some(admission) => Ok(admission.respond_with_quota_headers(result)),
        None => result,
    }
}

/// The caller must fill in which reservation to edit and who is editing it.
fn to_edit(body: Valid<ReservationPatch>) -> Result<EditReservation, Problem> {
    let has_charges = matches!(body.charges, Some(Some(_)));
    ReservationPatch::check_field("included_tax_amount", body.included_tax_amount.is_none() || has_charges)?;
    if body.quantity.is_some() && body.lines.is_some() {
        return Err(Problem::invalid_request("provide either `quantity` or `lines`"));
    }

    let lines = body.lines.into_iter().flatten().map(|line| (line.product_id, line.quantity));
    let edit = EditReservation {
        extension: EditExtension { lines: lines.collect() },
        quantity: body.quantity,
        metadata: body.metadata,
        expires_at: body.expires_at,
        charges: body.charges.map(|list| list.as_deref().map(to_charges).transpose()).transpose()?,
        included_tax: OmittedIfDefault(body.included_tax_amount),
        ..EditReservation::default()
    };
    if edit == EditReservation::default() {
        return Err(Problem::invalid_request(
            "provide at least one of `quantity`, `lines`, `metadata`, `expires_at` and `charges`",
        ));
    }
    Ok(edit)
}

/// Checks that each amount has the sign of its type, and is within the limit.
pub(super) fn to_charges(bodies: &[Valid<ChargeBody>]) -> Result<Vec<ExtraChargeLine>, Problem> {
    let charges =
        Vec::from_iter(bodies.iter().map(|body| ExtraChargeLine { kind: body.r#type, amount: body.amount }));
    match charges.iter().position(|charge| !charge.is_valid()) {
        Some(index) => Err(ReservationPatch::invalid_field(&format!("charges[{index}].amount")).into()),
        None => Ok(charges),
    }
}
