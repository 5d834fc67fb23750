//! The API's routes. Each module's `declare` function states a route's method, path, description and handler
//! together, so the router and the OpenAPI document cannot disagree.

mod access;
mod assets;
mod attempts;
mod batch;
mod buyers;
mod cluster;
mod docs;
mod draw;
mod draw_entries;
mod entries;
mod events;
mod external_payments;
mod fast_path;
mod groups;
mod imports;
mod lists;
mod orders;
mod pages;
mod payments;
mod polls;
mod product_edits;
mod products;
mod purchases;
mod queue;
mod queue_status;
mod requester;
mod reservation_edits;
mod reservations;
mod session;
mod shop;
mod sinks;
mod stats;
mod stock;
mod streams;
mod table;
mod waitlist;
mod webhooks;

use axum::Router;
pub(crate) use fast_path::{BoxResponseFuture, FastPath, fast_path, match_fast_path};
pub(crate) use polls::{is_poll, is_polled_path, is_public_download};
pub(crate) use table::RouteSet;
use table::RouteTable;
pub(crate) use webhooks::{CONCURRENT_WEBHOOKS_MAX, PROVIDER_WEBHOOK_PATH};

use crate::backend::Ports;
use crate::context::Context;

/// The routes that accept attempts: requests to reserve or purchase.
pub(crate) const ATTEMPT_PATHS: [&str; 3] = [reservations::CREATE_PATH, purchases::CREATE_PATH, batch::PATH];

/// Builds the router for a set of routes. The sections are in the order of `docs/api.md`.
pub(crate) fn router<P: Ports>(context: &Context<P>, route_set: RouteSet) -> Router {
    let mut table = RouteTable::new(context.clone(), route_set);
    table.section(
        "Products",
        "Products are the items that you sell. Each has a price, a stock level and an optional sale \
         window.",
    );
    products::declare(&mut table);
    product_edits::declare(&mut table);
    stock::declare(&mut table);
    lists::declare(&mut table);
    groups::declare(&mut table);
    imports::declare(&mut table);

    table.section(
        "Reservations",
        "A reservation holds units for a buyer for a limited time. Its status moves from `held` through \
         `paying` to `paid`, or ends as `expired` or `cancelled`.",
    );
    reservations::declare(&mut table);
    batch::declare(&mut table);
    reservation_edits::declare(&mut table);
    purchases::declare(&mut table);

    table.section(
        "Fair access",
        "A group can sell its units through a queue or a draw, and a product can have a waitlist. A buyer has \
         at most one entry in each.",
    );
    access::declare(&mut table);
    queue::declare(&mut table);
    queue_status::declare(&mut table);
    waitlist::declare(&mut table);
    draw_entries::declare(&mut table);
    draw::declare(&mut table);

    table.section(
        "Sale page",
        "A hosted page on which buyers can buy the products of a group. These routes return 404 unless \
         `shop.enabled` is true.",
    );
    shop::declare(&mut table);

    table.section(
        "Payments",
        "If a product's `payment` is `provider`, the payment provider collects the payment. If it is \
         `external`, you collect the payment and report the result.",
    );
    payments::declare(&mut table);
    webhooks::declare(&mut table);
    external_payments::declare(&mut table);

    table.section(
        "Orders",
        "An order records a completed purchase. You can refund it and take back its units, fully or in part.",
    );
    orders::declare(&mut table);

    table.section(
        "Events",
        "Events record changes to products, stock, reservations, orders, refunds, disputes and returns. \
         Use them to keep your own systems in sync.",
    );
    events::declare(&mut table);
    sinks::declare(&mut table);

    table.section("Buyers", "A buyer is identified by an ID of your choice. You can erase a buyer's data.");
    buyers::declare(&mut table);

    table.section("Operation", "Monitor and administer the cluster.");
    cluster::declare(&mut table);
    stats::declare(&mut table);
    session::declare(&mut table);

    table.section("Pages", "Health checks and documentation.");
    pages::declare(&mut table);
    assets::declare(&mut table);
    table.into_router()
}
