//! `POST /v1/products/{id}/purchases`: reserve and pay in one call.

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use engine::{BuyerId, PaymentMode, ProductId};

use super::attempts::{Attempt, AttemptKind, record_and_respond, submit_attempt};
use super::payments::payment_params;
use crate::admission::AdmissionGuard;
use crate::backend::Ports;
use crate::body::{Card, PurchaseForm};
use crate::call::Call;
use crate::challenge::ChallengeScope;
use crate::context::{CommandOutput, Context};
use crate::idempotency::IdempotencyKey;
use crate::path_id::PathId;
use crate::port::{Payments, Sale};
use crate::problem::Problem;

pub(crate) const CREATE: &str = "/v1/products/{id}/purchases";

/// Reserves units and pays by card, or creates the order immediately if the product needs no payment.
pub(crate) async fn create<P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    request: Request,
) -> Response {
    let mut call = Call::new(&context, request);
    let buyer = context.identity.authorize_buyer(&call.headers);
    match AdmissionGuard::admit(&context, &product, &buyer, call.client) {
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
    admission: &AdmissionGuard<'_>,
) -> Result<CommandOutput, Problem> {
    let fields = call.parse_body::<PurchaseForm>().await?.validate()?;
    let key = IdempotencyKey::required(&call.headers)?;
    let buyer = buyer?;
    let purpose = ChallengeScope { route: CREATE, buyer: &buyer, product: &product, key: &key };
    context.verify_challenge(&call.headers, purpose, admission.suspicion).await?;
    let kind = attempt_kind(context, &product, &buyer, fields.card)?;
    let (quantity, reference, metadata) = (fields.quantity, fields.reference, fields.metadata);
    let attempt = Attempt { shard: admission.shard, product, buyer, quantity, reference, metadata, kind };
    submit_attempt(context, attempt, key, call.deadline).await
}

/// Decides whether the purchase starts a payment. The card is ignored if the product needs no payment or no
/// provider is configured. The cached product can be a second out of date, so the engine checks again.
fn attempt_kind<P: Ports>(
    context: &Context<P>,
    product: &ProductId,
    buyer: &BuyerId,
    card: Option<Card>,
) -> Result<AttemptKind, Problem> {
    let is_free = |payment| payment == PaymentMode::None;
    let product = context.ports.sale().product(product);
    match card {
        Some(card)
            if context.ports.payments().is_configured()
                && !product.is_some_and(|product| is_free(product.description.payment)) =>
        {
            payment_params(context, buyer, card).map(AttemptKind::Payment)
        }
        _ => Ok(AttemptKind::Order),
    }
}
