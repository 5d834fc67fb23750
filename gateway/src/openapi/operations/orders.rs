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
        get("/v1/orders", "list_orders", "Orders, newest first")
            .by(Caller::Reader)
            .with([query("status", text::word::<OrderStatus>(), "Only in this state.")])
            .with([reference(), group(), consistent()])
            .lists::<OrderJson<'_>>(text::id()),
        get("/v1/orders/{id}", "get_order", "An order")
            .by(Caller::Reader)
            .shows::<OrderJson<'_>>(200, "The order as it is now."),
        post("/v1/orders/{id}/refunds", "refund_order", "Give money back")
            .by(Caller::Role(Role::Admin))
            .keyed()
            .takes::<RefundForm>()
            .shows::<RefundJson<'_>>(202, "The refund, on its way or done.")
            .headed(&[
                ("Location", "Where the refund is."),
                ("Idempotent-Replayed", "`true` if this is the answer of an earlier request."),
            ])
            .refuses(&[Code::Conflict]),
        get("/v1/orders/{id}/refunds", "list_refunds", "An order's refunds, newest first")
            .by(Caller::Role(Role::Viewer))
            .lists::<RefundJson<'_>>(text::id()),
        get("/v1/refunds/{id}", "get_refund", "A refund")
            .by(Caller::Role(Role::Viewer))
            .shows::<RefundJson<'_>>(200, "The refund as it is now."),
    ]
}
