//! Products and their stock.

use engine::view::{OrderStatus, ReservationStatus};

use crate::body::{AdjustmentForm, ProductForm, ProductPatch, ScheduleForm};
use crate::identity::Role;
use crate::openapi::access::Access;
use crate::openapi::operation::{EVENT_STREAM, Operation, get, patch, post, put};
use crate::openapi::parameters::{consistent, group, header, query, reference};
use crate::openapi::schemas;
use crate::problem::Code;
use crate::view::{AdjustmentJson, GroupJson, OrderJson, ProductJson, ReservationJson, StockJson};

const ETAG: (&str, &str) =
    ("ETag", "The product's revision. Send it in `If-Match` to make an update conditional.");
const REPLAYED: (&str, &str) = (
    "Idempotent-Replayed",
    "`true` if this response is a replay of an earlier request with the same idempotency key.",
);
const LOCATION: (&str, &str) = ("Location", "The path of the product.");

pub(super) fn operations() -> Vec<Operation> {
    let mut all = reads();
    all.extend(changes());
    all
}

fn reads() -> Vec<Operation> {
    let viewer = Access::Role(Role::Viewer);
    let buyer = || query("buyer_id", schemas::buyer_id(), "Only return this buyer's objects.");
    vec![
        get("/v1/products", "list_products", "List products, sorted by ID")
            .access(Access::Visitor)
            .parameters([
                query("sku", schemas::external_id(), "Only return products with this exact SKU."),
                group(),
                consistent(),
            ])
            .list_response::<ProductJson<'_>>(schemas::product_id()),
        get("/v1/products/{id}", "get_product", "Retrieve a product")
            .access(Access::Visitor)
            .json_response::<ProductJson<'_>>(200, "Returns the product, including its current stock.")
            .response_headers(&[ETAG]),
        get("/v1/products/{id}/stock", "get_stock", "Retrieve a product's stock")
            .access(Access::Visitor)
            .json_response::<StockJson>(
            200,
            "Returns the stock from this node's cache, which can be about a second out of date.",
        ),
        get("/v1/products/{id}/stock/stream", "watch_stock", "Stream a product's stock")
            .access(Access::Visitor)
            .description(
                "Streams server-sent events named `stock`, each containing the stock object. The first \
                 event is sent immediately. After that, at most ten are sent per second, always with the \
                 latest values. In a browser, open the product's `stream_url`.",
            )
            .accepts_ticket()
            .raw_response(200, EVENT_STREAM, "Returns an event stream."),
        get(
            "/v1/products/{id}/reservations",
            "list_reservations_of_product",
            "List a product's reservations, newest first",
        )
        .access(viewer)
        .parameters([
            query(
                "status",
                schemas::enum_of::<ReservationStatus>(),
                "Only return reservations with this status.",
            ),
            buyer(),
        ])
        .parameters([reference(), consistent()])
        .list_response::<ReservationJson<'_>>(schemas::id()),
        get("/v1/products/{id}/orders", "list_orders_of_product", "List a product's orders, newest first")
            .access(viewer)
            .parameters([
                query("status", schemas::enum_of::<OrderStatus>(), "Only return orders with this status."),
                buyer(),
            ])
            .parameters([reference(), consistent()])
            .list_response::<OrderJson<'_>>(schemas::id()),
    ]
}

fn changes() -> Vec<Operation> {
    let admin = Access::Role(Role::Admin);
    let if_match =
        || header("If-Match", schemas::etags(), "Apply the change only if the product's `ETag` matches.");
    let group_change = |path, id, summary| {
        post(path, id, summary)
            .access(admin)
            .requires_idempotency_key()
            .json_response::<GroupJson<'_>>(200, "The change was applied atomically.")
            .response_headers(&[REPLAYED])
    };
    let status_change = |path, id, summary| {
        post(path, id, summary)
            .access(admin)
            .requires_idempotency_key()
            .parameters([if_match()])
            .empty_body()
            .json_response::<ProductJson<'_>>(200, "Returns the updated product.")
            .response_headers(&[ETAG, REPLAYED])
            .errors(&[Code::PreconditionFailed, Code::Conflict])
    };
    vec![
        put("/v1/products/{id}", "put_product", "Create or replace a product")
            .access(admin)
            .description(
                "Omitted sale terms are reset to their defaults. Omitted `sku`, `description`, `image_url`, \
                 `metadata` and `paused` are kept. `stock` is the initial stock.",
            )
            .parameters([
                if_match(),
                header(
                    "If-None-Match",
                    schemas::star(),
                    "Set to `*` to create the product only if it does not exist.",
                ),
            ])
            .request_body::<ProductForm>()
            .json_response::<ProductJson<'_>>(201, "Returns the created product.")
            .response_headers(&[ETAG, LOCATION])
            .json_response::<ProductJson<'_>>(200, "Returns the updated product.")
            .response_headers(&[ETAG])
            .errors(&[Code::PreconditionFailed, Code::Conflict]),
        patch("/v1/products/{id}", "update_product", "Update a product")
            .access(admin)
            .parameters([if_match()])
            .request_body::<ProductPatch>()
            .json_response::<ProductJson<'_>>(
                200,
                "Returns the updated product. Fields that you omit are unchanged.",
            )
            .response_headers(&[ETAG])
            .errors(&[Code::PreconditionFailed, Code::Conflict]),
        post("/v1/products/{id}/stock-adjustments", "adjust_stock", "Adjust a product's stock")
            .access(admin)
            .requires_idempotency_key()
            .parameters([if_match()])
            .request_body::<AdjustmentForm>()
            .json_response::<AdjustmentJson<'_>>(201, "Returns the adjustment and the resulting stock.")
            .response_headers(&[REPLAYED])
            .errors(&[Code::PreconditionFailed, Code::StockCommitted, Code::Conflict]),
        status_change("/v1/products/{id}/pause", "pause_product", "Pause a product's sale"),
        status_change("/v1/products/{id}/resume", "resume_product", "Resume a product's sale"),
        status_change("/v1/products/{id}/archive", "archive_product", "Archive a product permanently"),
        group_change("/v1/groups/{group}/pause", "pause_group", "Pause a group").empty_body(),
        group_change("/v1/groups/{group}/resume", "resume_group", "Resume a group").empty_body(),
        group_change("/v1/groups/{group}/schedule", "schedule_group", "Schedule a group")
            .request_body::<ScheduleForm>(),
    ]
}
