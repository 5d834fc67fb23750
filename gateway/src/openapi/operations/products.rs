//! Products and their stock.

use engine::view::{OrderStatus, ReservationStatus};

use crate::body::{AdjustmentForm, ProductForm, ProductPatch, ScheduleForm};
use crate::identity::Role;
use crate::openapi::caller::Caller;
use crate::openapi::operation::{EVENTS, Operation, get, patch, post, put};
use crate::openapi::parameters::{consistent, group, header, query, reference};
use crate::openapi::text;
use crate::problem::Code;
use crate::view::{AdjustmentJson, GroupJson, OrderJson, ProductJson, ReservationJson, StockJson};

const ETAG: (&str, &str) =
    ("ETag", "The product's revision. Send it in `If-Match` to make an update conditional.");
const REPLAYED: (&str, &str) = (
    "Idempotent-Replayed",
    "`true` if this response is a replay of an earlier request with the same idempotency key.",
);
const LOCATION: (&str, &str) = ("Location", "The path of the product.");

pub(super) fn described() -> Vec<Operation> {
    let mut all = reads();
    all.extend(changes());
    all
}

fn reads() -> Vec<Operation> {
    let admin = Caller::Role(Role::Viewer);
    let buyer = || query("buyer_id", text::buyer_id(), "Only return this buyer's objects.");
    vec![
        get("/v1/products", "list_products", "List products, sorted by ID")
            .by(Caller::Anyone)
            .with([
                query("sku", text::external_id(), "Only return products with this exact SKU."),
                group(),
                consistent(),
            ])
            .lists::<ProductJson<'_>>(text::product_id()),
        get("/v1/products/{id}", "get_product", "Retrieve a product")
            .by(Caller::Anyone)
            .shows::<ProductJson<'_>>(200, "Returns the product, including its current stock.")
            .headed(&[ETAG]),
        get("/v1/products/{id}/stock", "get_stock", "Retrieve a product's stock")
            .by(Caller::Anyone)
            .shows::<StockJson>(
                200,
                "Returns the stock from this node's cache, which can be about a second out of date.",
            ),
        get("/v1/products/{id}/stock/stream", "watch_stock", "Stream a product's stock")
            .by(Caller::Anyone)
            .says(
                "Streams server-sent events named `stock`, each containing the stock object. The first \
                 event is sent immediately. After that, at most ten are sent per second, always with the \
                 latest values. In a browser, open the product's `stream_url`.",
            )
            .or_ticket()
            .gives(200, EVENTS, "Returns an event stream."),
        get(
            "/v1/products/{id}/reservations",
            "list_reservations_of_product",
            "List a product's reservations, newest first",
        )
        .by(admin)
        .with([
            query("status", text::word::<ReservationStatus>(), "Only return reservations with this status."),
            buyer(),
        ])
        .with([reference(), consistent()])
        .lists::<ReservationJson<'_>>(text::id()),
        get("/v1/products/{id}/orders", "list_orders_of_product", "List a product's orders, newest first")
            .by(admin)
            .with([
                query("status", text::word::<OrderStatus>(), "Only return orders with this status."),
                buyer(),
            ])
            .with([reference(), consistent()])
            .lists::<OrderJson<'_>>(text::id()),
    ]
}

fn changes() -> Vec<Operation> {
    let admin = Caller::Role(Role::Admin);
    let if_match =
        || header("If-Match", text::etags(), "Apply the change only if the product's `ETag` matches.");
    let of_group = |path, id, summary| {
        post(path, id, summary)
            .by(admin)
            .keyed()
            .shows::<GroupJson<'_>>(200, "The change was applied atomically.")
            .headed(&[REPLAYED])
    };
    let sale = |path, id, summary| {
        post(path, id, summary)
            .by(admin)
            .keyed()
            .with([if_match()])
            .takes_nothing()
            .shows::<ProductJson<'_>>(200, "Returns the updated product.")
            .headed(&[ETAG, REPLAYED])
            .refuses(&[Code::PreconditionFailed, Code::Conflict])
    };
    vec![
        put("/v1/products/{id}", "put_product", "Create or replace a product")
            .by(admin)
            .says(
                "Omitted sale terms are reset to their defaults. Omitted `sku`, `description`, `image_url`, \
                 `metadata` and `paused` are kept. `stock` is the initial stock.",
            )
            .with([
                if_match(),
                header(
                    "If-None-Match",
                    text::star(),
                    "Set to `*` to create the product only if it does not exist.",
                ),
            ])
            .takes::<ProductForm>()
            .shows::<ProductJson<'_>>(201, "Returns the created product.")
            .headed(&[ETAG, LOCATION])
            .shows::<ProductJson<'_>>(200, "Returns the updated product.")
            .headed(&[ETAG])
            .refuses(&[Code::PreconditionFailed, Code::Conflict]),
        patch("/v1/products/{id}", "update_product", "Update a product")
            .by(admin)
            .with([if_match()])
            .takes::<ProductPatch>()
            .shows::<ProductJson<'_>>(200, "Returns the updated product. Fields that you omit are unchanged.")
            .headed(&[ETAG])
            .refuses(&[Code::PreconditionFailed, Code::Conflict]),
        post("/v1/products/{id}/stock-adjustments", "adjust_stock", "Adjust a product's stock")
            .by(admin)
            .keyed()
            .with([if_match()])
            .takes::<AdjustmentForm>()
            .shows::<AdjustmentJson<'_>>(201, "Returns the adjustment and the resulting stock.")
            .headed(&[REPLAYED])
            .refuses(&[Code::PreconditionFailed, Code::StockCommitted, Code::Conflict]),
        sale("/v1/products/{id}/pause", "pause_product", "Pause a product's sale"),
        sale("/v1/products/{id}/resume", "resume_product", "Resume a product's sale"),
        sale("/v1/products/{id}/archive", "archive_product", "Archive a product permanently"),
        of_group("/v1/groups/{group}/pause", "pause_group", "Pause a group").takes_nothing(),
        of_group("/v1/groups/{group}/resume", "resume_group", "Resume a group").takes_nothing(),
        of_group("/v1/groups/{group}/schedule", "schedule_group", "Schedule a group").takes::<ScheduleForm>(),
    ]
}
