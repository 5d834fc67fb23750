//! The hosted sale page, its public data, and the contact details that buyers enter on it.

use std::time::Instant;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use engine::view::{ReservationStatus, ReservationView};
use engine::{BuyerId, Command, EditReservation, GroupId, MetadataPatch, Query, ReservationId};
use utoipa::openapi::{Content, Object, ResponseBuilder, Type};

use super::attempts::Admission;
use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::body::ContactForm;
use crate::call::Call;
use crate::context::Context;
use crate::openapi::{Access, ResponseObject, get, put};
use crate::path_id::PathId;
use crate::problem::{Code, Problem};
use crate::responses::{self, CACHE_FOR_A_SECOND, public_json};
use crate::ticket::Audience;
use crate::view::{ReservationJson, SaleJson, SaleStockJson};

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    let not_found = ResponseBuilder::new()
        .description("Returns the same page, which tells the buyer that there is no such sale.")
        .content("text/html", Content::new(Some(Object::with_type(Type::String))));
    get("/shop/{group}", "get_sale_page_html", "Open a group's sale page")
        .description("Link buyers to `/shop/GROUP#token=JWT`.")
        .raw_response("text/html", "Returns an HTML page.")
        .response(404, not_found.build())
        .serve(table, RouteGroup::Shop, page);
    get("/v1/shop/{group}", "get_sale_page", "Retrieve a sale page's settings and products")
        .description("The response is the same for every client, and a CDN can cache it for a second.")
        .json_response::<SaleJson<'_>>(
            200,
            "Returns the settings, and up to 500 products that are not archived.",
        )
        .errors(&[Code::Unavailable])
        .serve(table, RouteGroup::Shop, catalog);
    get("/v1/shop/{group}/stock", "get_sale_page_stock", "Retrieve a sale page's stock")
        .description(
            "The response is the same for every client, and a CDN can cache it for a second. Retrieve the \
             products again when an `id` or `revision` changes.",
        )
        .json_response::<SaleStockJson<'_>>(
            200,
            "Returns the stock, which can be about a second out of date.",
        )
        .errors(&[Code::Unavailable])
        .serve(table, RouteGroup::Shop, stock);
    put("/v1/reservations/{id}/contact", "put_contact", "Set a reservation's contact details")
        .access(Access::Buyer)
        .description(
            "Stores the fields as the `metadata` keys of the same names, and keeps the other keys. The \
             reservation must be `held`, have no `charges` and belong to a group with a sale page. The \
             product's `buyer_can_edit` does not apply.",
        )
        .request_body::<ContactForm>()
        .json_response::<ReservationJson<'_>>(200, "Returns the reservation.")
        .errors(&[Code::Conflict, Code::ReservationExpired])
        .serve(table, RouteGroup::Shop, put_contact);
}

impl ResponseObject for SaleJson<'_> {}
impl ResponseObject for SaleStockJson<'_> {}

/// Returns the sale page, even after an error. The page's script explains the error to the buyer, and retries
/// if that can help.
async fn page<P: Ports>(
    State(context): State<Context<P>>,
    group: Result<PathId<GroupId>, Problem>,
    call: Call,
) -> Response {
    let is_missing = match group {
        Ok(PathId(group)) => {
            context.sale(&group, call.deadline).await.is_err_and(|problem| problem.code() == Code::NotFound)
        }
        Err(_) => true,
    };
    let status = if is_missing { StatusCode::NOT_FOUND } else { StatusCode::OK };
    (status, context.shop.page.clone()).into_response()
}

async fn catalog<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    call: Call,
) -> Result<Response, Problem> {
    Ok(public_json(context.sale(&group, call.deadline).await?.catalog.clone(), CACHE_FOR_A_SECOND))
}

async fn stock<P: Ports>(
    State(context): State<Context<P>>,
    PathId(group): PathId<GroupId>,
    call: Call,
) -> Result<Response, Problem> {
    Ok(public_json(context.sale(&group, call.deadline).await?.stock.clone(), CACHE_FOR_A_SECOND))
}

async fn put_contact<P: Ports>(
    State(context): State<Context<P>>,
    PathId(reservation): PathId<ReservationId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let form = call.parse_body::<ContactForm>().await?;
    let contact =
        form.validate(context.shop.config().map(|config| config.profile.contact).unwrap_or_default())?;
    let buyer = context.authenticator.authorize_buyer(&call.headers)?;
    context.shop.config()?;
    let shard = context.check_shard(reservation.shard())?;
    let admission = Admission::admit_without_shedding(&context, shard, Some(&buyer), call.client)?;
    let hold = store_contact(&context, reservation, buyer, contact, call.deadline).await;
    let respond =
        |hold: Box<_>| responses::reservation(StatusCode::OK, &hold, Audience::Buyer, &context.signer());
    Ok(admission.finish(hold.map(respond)))
}

/// Stores contact details in a reservation's metadata. It reads the reservation first, to learn its group and
/// to detect a retry that changes nothing. Such a retry must succeed even after the shop has set `charges`
/// (such as shipping), which blocks further edits by the buyer.
async fn store_contact<P: Ports>(
    context: &Context<P>,
    reservation: ReservationId,
    buyer: BuyerId,
    contact: MetadataPatch,
    deadline: Instant,
) -> Result<Box<ReservationView>, Problem> {
    let (shard, buyer) = (reservation.shard(), Some(buyer));
    let query = Query::Reservation(reservation, buyer.clone());
    let hold = responses::expect_reservation(context.query(shard, query, deadline).await?)?;
    context.shop.check_listed(hold.product.group())?;
    let is_unchanged = contact.apply(&hold.metadata.0).is_ok_and(|metadata| metadata == hold.metadata.0);
    if is_unchanged && hold.status == ReservationStatus::Held {
        return Ok(hold);
    }
    let edit = EditReservation {
        reservation,
        buyer,
        metadata: Some(contact),
        is_from_buyer: true,
        is_contact: true,
        ..EditReservation::default()
    };
    let output = context.submit(shard, Command::EditReservation(Box::new(edit)), None, deadline).await?;
    responses::expect_reservation(output.response)
}
