//! Purchases: reserving and paying in one request.

use api_model::request::PurchaseBody;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use engine::{BuyerId, PaymentMode, ProductId};

use super::deferred_signatures::TokenAttempt;
use super::hold_body::ReservationFields;
use super::json::ReservationJson;
use super::payment_body::PaymentDetails;
use super::payments::payment_params;
use super::requester::shop_role;
use super::steps::{
    self, AdmittedBuyerRequest, AttemptKind, ReservationAttempt, SUCCESS_HEADER_DOCS, record_and_respond,
    submit_attempt,
};
use crate::handler::api_request::ApiRequest;
use crate::handler::bot_challenge::ChallengeScope;
use crate::handler::context::{CommandOutput, HandlerContext};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::AttemptCaller;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

pub(super) const CREATE_PURCHASE_PATH: &str = "/v1/products/{id}/purchases";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    steps::attempt_operation(CREATE_PURCHASE_PATH, "purchase", "Reserve and pay in one request")
        .description(
            "If the product's `payment` is `provider`, `payment_method` or `confirmation_token` is \
             required and the payment continues after the response. Poll or stream the reservation \
             until its status is final.",
        )
        .request_body::<PurchaseBody>()
        .json_response::<ReservationJson<'_>>(
            201,
            "Returns the reservation with the ID of its order. No payment was required.",
        )
        .response_headers(SUCCESS_HEADER_DOCS)
        .json_response::<ReservationJson<'_>>(202, "Returns the reservation. The payment is in progress.")
        .response_headers(SUCCESS_HEADER_DOCS)
        .error_codes(&[ErrorCode::PreconditionFailed])
        .register(table, RouteCategory::Shop, create_purchase);
}

/// Reserves units and pays by card, or creates the order immediately if the product needs no payment.
async fn create_purchase(PathId(product): PathId<ProductId>, mut request: ApiRequest) -> Response {
    let context = request.unchecked_context();
    let caller = request.identify_for_attempt();
    let buyer = caller.buyer.as_ref().ok();
    let shard = context.shard_for_reservation(&product, buyer);
    match AdmittedBuyerRequest::admit_attempt(&context, shard, buyer, caller.token, request.client_ip) {
        Ok(mut admission) => {
            let result = submit_purchase(&context, product, caller, &mut request, &mut admission).await;
            admission.respond_with_quota_headers(record_and_respond(
                &context,
                &request.headers,
                || context.credential(&request),
                result,
            ))
        }
        Err(problem) => {
            record_and_respond(&context, &request.headers, || context.credential(&request), Err(problem))
                .into_response()
        }
    }
}

async fn submit_purchase<'c>(
    context: &'c HandlerContext,
    product: ProductId,
    caller: AttemptCaller,
    request: &mut ApiRequest,
    admission: &mut AdmittedBuyerRequest<'c>,
) -> Result<CommandOutput, Problem> {
    let (reservation, payment) = request.parse_body::<PurchaseBody>().await?;
    let reservation_fields = ReservationFields::new(reservation);
    let card = PaymentDetails::new(payment)?;
    let key = IdempotencyKey::from_required_header(&request.headers)?;
    let buyer = caller.buyer?;
    let kind = attempt_kind(context, &request.headers, &product, &buyer, card)?;
    let mut attempt = ReservationAttempt::new(admission.shard, product, buyer, reservation_fields, kind);

    if let Some(token) = caller.token {
        let ApiRequest { ref headers, deadline, .. } = *request;
        let request = TokenAttempt { token, headers, attempt: &mut attempt, key: &key, deadline };
        Box::pin(admission.refuse_or_verify(context, request)).await?;
    }

    let scope = ChallengeScope {
        route: CREATE_PURCHASE_PATH,
        buyer: &attempt.buyer,
        product_or_group: &attempt.product,
        idempotency_key: &key,
    };
    context
        .challenge_enforcer
        .enforce(
            &*context.backend.shard_client,
            &request.headers,
            scope,
            admission.suspicion_level,
            attempt.fields.access_code.is_some(),
        )
        .await?;

    if context.authenticator.jwts_use_email() {
        Box::pin(admission.link_account(context, &request.headers, &mut attempt, &key, request.deadline))
            .await?;
    }

    attempt.trust_email_from_shop(context, || shop_role(context, &request.headers).is_some());
    let ApiRequest { client_ip, deadline, .. } = *request;
    if context.decline_tracker.is_none() || !matches!(attempt.kind, AttemptKind::Payment(_)) {
        return submit_attempt(context, attempt, key, client_ip, deadline).await;
    }

    // Boxed so that it does not enlarge the future of every purchase.
    Box::pin(async move {
        match context.open_payment(&attempt.buyer, client_ip) {
            Ok(payment) => payment.finish(submit_attempt(context, attempt, key, client_ip, deadline).await),
            Err(limit) => {
                let scoped_key = attempt.scoped_key(&key);
                let submission = async { submit_attempt(context, attempt, key, client_ip, deadline).await };
                context.replay_despite(limit, scoped_key, deadline, submission).await
            }
        }
    })
    .await
}

/// Decides whether the purchase starts a payment. The card is ignored if the product needs no payment or no
/// payment provider is configured. The cached product used here can be a second out of date. That is safe,
/// because the shard checks the product's payment mode again when it applies the command.
fn attempt_kind(
    context: &HandlerContext,
    headers: &HeaderMap,
    product: &ProductId,
    buyer: &BuyerId,
    card: Option<PaymentDetails>,
) -> Result<AttemptKind, Problem> {
    let Some(card) = card.filter(|_| context.backend.payment_provider.is_configured()) else {
        return Ok(AttemptKind::Order);
    };
    let product = context.backend.shard_client.cached_product(product);
    let free_product = product.filter(|product| product.terms.payment_mode == PaymentMode::None);
    match free_product {
        None => payment_params(context, headers, buyer, card).map(Box::new).map(AttemptKind::Payment),
        // A hidden product must fail as an unknown one does.
        Some(product) if !product.details.is_public() => {
            payment_params(context, headers, buyer, card).map(|_| AttemptKind::Order)
        }
        Some(_) => Ok(AttemptKind::Order),
    }
}
