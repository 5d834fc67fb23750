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

const ETAG: (&str, &str) = ("ETag", "The revision, for `If-Match`.");
const REPLAYED: (&str, &str) = ("Idempotent-Replayed", "`true` if this is the answer of an earlier request.");
const LOCATION: (&str, &str) = ("Location", "Where the product is.");

pub(super) fn described() -> Vec<Operation> {
    let mut all = reads();
    all.extend(changes());
    all
}

fn reads() -> Vec<Operation> {
    let admin = Caller::Role(Role::Viewer);
    let buyer = || query("buyer_id", text::buyer_id(), "Only this buyer's.");
    vec![
        get("/v1/products", "list_products", "Products, in the order of their ids")
            .by(Caller::Anyone)
            .with([query("sku", text::external_id(), "Only products with exactly this SKU."), group(), consistent()])
            .lists::<ProductJson<'_>>(text::product_id()),
        get("/v1/products/{id}", "get_product", "A product with its stock")
            .by(Caller::Anyone)
            .shows::<ProductJson<'_>>(200, "The product.")
            .headed(&[ETAG]),
        get("/v1/products/{id}/stock", "get_stock", "A product's stock, as this node last saw it")
            .by(Caller::Anyone)
            .shows::<StockJson>(200, "The stock."),
        get("/v1/products/{id}/stock/stream", "watch_stock", "A product's stock as it changes")
            .by(Caller::Anyone)
            .says(
                "Server-sent events named `stock`, each with the stock as the `GET` has it: the first at once, then at most \
                 ten a second, the newest always. Browsers open the `stream_url` of the product.",
            )
            .or_ticket()
            .gives(200, EVENTS, "The events."),
        get("/v1/products/{id}/reservations", "list_reservations_of_product", "A product's reservations, newest first")
            .by(admin)
            .with([query("status", text::word::<ReservationStatus>(), "Only in this state."), buyer()])
            .with([reference(), consistent()])
            .lists::<ReservationJson<'_>>(text::id()),
        get("/v1/products/{id}/orders", "list_orders_of_product", "A product's orders, newest first")
            .by(admin)
            .with([query("status", text::word::<OrderStatus>(), "Only in this state."), buyer()])
            .with([reference(), consistent()])
            .lists::<OrderJson<'_>>(text::id()),
    ]
}

fn changes() -> Vec<Operation> {
    let admin = Caller::Role(Role::Admin);
    let if_match = || header("If-Match", text::etags(), "Change only this revision.");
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
            .shows::<ProductJson<'_>>(200, "The product.")
            .headed(&[ETAG, REPLAYED])
            .refuses(&[Code::PreconditionFailed, Code::Conflict])
    };
    vec![
        put("/v1/products/{id}", "put_product", "Create or change a product")
            .by(admin)
            .says(
                "Omitted sale terms are reset to their defaults. Omitted `sku`, `description`, `image_url`, \
                 `metadata` and `paused` are kept. `stock` is the initial stock.",
            )
            .with([if_match(), header("If-None-Match", text::star(), "Only create.")])
            .takes::<ProductForm>()
            .shows::<ProductJson<'_>>(201, "It is new.")
            .headed(&[ETAG, LOCATION])
            .shows::<ProductJson<'_>>(200, "It was there, and is as said now.")
            .headed(&[ETAG])
            .refuses(&[Code::PreconditionFailed, Code::Conflict]),
        patch("/v1/products/{id}", "update_product", "Change only the given fields")
            .by(admin)
            .with([if_match()])
            .takes::<ProductPatch>()
            .shows::<ProductJson<'_>>(200, "The product.")
            .headed(&[ETAG])
            .refuses(&[Code::PreconditionFailed, Code::Conflict]),
        post(
            "/v1/products/{id}/stock-adjustments",
            "adjust_stock",
            "Add or remove units, or set their number",
        )
        .by(admin)
        .keyed()
        .with([if_match()])
        .takes::<AdjustmentForm>()
        .shows::<AdjustmentJson<'_>>(201, "The adjustment, and the stock after it.")
        .headed(&[REPLAYED])
        .refuses(&[Code::PreconditionFailed, Code::StockCommitted, Code::Conflict]),
        sale("/v1/products/{id}/pause", "pause_product", "Take no attempts until resumed"),
        sale("/v1/products/{id}/resume", "resume_product", "Take attempts again"),
        sale("/v1/products/{id}/archive", "archive_product", "Take a product out of sale for good"),
        of_group("/v1/groups/{group}/pause", "pause_group", "Pause a group").takes_nothing(),
        of_group("/v1/groups/{group}/resume", "resume_group", "Resume a group").takes_nothing(),
        of_group("/v1/groups/{group}/schedule", "schedule_group", "Schedule a group").takes::<ScheduleForm>(),
    ]
}
