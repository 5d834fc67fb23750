//! OpenAPI links from a returned object to the operations that accept it.

use utoipa::ToSchema;

use crate::port::{AuditReport, ClusterStatus, ReplacementStatus};
use crate::view::{
    AdjustmentJson, EventJson, GroupJson, OrderJson, ProductJson, RefundJson, ReservationJson, StockJson,
};

/// An operation id and its parameters, each paired with the response field that supplies its value.
pub(crate) type LinkTarget = (&'static str, &'static [(&'static str, &'static str)]);

/// An object that appears in responses.
pub(crate) trait ResponseObject: ToSchema {
    /// Operations that can be called on the object.
    const LINKS: &'static [LinkTarget] = &[];
}

const PRODUCT: &[(&str, &str)] = &[("id", "id")];
const RESERVATION: &[(&str, &str)] = &[("id", "id"), ("Buyer-Id", "buyer_id")];

impl ResponseObject for ProductJson<'_> {
    const LINKS: &'static [LinkTarget] = &[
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
    const LINKS: &'static [LinkTarget] = &[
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
    const LINKS: &'static [LinkTarget] = &[
        ("list_refunds", &[("id", "id")]),
        ("refund_order", &[("id", "id")]),
        ("get_reservation", &[("id", "reservation_id"), ("Buyer-Id", "buyer_id")]),
    ];
}

impl ResponseObject for RefundJson<'_> {
    const LINKS: &'static [LinkTarget] =
        &[("get_refund", &[("id", "id")]), ("get_order", &[("id", "order_id")])];
}

impl ResponseObject for GroupJson<'_> {}
impl ResponseObject for StockJson {}
impl ResponseObject for AdjustmentJson<'_> {}
impl ResponseObject for EventJson<'_> {}
impl ResponseObject for AuditReport {}
impl ResponseObject for ClusterStatus {}
impl ResponseObject for ReplacementStatus {}
