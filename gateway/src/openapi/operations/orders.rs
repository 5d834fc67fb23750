//! Orders and refunds.

use engine::view::OrderStatus;

use crate::body::RefundForm;
use crate::identity::Role;
use crate::openapi::access::Access;
use crate::openapi::operation::{Operation, get, post};
use crate::openapi::parameters::{consistent, group, query, reference};
use crate::openapi::schemas;
use crate::problem::Code;
use crate::view::{OrderJson, RefundJson};

pub(super) fn operations() -> Vec<Operation> {
    vec![
        get("/v1/orders", "list_orders", "List orders, newest first")
            .access(Access::Reader)
            .parameters([query(
                "status",
                schemas::enum_of::<OrderStatus>(),
                "Only return orders with this status.",
            )])
            .parameters([reference(), group(), consistent()])
            .list_response::<OrderJson<'_>>(schemas::id()),
        get("/v1/orders/{id}", "get_order", "Retrieve an order")
            .access(Access::Reader)
            .json_response::<OrderJson<'_>>(200, "Returns the order."),
        post("/v1/orders/{id}/refunds", "refund_order", "Create a refund")
            .access(Access::Role(Role::Admin))
            .requires_idempotency_key()
            .request_body::<RefundForm>()
            .json_response::<RefundJson<'_>>(202, "Returns the refund, which may still be pending.")
            .response_headers(&[
                ("Location", "The path of the refund."),
                (
                    "Idempotent-Replayed",
                    "`true` if this response is a replay of an earlier request with the same idempotency \
                     key.",
                ),
            ])
            .errors(&[Code::Conflict]),
        get("/v1/orders/{id}/refunds", "list_refunds", "List an order's refunds, newest first")
            .access(Access::Role(Role::Viewer))
            .list_response::<RefundJson<'_>>(schemas::id()),
        get("/v1/refunds/{id}", "get_refund", "Retrieve a refund")
            .access(Access::Role(Role::Viewer))
            .json_response::<RefundJson<'_>>(200, "Returns the refund."),
    ]
}
