//! Routes with which an operator corrects or clears an order or mails its confirmation again, and a buyer cancels a free one.

use std::collections::BTreeMap;
use std::time::Instant;

use api_model::OrderJson;
use api_model::request::{ClearanceBody, OrderPatch, Text};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::CancelFreeOrder;
use engine::sale::{CONSENT_KEYS, COUNTRY_KEY, DELIVERY_KEY, PICKUP};
use engine::view::OrderView;
use engine::{Command, Country, EmailAddress, Metadata, MetadataPatch, OrderId, Query, ShardResponse};

use crate::backend_api::ids;
use crate::handler::accounts::Owned;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{CommandOutput, HandlerContext};
use crate::handler::openapi::{AuthRequirement, REPLAYED_HEADER_DOC, patch, post};
use crate::handler::responses::{json_response, order_json, with_replayed_header};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::{ResponseAudience, Role};
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};
use crate::reservations::requester::BuyerOrShop;
use crate::reservations::steps::AdmittedBuyerRequest;

/// Fits the largest metadata with every character escaped.
const BODY_BYTES_MAX: usize = 256 * 1024;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    patch("/v1/orders/{id}", "update_order", "Correct an order")
        .requires_auth(AuthRequirement::Role(Role::Support))
        .description(
            "Merges `metadata` by key. The amounts do not change, even if the country does. In an order from \
             the sale page, a new `country` must be a country code, and the accepted terms cannot be changed.",
        )
        .accepts_idempotency_key()
        .request_body::<OrderPatch>()
        .json_response::<OrderJson>(200, "Returns the corrected order.")
        .response_headers(&[REPLAYED_HEADER_DOC])
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, update_order);

    post("/v1/orders/{id}/confirmation", "resend_confirmation", "Send an order's confirmation again")
        .requires_auth(AuthRequirement::Role(Role::Support))
        .description(
            "Mails the confirmation to `metadata.email`, or else to the address with which the buyer signed in. \
             Returns 409 if mail is not configured.",
        )
        .accepts_idempotency_key()
        .requires_empty_body()
        .json_response::<OrderJson>(200, "Returns the order. The mail will be sent.")
        .response_headers(&[REPLAYED_HEADER_DOC])
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, resend_confirmation);

    post("/v1/orders/{id}/clear", "clear_order", "Clear a reason not to ship an order")
        .requires_auth(AuthRequirement::Role(Role::Support))
        .description(
            "Removes `reason` from `do_not_ship`. Clearing `refund_failed` also ends its alarm, and moves no money. An \
             order without the reason does not change.",
        )
        .accepts_idempotency_key()
        .request_body::<ClearanceBody>()
        .json_response::<OrderJson>(200, "Returns the order.")
        .response_headers(&[REPLAYED_HEADER_DOC])
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, clear_order);

    post("/v1/orders/{id}/cancel", "cancel_order", "Cancel a free order")
        .requires_auth(AuthRequirement::BuyerOrService)
        .description(
            "Puts the units back on sale, if the group has `buyers_cancel_free_orders`. Repeating the request \
             changes nothing.",
        )
        .requires_empty_body()
        .json_response::<OrderJson>(200, "Returns the order, with the status `refunded`.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Shop, cancel_order);
}

async fn update_order(PathId(id): PathId<OrderId>, mut request: ApiRequest) -> Result<Response, Problem> {
    request.raise_body_limit(BODY_BYTES_MAX);
    let patch = request.parse_body::<OrderPatch>().await?.metadata;
    let (context, operator) = request.authorize_operator()?;
    let key = IdempotencyKey::scoped_from_optional_header(
        &request.headers,
        operator.role.idempotency_namespace(),
        format_args!("PATCH /v1/orders/{id}"),
    )?;
    let shard = context.check_shard_exists(id.shard())?;
    let patch = check_correction(&context, id, patch, request.deadline).await?;
    order_response(
        &context,
        context.submit_for_order(shard, Command::EditOrder(id, patch), key, request.deadline).await?,
        ResponseAudience::Observer,
    )
}

/// Checks the values that the patch changes, and returns it with their standard forms.
async fn check_correction(
    context: &HandlerContext,
    id: OrderId,
    patch: MetadataPatch,
    deadline: Instant,
) -> Result<MetadataPatch, Problem> {
    let MetadataPatch::Merge(changes) = &patch else { return Ok(patch) };
    let response = context.query(id.shard(), Query::Order(id, None), deadline).await?;
    let ShardResponse::Order(order) = response else { return Err(Problem::unexpected_response(&response)) };
    let is_from_page = is_from_sale_page(context, &order);

    let mut checked = BTreeMap::new();
    for (key, value) in changes.iter() {
        let is_changed = value != order.metadata.get(key).unwrap_or_default();
        let value = if is_changed { check_new_value(key, value, is_from_page)? } else { value.to_owned() };
        checked.insert(key.to_owned(), value);
    }
    if context.check_group_has_page(order.product.group()).is_ok() {
        check_address_stays_complete(&order.metadata, &checked)?;
    }
    Metadata::new(checked).map(MetadataPatch::Merge).map_err(|_| Problem::internal())
}

/// Refuses `changes` that take from an address a part which the sale page's checkout requires.
fn check_address_stays_complete(old: &Metadata, changes: &BTreeMap<String, String>) -> Result<(), Problem> {
    let old_value = |key: &str| old.get(key).unwrap_or_default().trim();
    let new_value = |key: &str| changes.get(key).map_or(old_value(key), |value| value.trim());
    let [was_pickup, is_pickup] = [old_value(DELIVERY_KEY), new_value(DELIVERY_KEY)].map(|it| it == PICKUP);
    if old_value("line1").is_empty() && !was_pickup {
        return Ok(());
    }

    let is_missing = |&key: &&str| {
        let is_required = match key {
            "name" => !old_value(key).is_empty(),
            _ if is_pickup => false,
            // Not every country has postal codes.
            "postal_code" => !old_value(key).is_empty() && new_value(COUNTRY_KEY) == old_value(COUNTRY_KEY),
            _ => was_pickup || !old_value(key).is_empty(),
        };
        is_required && new_value(key).is_empty()
    };
    match ["name", "line1", "city", "postal_code", COUNTRY_KEY].into_iter().find(is_missing) {
        Some(key) => Err(Problem::invalid_request(format!(
            "the order could not be delivered without `metadata.{key}`; send a value for it, or erase the buyer to \
             remove their address"
        ))),
        None => Ok(()),
    }
}

/// An order does not store its origin, so this looks for the traces of the page. In any other order, the shop decides
/// what the metadata means.
fn is_from_sale_page(context: &HandlerContext, order: &OrderView) -> bool {
    let has_page = context.check_group_has_page(order.product.group()).is_ok();
    let has_consent = CONSENT_KEYS.iter().all(|key| order.metadata.get(key).is_some());
    has_page && order.reference.is_none() && (has_consent || is_signed_in(context, order))
}

fn is_signed_in(context: &HandlerContext, order: &OrderView) -> bool {
    context.authenticator.email_sign_in().and(order.buyer.email_address()).is_some()
}

/// Returns the value to store. An empty one deletes the key.
fn check_new_value(key: &str, value: &str, is_from_page: bool) -> Result<String, Problem> {
    if is_from_page && CONSENT_KEYS.contains(&key) {
        return Err(Problem::invalid_request(format!(
            "`metadata.{key}` records the buyer's consent and cannot be changed; omit it"
        )));
    }

    let text = value.trim();
    match key {
        _ if value.is_empty() => Ok(String::new()),
        COUNTRY_KEY if is_from_page => Country::from_code(text).map(|it| it.to_string()).ok_or_else(|| {
            Problem::invalid_field("metadata.country", "a two-letter ISO 3166-1 country code, like AT")
        }),
        "email" if !is_acceptable_email(text, is_from_page) => Err(Problem::invalid_request(
            "`metadata.email` is not an email address; correct it, or remove it with null",
        )),
        _ => Ok(value.to_owned()),
    }
}

/// Mail to an unusual address would be skipped without an error. A shop's own backend may be able to use it.
fn is_acceptable_email(text: &str, is_from_page: bool) -> bool {
    catalog::email::parse_address(text).is_some() || (!is_from_page && EmailAddress::parse(text).is_some())
}

async fn resend_confirmation(
    PathId(id): PathId<OrderId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let (context, operator) = request.authorize_operator()?;
    let key = IdempotencyKey::scoped_from_optional_header(
        &request.headers,
        operator.role.idempotency_namespace(),
        format_args!("POST /v1/orders/{id}/confirmation"),
    )?;

    let shard = context.check_shard_exists(id.shard())?;
    let response = context.query(shard, Query::Order(id, None), request.deadline).await?;
    let ShardResponse::Order(order) = response else { return Err(Problem::unexpected_response(&response)) };
    if context.mail_interval.is_none() {
        return Err(Problem::new(
            ErrorCode::Conflict,
            "this cluster sends no mail; add `[mail]` to its configuration",
        ));
    }
    if !is_signed_in(&context, &order)
        && order.metadata.get("email").and_then(catalog::email::parse_address).is_none()
    {
        return Err(Problem::new(
            ErrorCode::Conflict,
            "the order has no email address; set its `metadata.email` first",
        ));
    }

    match context.submit_for_order(shard, Command::ResendConfirmation(id), key, request.deadline).await {
        Err(problem) if problem.code() == ErrorCode::Conflict => Err(problem.with_detail(
            "an order has no confirmation while its capture is pending, or after it is refunded in full or it or its \
             sale is cancelled; check its status",
        )),
        output => order_response(&context, output?, ResponseAudience::Observer),
    }
}

async fn clear_order(PathId(id): PathId<OrderId>, mut request: ApiRequest) -> Result<Response, Problem> {
    let reason = request.parse_body::<ClearanceBody>().await?.reason;
    let (context, operator) = request.authorize_operator()?;
    let key = IdempotencyKey::scoped_from_optional_header(
        &request.headers,
        operator.role.idempotency_namespace(),
        format_args!("POST /v1/orders/{id}/clear"),
    )?;
    let shard = context.check_shard_exists(id.shard())?;
    let output =
        context.submit_for_order(shard, Command::ClearOrder(id, reason), key, request.deadline).await?;
    order_response(&context, output, ResponseAudience::Observer)
}

async fn cancel_order(PathId(order): PathId<OrderId>, mut request: ApiRequest) -> Result<Response, Problem> {
    request.expect_empty_body().await?;
    let (context, requester) = BuyerOrShop::authorize(&request, Owned::Order(order)).await?;
    let shard = context.check_shard_exists(order.shard())?;
    let _admission =
        AdmittedBuyerRequest::admit(&context, shard, requester.direct_buyer(), request.client_ip)?;
    let cancel = CancelFreeOrder { order, buyer: requester.buyer.clone(), refund: ids::new_refund_id(shard) };
    let command = Command::CancelFreeOrder(Box::new(cancel));
    let output = context.submit_for_order(shard, command, None, request.deadline).await?;
    order_response(&context, output, requester.response_audience())
}

pub(super) fn order_response(
    context: &HandlerContext,
    CommandOutput { response, replayed }: CommandOutput,
    audience: ResponseAudience,
) -> Result<Response, Problem> {
    let ShardResponse::Order(order) = response else { return Err(Problem::unexpected_response(&response)) };
    Ok(with_replayed_header(json_response(StatusCode::OK, &order_json(context, &order, audience)), replayed))
}
