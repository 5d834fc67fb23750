//! Routes for the sale page, the web page on which buyers shop for one product group. They serve the page and
//! its public data, and store the contact details that buyers enter.

use std::sync::Arc;
use std::time::Instant;

use api_model::SalePageStockJson;
use api_model::request::ContactBody;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use engine::sale::SaleView;
use engine::view::{ReservationStatus, ReservationView};
use engine::{BuyerId, Command, EditReservation, GroupId, Query, ReservationId};
use utoipa::openapi::{Content, Object, ResponseBuilder, Type};

use super::SalePageState;
use super::contact_body::Contact;
use super::json::{FrontPageJson, SalePageJson};
use crate::handler::accounts::Owned;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, put};
use crate::handler::responses::{self, CACHE_FOR_A_SECOND, cacheable_json_response};
use crate::handler::route_table::{RouteCategory, RouteTable, with_state};
use crate::http::identity::ResponseAudience;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};
use crate::reservations::json::{ReservationJson, reservation_response};
use crate::reservations::steps::AdmittedBuyerRequest;

pub(crate) fn declare_routes(table: &mut RouteTable, pages: &Arc<SalePageState>) {
    let not_found_response = ResponseBuilder::new()
        .description("Returns the same page, which tells the buyer that there is no such sale.")
        .content("text/html", Content::new(Some(Object::with_type(Type::String))));

    get("/shop", "get_front_page_html", "Open the shop's front page")
        .raw_response("text/html", "Returns an HTML page.")
        .error_codes(&[ErrorCode::NotFound])
        .register(table, RouteCategory::Shop, with_state(pages, get_front_page_html));

    get("/v1/shop", "get_front_page", "List the sales on the front page")
        .description("The response is the same for every client, and a CDN can cache it for a second.")
        .json_response::<FrontPageJson<'_>>(200, "Returns the groups that are `listed`, up to 100 per shard.")
        .error_codes(&[ErrorCode::NotFound, ErrorCode::Unavailable])
        .register(table, RouteCategory::Shop, with_state(pages, get_front_page));

    get("/shop/{group}", "get_sale_page_html", "Open a group's sale page")
        .description("Link buyers to `/shop/GROUP#token=JWT`.")
        .raw_response("text/html", "Returns an HTML page.")
        .response(404, not_found_response.build())
        .register(table, RouteCategory::Shop, with_state(pages, get_sale_page_html));

    get("/v1/shop/{group}", "get_sale_page", "Retrieve a sale page's settings and products")
        .description("The response is the same for every client, and a CDN can cache it for a second.")
        .json_response::<SalePageJson<'_>>(
            200,
            "Returns the settings, and up to 500 products that are not archived.",
        )
        .error_codes(&[ErrorCode::Unavailable])
        .register(table, RouteCategory::Shop, with_state(pages, get_settings_and_products));

    get("/v1/shop/{group}/settings", "get_sale_page_settings", "Retrieve a sale page's settings")
        .description(
            "Responds for any group, so that a buyer can still see an order and pay a hold after the products are \
             archived.",
        )
        .json_response::<SalePageJson<'_>>(200, "Returns the settings, with an empty list of products.")
        .register(table, RouteCategory::Shop, get_settings);

    get("/v1/shop/{group}/stock", "get_sale_page_stock", "Retrieve a sale page's stock")
        .description(
            "The response is the same for every client, and a CDN can cache it for a second. Retrieve the \
             products again when an `id` or `revision` changes.",
        )
        .json_response::<SalePageStockJson>(
            200,
            "Returns the stock, which can be about a second out of date.",
        )
        .error_codes(&[ErrorCode::Unavailable])
        .register(table, RouteCategory::Shop, with_state(pages, get_stock));

    put("/v1/reservations/{id}/contact", "put_contact", "Set a reservation's contact details")
        .requires_auth(AuthRequirement::Buyer)
        .description(
            "Stores the fields as the `metadata` keys of the same names, and keeps the other keys. The \
             reservation must be `held`, have no `charges` set by the shop and belong to a group with a sale page. The \
             product's `buyer_can_edit` does not apply.",
        )
        .request_body::<ContactBody>()
        .json_response::<ReservationJson<'_>>(200, "Returns the reservation.")
        .error_codes(&[ErrorCode::Conflict, ErrorCode::ReservationExpired])
        .register(table, RouteCategory::Shop, put_contact);
}

impl ResponseObject for FrontPageJson<'_> {}
impl ResponseObject for SalePageJson<'_> {}
impl ResponseObject for SalePageStockJson {}

async fn get_front_page_html(
    pages: Arc<SalePageState>,
    context: HandlerContext,
    _: ApiRequest,
) -> Result<Response, Problem> {
    context.sale_page_config().map(|_| pages.page.clone().into_response())
}

async fn get_front_page(
    pages: Arc<SalePageState>,
    context: HandlerContext,
    request: ApiRequest,
) -> Result<Response, Problem> {
    Ok(cacheable_json_response(context.front_page_json(&pages, request.deadline).await?, CACHE_FOR_A_SECOND))
}

/// Returns the sale page's HTML even if the product group cannot be loaded. The page's script then explains
/// the error to the buyer, and retries if that can help.
async fn get_sale_page_html(
    pages: Arc<SalePageState>,
    (context, group): (HandlerContext, Result<PathId<GroupId>, Problem>),
    request: ApiRequest,
) -> Response {
    let is_missing = match group {
        Ok(PathId(group)) => match context.sale_page_data(&pages, &group, request.deadline).await {
            Ok(data) => return data.page.clone().into_response(),
            Err(problem) => problem.code() == ErrorCode::NotFound,
        },
        Err(_) => true,
    };
    let status = if is_missing { StatusCode::NOT_FOUND } else { StatusCode::OK };
    (status, pages.page.clone()).into_response()
}

async fn get_settings_and_products(
    pages: Arc<SalePageState>,
    (context, PathId(group)): (HandlerContext, PathId<GroupId>),
    request: ApiRequest,
) -> Result<Response, Problem> {
    let data = context.sale_page_data(&pages, &group, request.deadline).await?;
    Ok(cacheable_json_response(data.catalog_json.clone(), CACHE_FOR_A_SECOND))
}

async fn get_settings(
    context: HandlerContext,
    PathId(group): PathId<GroupId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let config = context.sale_page_config()?;
    let status = match context.check_group_has_page(&group) {
        Ok(()) => context.public_group_status(&group, request.deadline).await.ok(),
        Err(_) => None,
    };
    let cancelled = status.is_some() && context.is_sale_cancelled(&group, request.deadline).await;
    let sale = status.map_or_else(|| SaleView::unset(&group), |status| status.sale.clone());
    let mut page = SalePageJson::new(&sale, config, &context, &[]);
    page.cancelled = cancelled;
    Ok(responses::json_response(StatusCode::OK, &page))
}

async fn get_stock(
    pages: Arc<SalePageState>,
    (context, PathId(group)): (HandlerContext, PathId<GroupId>),
    request: ApiRequest,
) -> Result<Response, Problem> {
    let data = context.sale_page_data(&pages, &group, request.deadline).await?;
    Ok(cacheable_json_response(pages.poll_stock(&data), CACHE_FOR_A_SECOND))
}

async fn put_contact(
    PathId(reservation_id): PathId<ReservationId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let contact = Contact::new(request.parse_body::<ContactBody>().await?)?;
    let (context, buyer) = request.authorize_buyer()?;
    context.sale_page_config()?;
    let shard = context.check_shard_exists(reservation_id.shard())?;
    let admission =
        AdmittedBuyerRequest::admit_without_shedding(&context, shard, Some(&buyer), request.client_ip)?;
    let buyer = context
        .as_owner((&request.headers, request.deadline), Owned::Reservation(reservation_id), buyer)
        .await?;
    let hold = store_contact(&context, reservation_id, buyer, contact, request.deadline).await;
    let respond = |hold: Box<_>| {
        reservation_response(
            StatusCode::OK,
            &hold,
            ResponseAudience::Buyer,
            &context.stream_url_signer(context.credential(&request)),
        )
    };
    Ok(admission.respond_with_quota_headers(hold.map(respond)))
}

/// Stores contact details in a reservation's metadata.
///
/// Reads the reservation first, to learn its product group and to detect a retry that changes nothing. Such a
/// retry succeeds without an edit. An edit could be refused, because buyers may not edit a reservation after
/// the merchant has added `charges` (such as shipping).
async fn store_contact(
    context: &HandlerContext,
    reservation: ReservationId,
    buyer: BuyerId,
    contact: Contact,
    deadline: Instant,
) -> Result<Box<ReservationView>, Problem> {
    let shard = reservation.shard();
    let buyer = Some(buyer);
    let query = Query::Reservation(reservation, buyer.clone());
    let hold = responses::expect_reservation(context.query(shard, query, deadline).await?)?;
    context.check_group_has_page(hold.product.group())?;

    let group = hold.product.group().parse().map_err(|_| Problem::internal())?;
    let has_rates = context.public_group_status(&group, deadline).await?.sale.settings.rates.is_some();
    let contact = contact.into_patch(&context.sale_page_config()?.profile, has_rates, &hold.metadata)?;
    let is_unchanged = contact.apply(&hold.metadata.0).is_ok_and(|metadata| metadata == hold.metadata.0);
    // A hold from before the group got its rates needs an edit to get its charges.
    if is_unchanged && hold.status == ReservationStatus::Held && (hold.charges.is_some() || !has_rates) {
        return Ok(hold);
    }

    let edit = EditReservation {
        reservation,
        buyer,
        metadata: Some(contact),
        is_from_buyer: true,
        is_contact_details: true,
        ..EditReservation::default()
    };
    let output = context.submit(shard, Command::EditReservation(Box::new(edit)), None, deadline).await?;
    responses::expect_reservation(output.response)
}
