//! The route that reserves several products of a group, all or none.

use api_model::request::CartBody;
use axum::response::{IntoResponse, Response};
use engine::{GroupId, InvalidField, PaymentMode, ProductId, Refusal};

use super::deferred_signatures::TokenAttempt;
use super::hold_body::ReservationFields;
use super::json::ReservationJson;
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
use crate::http::problem::Problem;

pub(super) const CART_PATH: &str = "/v1/groups/{group}/reservations";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    steps::attempt_operation(CART_PATH, "reserve_cart", "Reserve a cart")
        .description(
            "Holds all lines or none, as one reservation with one deadline, payment and order. The group must have \
             `carts` set. If a line is refused, the error has its position in `line`.",
        )
        .request_body::<CartBody>()
        .json_response::<ReservationJson<'_>>(201, "Returns the reservation.")
        .response_headers(SUCCESS_HEADER_DOCS)
        .register(table, RouteCategory::Shop, reserve_cart);
}

async fn reserve_cart(PathId(group): PathId<GroupId>, mut request: ApiRequest) -> Response {
    let context = request.unchecked_context();
    let caller = request.identify_for_attempt();
    let buyer = caller.buyer.as_ref().ok();
    let shard = context.shard_of(&ProductId::from(&group));
    match AdmittedBuyerRequest::admit_attempt(&context, shard, buyer, caller.token, request.client_ip) {
        Ok(mut admission) => {
            let result = submit_cart(&context, &group, caller, &mut request, &mut admission).await;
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

async fn submit_cart<'c>(
    context: &'c HandlerContext,
    group: &GroupId,
    caller: AttemptCaller,
    request: &mut ApiRequest,
    admission: &mut AdmittedBuyerRequest<'c>,
) -> Result<CommandOutput, Problem> {
    let (product, fields) = ReservationFields::of_cart(request.parse_body::<CartBody>().await?, group)?;
    let key = IdempotencyKey::from_required_header(&request.headers)?;
    let buyer = caller.buyer?;
    let mut attempt = ReservationAttempt::new(admission.shard, product, buyer, fields, AttemptKind::Hold);

    if let Some(token) = caller.token {
        let ApiRequest { ref headers, deadline, .. } = *request;
        let request = TokenAttempt { token, headers, attempt: &mut attempt, key: &key, deadline };
        Box::pin(admission.refuse_or_verify(context, request)).await?;
    }

    let ReservationAttempt { product, buyer, fields, .. } = &attempt;
    let lines = Vec::from_iter(attempt.lines());
    check_total(context, &lines)?;

    let enforcer = &context.challenge_enforcer;
    let challenged =
        lines.iter().map(|&(id, _)| id).find(|id| enforcer.is_required(id, 0)).unwrap_or(product);
    let scope =
        ChallengeScope { route: CART_PATH, buyer, product_or_group: challenged, idempotency_key: &key };
    enforcer
        .enforce(
            &*context.backend.shard_client,
            &request.headers,
            scope,
            admission.suspicion_level,
            fields.access_code.is_some(),
        )
        .await?;

    if context.authenticator.jwts_use_email() {
        Box::pin(admission.link_account(context, &request.headers, &mut attempt, &key, request.deadline))
            .await?;
    }

    attempt.trust_email_from_shop(context, || shop_role(context, &request.headers).is_some());
    submit_attempt(context, attempt, key, request.client_ip, request.deadline).await
}

/// Refuses a cart that costs more than the provider can charge. A product's own limits prevent that for one line.
fn check_total(context: &HandlerContext, lines: &[(&ProductId, u32)]) -> Result<(), Problem> {
    let mut total = 0_u64;
    let mut limits = None;
    for &(id, quantity) in lines {
        let product = context.backend.shard_client.cached_product(id);
        // The shard refuses a line above the buyer's limit more helpfully. A hidden price must not show.
        let Some(product) = product.filter(|it| {
            it.terms.payment_mode == PaymentMode::Provider
                && quantity <= it.terms.max_per_buyer
                && it.details.is_public()
        }) else {
            continue;
        };
        total += product.terms.price.amount * u64::from(quantity);
        limits =
            limits.or_else(|| context.backend.payment_provider.amount_limits(product.terms.price.currency));
    }
    if limits.is_some_and(|limits| total > limits.max) {
        return Err(Refusal::Invalid(InvalidField::TotalAmount { total: total.cast_signed(), limits }).into());
    }
    Ok(())
}
