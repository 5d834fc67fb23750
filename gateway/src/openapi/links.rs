//! OpenAPI links from a returned object to the operations that accept it.

use utoipa::ToSchema;
use utoipa::openapi::link::{Link, LinkBuilder};

use crate::port::{AuditReport, ClusterStatus, ReplacementStatus};
use crate::routes::ConfigJson;
use crate::view::{
    AdjustmentJson, EventJson, GroupJson, OrderJson, ProductJson, RefundJson, ReservationJson, StockJson,
};

/// An operation id and its parameters, each paired with the response field that supplies its value.
type LinkTarget = (&'static str, &'static [(&'static str, &'static str)]);

/// An object that appears in responses.
pub(super) trait ResponseObject: ToSchema {
    /// Operations that can be called on the object.
    const NEXT: &'static [LinkTarget] = &[];

    /// Returns a link to each of those operations.
    fn links() -> impl Iterator<Item = (String, Link)> {
        Self::NEXT.iter().map(|(operation, parameters)| {
            let link = LinkBuilder::new().operation_id(*operation);
            let link = parameters
                .iter()
                .fold(link, |link, (name, field)| link.parameter(*name, format!("$response.body#/{field}")));
            ((*operation).to_owned(), link.build())
        })
    }
}

const PRODUCT: &[(&str, &str)] = &[("id", "id")];
const RESERVATION: &[(&str, &str)] = &[("id", "id"), ("Buyer-Id", "buyer_id")];

impl ResponseObject for ProductJson<'_> {
    const NEXT: &'static [LinkTarget] = &[
        ("get_product", PRODUCT),
        ("update_product", PRODUCT),
        ("get_stock", PRODUCT),
        ("adjust_stock", PRODUCT),
        ("pause_product", PRODUCT),
        ("resume_product", PRODUCT),
        ("archive_product", PRODUCT),
        ("reserve", PRODUCT),
        ("purchase", PRODUCT),
        ("list_reservations_of_product", PRODUCT),
        ("list_orders_of_product", PRODUCT),
    ];
}

impl ResponseObject for ReservationJson<'_> {
    const NEXT: &'static [LinkTarget] = &[
        ("get_reservation", RESERVATION),
        ("cancel_reservation", RESERVATION),
        ("pay_reservation", RESERVATION),
        ("checkout_reservation", RESERVATION),
        ("confirm_reservation", RESERVATION),
        ("release_reservation", RESERVATION),
        ("get_order", &[("id", "order_id"), ("Buyer-Id", "buyer_id")]),
    ];
}

impl ResponseObject for OrderJson<'_> {
    const NEXT: &'static [LinkTarget] = &[
        ("list_refunds", &[("id", "id")]),
        ("refund_order", &[("id", "id")]),
        ("get_reservation", &[("id", "reservation_id"), ("Buyer-Id", "buyer_id")]),
    ];
}

impl ResponseObject for RefundJson<'_> {
    const NEXT: &'static [LinkTarget] =
        &[("get_refund", &[("id", "id")]), ("get_order", &[("id", "order_id")])];
}

impl ResponseObject for GroupJson<'_> {}
impl ResponseObject for StockJson {}
impl ResponseObject for AdjustmentJson<'_> {}
impl ResponseObject for EventJson<'_> {}
impl ResponseObject for ConfigJson<'_> {}
impl ResponseObject for AuditReport {}
impl ResponseObject for ClusterStatus {}
impl ResponseObject for ReplacementStatus {}
