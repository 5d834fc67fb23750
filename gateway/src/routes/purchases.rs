//! Purchases: reserving and paying in one request.

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use engine::{BuyerId, PaymentMode, ProductId};

use super::attempts::{
    self, Admission, Attempt, AttemptKind, SUCCESS_HEADERS, record_and_respond, submit_attempt,
};
use super::payments::payment_params;
use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::body::{Card, PurchaseForm};
use crate::call::Call;
use crate::challenge::ChallengeScope;
use crate::context::{CommandOutput, Context};
use crate::idempotency::IdempotencyKey;
use crate::path_id::PathId;
use crate::port::{Inventory, Payments};
use crate::problem::{Code, Problem};
use crate::view::ReservationJson;

pub(super) const CREATE_PATH: &str = "/v1/products/{id}/purchases";

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    attempts::operation(CREATE_PATH, "purchase", "Reserve and pay in one request")
        .description(
            "If the product's `payment` is `provider`, `payment_method` or `confirmation_token` is \
             required and the payment continues after the response. Poll or stream the reservation \
             until its status is final.",
        )
        .request_body::<PurchaseForm>()
        .json_response::<ReservationJson<'_>>(
            201,
            "Returns the reservation with the ID of its order. No payment was required.",
        )
        .response_headers(SUCCESS_HEADERS)
        .json_response::<ReservationJson<'_>>(202, "Returns the reservation. The payment is in progress.")
        .response_headers(SUCCESS_HEADERS)
        .errors(&[Code::PreconditionFailed])
        .serve(table, RouteGroup::Shop, create);
}

/// Reserves units and pays by card, or creates the order immediately if the product needs no payment.
async fn create<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    mut call: Call,
) -> Response {
    let buyer = context.authenticator.authorize_buyer(&call.headers);
    let shard = context.shard_of_attempt(&product, buyer.as_ref().ok());
    match Admission::admit(&context, shard, buyer.as_ref().ok(), call.client) {
        Ok(admission) => {
            let result = purchase(&context, product, buyer, &mut call, &admission).await;
            admission.finish(record_and_respond(&context, result))
        }
        Err(problem) => record_and_respond(&context, Err(problem)).into_response(),
    }
}

async fn purchase<P: Ports>(
    context: &Context<P>,
    product: ProductId,
    buyer: Result<BuyerId, Problem>,
    call: &mut Call,
    admission: &Admission<'_>,
) -> Result<CommandOutput, Problem> {
    let (fields, card) = call.parse_body::<PurchaseForm>().await?.validate()?;
    let key = IdempotencyKey::required(&call.headers)?;
    let buyer = buyer?;
    let kind = attempt_kind(context, &call.headers, &product, &buyer, card)?;
    let scope = ChallengeScope { route: CREATE_PATH, buyer: &buyer, product: &product, key: &key };
    context
        .challenger
        .enforce(context.ports.inventory(), &call.headers, scope, admission.suspicion_level)
        .await?;
    let attempt = Attempt { shard: admission.shard, product, buyer, fields, kind };
    submit_attempt(context, attempt, key, call.deadline).await
}

/// Decides whether the purchase starts a payment. The card is ignored if the product needs no payment or no
/// provider is configured. The cached product can be a second out of date, so the engine checks again.
fn attempt_kind<P: Ports>(
    context: &Context<P>,
    headers: &HeaderMap,
    product: &ProductId,
    buyer: &BuyerId,
    card: Option<Card>,
) -> Result<AttemptKind, Problem> {
    let needs_no_payment = |payment| payment == PaymentMode::None;
    let product = context.ports.inventory().product(product);
    match card {
        Some(card)
            if context.ports.payments().is_configured()
                && !product.is_some_and(|product| needs_no_payment(product.terms.payment)) =>
        {
            payment_params(context, headers, buyer, card).map(AttemptKind::Payment)
        }
        _ => Ok(AttemptKind::Order),
    }
}
