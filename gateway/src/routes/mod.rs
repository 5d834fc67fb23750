//! The API's routes. Each module's `declare_routes` function states a route's method, path, description and
//! handler together, so the router and the OpenAPI document cannot disagree.

mod access_codes;
mod access_entries;
mod access_mode;
mod access_polls;
mod activity;
mod assets;
mod batch_runner;
mod buyers;
mod carts;
mod cluster;
mod compaction;
mod docs;
mod draw;
mod draw_entries;
mod email_sign_in;
mod entry_lists;
mod events;
mod external_payments;
mod fast_path;
mod order_changes;
mod order_export;
mod orders;
mod payments;
mod probes_and_error_pages;
mod product_edits;
mod product_groups;
mod product_imports;
mod products;
mod purchases;
mod queue;
mod queue_status;
mod quotas;
mod requester;
mod reservation_and_order_lists;
mod reservation_batch;
mod reservation_edits;
mod reservation_steps;
mod reservations;
pub(crate) mod route_table;
mod sale_cancellation;
mod sale_page;
mod sale_report;
mod sale_settings;
mod search;
mod session;
mod sinks;
mod stats;
mod stock;
mod streams;
mod tokens;
mod waitlist;
mod webhooks;
mod withdrawals;

pub(crate) use access_polls::{is_poll, is_polled_path, is_public_download};
use axum::Router;
pub(crate) use fast_path::{FastPath, product_to_reserve, queue_to_join_or_poll};
pub(crate) use product_imports::IMPORT_PREVIEW_PATH;
pub(crate) use reservation_steps::RESERVE_AND_PURCHASE_PATHS;
pub(crate) use route_table::RouteSet;
use route_table::RouteTable;
pub(crate) use webhooks::{CONCURRENT_WEBHOOKS_MAX, PROVIDER_WEBHOOK_PATH};

use crate::context::HandlerContext;

/// Builds the router for a set of routes. The sections of the OpenAPI document are declared in the same order
/// as in `docs/reference/api.md`.
pub(crate) fn router(context: &HandlerContext, route_set: RouteSet) -> Router {
    let mut table = RouteTable::new(context.clone(), route_set);
    table.start_section(
        "Products",
        "Products are the items that you sell. Each has a price, a stock level and an optional sale \
         window.",
    );
    products::declare_routes(&mut table);
    product_edits::declare_routes(&mut table);
    stock::declare_routes(&mut table);
    reservation_and_order_lists::declare_routes(&mut table);
    product_groups::declare_routes(&mut table);
    sale_settings::declare_routes(&mut table);
    sale_report::declare_routes(&mut table);
    sale_cancellation::declare_routes(&mut table);
    quotas::declare_routes(&mut table);
    product_imports::declare_routes(&mut table);

    table.start_section(
        "Reservations",
        "A reservation holds units for a buyer for a limited time. Its status moves from `held` through \
         `paying` to `paid`, or ends as `expired` or `cancelled`.",
    );
    reservations::declare_routes(&mut table);
    carts::declare_routes(&mut table);
    reservation_batch::declare_routes(&mut table);
    reservation_edits::declare_routes(&mut table);
    purchases::declare_routes(&mut table);

    table.start_section(
        "Fair access",
        "A group can sell its units through a queue or a draw, and a product can have a waitlist. A buyer has \
         at most one entry in each.",
    );
    access_mode::declare_routes(&mut table);
    queue::declare_routes(&mut table);
    queue_status::declare_routes(&mut table);
    waitlist::declare_routes(&mut table);
    draw_entries::declare_routes(&mut table);
    draw::declare_routes(&mut table);
    entry_lists::declare_routes(&mut table);
    access_codes::declare_routes(&mut table);

    table.start_section(
        "Sale page",
        "A hosted page on which buyers can buy the products of a group. These routes return 404 unless \
         `shop.enabled` is true.",
    );
    sale_page::declare_routes(&mut table);

    table.start_section(
        "Payments",
        "If a product's `payment` is `provider`, the payment provider collects the payment. If it is \
         `external`, you collect the payment and report the result.",
    );
    payments::declare_routes(&mut table);
    webhooks::declare_routes(&mut table);
    external_payments::declare_routes(&mut table);

    table.start_section(
        "Orders",
        "An order records a completed purchase. You can refund it and take back its units, fully or in part.",
    );
    orders::declare_routes(&mut table);
    order_changes::declare_routes(&mut table);
    order_export::declare_routes(&mut table);
    withdrawals::declare_routes(&mut table);

    table.start_section(
        "Events",
        "Events record changes to products, stock, reservations, orders, refunds, disputes and returns. \
         Use them to keep your own systems in sync.",
    );
    events::declare_routes(&mut table);
    sinks::declare_routes(&mut table);

    table.start_section(
        "Buyers",
        "A buyer is identified by an ID of your choice, or signs in by email. You can erase a buyer's data.",
    );
    email_sign_in::declare_routes(&mut table);
    buyers::declare_routes(&mut table);
    compaction::declare_routes(&mut table);

    table.start_section("Operation", "Monitor and administer the cluster.");
    cluster::declare_routes(&mut table);
    stats::declare_routes(&mut table);
    session::declare_routes(&mut table);
    tokens::declare_routes(&mut table);
    activity::declare_routes(&mut table);

    table.start_section("Pages", "Health checks and documentation.");
    probes_and_error_pages::declare_routes(&mut table);
    assets::declare_routes(&mut table);
    table.into_router()
}
