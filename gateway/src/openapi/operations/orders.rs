//! Orders and refunds.

use engine::view::OrderStatus;

use crate::body::RefundForm;
use crate::identity::Role;
use crate::openapi::caller::Caller;
use crate::openapi::operation::{Operation, get, post};
use crate::openapi::parameters::{consistent, group, query, reference};
use crate::openapi::text;
use crate::problem::Code;
use crate::view::{OrderJson, RefundJson};

pub(super) fn described() -> Vec<Operation> {
    vec![
        get("/v1/orders", "list_orders", "List orders, newest first")
            .by(Caller::Reader)
            .with([query("status", text::word::<OrderStatus>(), "Only return orders with this status.")])
            .with([reference(), group(), consistent()])
            .lists::<OrderJson<'_>>(text::id()),
        get("/v1/orders/{id}", "get_order", "Retrieve an order")
            .by(Caller::Reader)
            .shows::<OrderJson<'_>>(200, "Returns the order."),
        post("/v1/orders/{id}/refunds", "refund_order", "Create a refund")
            .by(Caller::Role(Role::Admin))
            .keyed()
            .takes::<RefundForm>()
            .shows::<RefundJson<'_>>(202, "Returns the refund, which may still be pending.")
            .headed(&[
                ("Location", "The path of the refund."),
                (
                    "Idempotent-Replayed",
                    "`true` if this response is a replay of an earlier request with the same idempotency \
                     key.",
                ),
            ])
            .refuses(&[Code::Conflict]),
        get("/v1/orders/{id}/refunds", "list_refunds", "List an order's refunds, newest first")
            .by(Caller::Role(Role::Viewer))
            .lists::<RefundJson<'_>>(text::id()),
        get("/v1/refunds/{id}", "get_refund", "Retrieve a refund")
            .by(Caller::Role(Role::Viewer))
            .shows::<RefundJson<'_>>(200, "Returns the refund."),
    ]
}
