//! `POST /v1/products/{id}/purchases`: reserve and pay in one call.

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use engine::{BuyerId, PaymentMode, ProductId};

use super::attempts::{Aim, Attempt, counted, send};
use super::payments::means;
use crate::body::{Card, PurchaseForm};
use crate::call::Call;
use crate::challenge::Purpose;
use crate::context::{Context, Done};
use crate::idempotency::Key;
use crate::port::{Payments, Sale};
use crate::ports::Ports;
use crate::problem::Problem;
use crate::segment::Segment;
use crate::turn::Turn;

pub(crate) const CREATE: &str = "/v1/products/{id}/purchases";

/// Reserves units and pays by card, or creates the order immediately if the product needs no payment.
pub(crate) async fn create<P: Ports>(
    State(context): State<Context<P>>,
    Segment(product): Segment<ProductId>,
    request: Request,
) -> Response {
    let mut call = Call::new(&context, request);
    let buyer = context.identity.buyer(&call.headers);
    match Turn::begin(&context, &product, &buyer, call.client) {
        Ok(turn) => {
            let done = purchase(&context, product, buyer, &mut call, &turn).await;
            turn.end(counted(&context, done))
        }
        Err(problem) => counted(&context, Err(problem)).into_response(),
    }
}

async fn purchase<P: Ports>(
    context: &Context<P>,
    product: ProductId,
    buyer: Result<BuyerId, Problem>,
    call: &mut Call,
    turn: &Turn<'_>,
) -> Result<Done, Problem> {
    let wanted = call.form::<PurchaseForm>().await?.read()?;
    let key = Key::required(&call.headers)?;
    let buyer = buyer?;
    let purpose = Purpose { route: CREATE, buyer: &buyer, product: &product, key: &key };
    context.expect_solution(&call.headers, purpose, turn.too_many).await?;
    let aim = aim(context, &product, &buyer, wanted.card)?;
    let (quantity, reference, metadata) = (wanted.quantity, wanted.reference, wanted.metadata);
    let attempt = Attempt { shard: turn.shard, product, buyer, quantity, reference, metadata, aim };
    send(context, attempt, key, call.deadline).await
}

/// Decides whether the purchase starts a payment. The card is ignored if the product needs no payment or no
/// provider is configured. The cached product can be a second out of date, so the engine checks again.
fn aim<P: Ports>(
    context: &Context<P>,
    product: &ProductId,
    buyer: &BuyerId,
    card: Option<Card>,
) -> Result<Aim, Problem> {
    let free = |payment| payment == PaymentMode::None;
    let product = context.ports.sale().product(product);
    match card {
        Some(card)
            if context.ports.payments().is_configured()
                && !product.is_some_and(|product| free(product.description.payment)) =>
        {
            means(context, buyer, card).map(Aim::Payment)
        }
        _ => Ok(Aim::Order),
    }
}
