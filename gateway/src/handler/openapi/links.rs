//! OpenAPI links. They say which operations a client can call with the ids in a returned object.

use api_model::{
    AccessModeJson, AdjustmentJson, AuditReport, ClusterChangeStatus, ClusterStatus, ConsistentCut,
    DrawEntryJson, ListedEntryJson, OrderJson, ProductGroupChangeJson, ProductJson, QueuePlaceJson,
    RefundJson, ReplacementStatus, ReturnJson, StockJson, WaitlistEntryJson,
};
use utoipa::ToSchema;

/// An operation id and the operation's parameters. Each parameter is a pair: its name, and the response field
/// that supplies its value.
pub(crate) type LinkTarget = (&'static str, &'static [(&'static str, &'static str)]);

pub(crate) trait ResponseObject: ToSchema {
    /// Operations that can be called on the object.
    const LINKS: &'static [LinkTarget] = &[];
}

const PRODUCT_PARAMS: &[(&str, &str)] = &[("id", "id")];
const PRODUCT_GROUP_PARAMS: &[(&str, &str)] = &[("group", "group")];

impl ResponseObject for ProductJson {
    const LINKS: &'static [LinkTarget] = &[
        ("get_product", PRODUCT_PARAMS),
        ("update_product", PRODUCT_PARAMS),
        ("get_stock", PRODUCT_PARAMS),
        ("adjust_stock", PRODUCT_PARAMS),
        ("pause_product", PRODUCT_PARAMS),
        ("resume_product", PRODUCT_PARAMS),
        ("archive_product", PRODUCT_PARAMS),
        ("reserve", PRODUCT_PARAMS),
        ("purchase", PRODUCT_PARAMS),
        ("join_waitlist", PRODUCT_PARAMS),
        ("list_reservations_of_product", PRODUCT_PARAMS),
        ("list_orders_of_product", PRODUCT_PARAMS),
    ];
}

impl ResponseObject for OrderJson {
    const LINKS: &'static [LinkTarget] = &[
        ("list_refunds", &[("id", "id")]),
        ("refund_order", &[("id", "id")]),
        ("return_units", &[("id", "id")]),
        ("sync_order", &[("id", "id")]),
        ("get_reservation", &[("id", "reservation_id"), ("Buyer-Id", "buyer_id")]),
    ];
}

impl ResponseObject for RefundJson {
    const LINKS: &'static [LinkTarget] = &[
        ("get_refund", &[("id", "id")]),
        ("get_order", &[("id", "order_id")]),
        ("abandon_refund", &[("id", "order_id"), ("refund_id", "id")]),
    ];
}

impl ResponseObject for ReturnJson {
    const LINKS: &'static [LinkTarget] = &[("get_order", &[("id", "order_id")])];
}

impl ResponseObject for AccessModeJson {
    const LINKS: &'static [LinkTarget] = &[
        ("get_access", PRODUCT_GROUP_PARAMS),
        ("update_queue", PRODUCT_GROUP_PARAMS),
        ("admit_buyers", PRODUCT_GROUP_PARAMS),
        ("join_queue", PRODUCT_GROUP_PARAMS),
        ("enter_draw", PRODUCT_GROUP_PARAMS),
    ];
}

impl ResponseObject for QueuePlaceJson {}
impl ResponseObject for WaitlistEntryJson {}
impl ResponseObject for DrawEntryJson {}
impl ResponseObject for ProductGroupChangeJson {}
impl ResponseObject for StockJson {}
impl ResponseObject for AdjustmentJson {}

impl ResponseObject for AuditReport {}
impl ResponseObject for ClusterChangeStatus {}
impl ResponseObject for ClusterStatus {}
impl ResponseObject for ConsistentCut {}
impl ResponseObject for ReplacementStatus {}
impl ResponseObject for ListedEntryJson {}
