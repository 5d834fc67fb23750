//! The API's routes. Each module's `declare_routes` function states a route's method, path, description and
//! handler together, so the router and the OpenAPI document cannot disagree.

use std::sync::Arc;

use axum::Router;

use crate::gates::local::LocalGates;
use crate::handler::context::HandlerContext;
use crate::handler::route_table::{RouteSet, RouteTable};
use crate::sale_page::SalePageState;
use crate::{
    access, accounts, cluster, events, gates, groups, new_sale, orders, products, reservations, sale_page,
    storefront,
};

/// Builds the router for a set of routes.
pub(crate) fn router(
    context: &HandlerContext,
    gates: &Arc<LocalGates>,
    sale_pages: &Arc<SalePageState>,
    route_set: RouteSet,
) -> Router {
    let mut table = RouteTable::new(context.clone(), route_set);
    table.start_section(
        "Reservations",
        "A reservation holds units for a buyer for a limited time. Its status moves from `held` through \
         `paying` to `paid`, or ends as `expired` or `cancelled`.",
    );
    reservations::purchases::declare_routes(&mut table);
    reservations::holds::declare_routes(&mut table);
    reservations::carts::declare_routes(&mut table);
    reservations::batch::declare_routes(&mut table);
    reservations::edits::declare_routes(&mut table);

    table.start_section(
        "Payments",
        "If a product's `payment` is `provider`, the payment provider collects the payment. If it is \
         `external`, you collect the payment and report the result.",
    );
    reservations::payments::declare_routes(&mut table);
    reservations::webhooks::declare_routes(&mut table);
    reservations::external_payments::declare_routes(&mut table);

    table.start_section(
        "Products",
        "Products are the items that you sell. Each has a price, a stock level and an optional sale \
         window.",
    );
    products::reads::declare_routes(&mut table);
    products::edits::declare_routes(&mut table);
    products::stock::declare_routes(&mut table);
    reservations::lists::declare_routes(&mut table);
    new_sale::declare_routes(&mut table);
    groups::list::declare_routes(&mut table);
    groups::changes::declare_routes(&mut table);
    groups::settings::declare_routes(&mut table);
    groups::report::declare_routes(&mut table);
    groups::cancellation::declare_routes(&mut table);
    groups::quotas::declare_routes(&mut table);
    products::imports::declare_routes(&mut table);
    storefront::photos::declare_routes(&mut table);
    storefront::brand::declare_routes(&mut table);

    table.start_section(
        "Fair access",
        "A group can sell its units through a queue or a draw, and a product can have a waitlist. A buyer has \
         at most one entry in each.",
    );
    access::mode::declare_routes(&mut table);
    access::queue::declare_routes(&mut table);
    access::queue_status::declare_routes(&mut table);
    access::waitlist::declare_routes(&mut table);
    access::draw_entries::declare_routes(&mut table);
    access::draw_entrants::declare_routes(&mut table);
    access::draw::declare_routes(&mut table);
    access::entry_lists::declare_routes(&mut table);
    access::codes::declare_routes(&mut table);

    table.start_section(
        "Gates",
        "A gate is a queue in front of any site. The site's proxy asks it about each request.",
    );
    gates::routes::declare_routes(&mut table, gates);
    gates::check::declare_routes(&mut table, gates);
    gates::visitors::declare_routes(&mut table, gates);

    table.start_section(
        "Sale page",
        "A hosted page on which buyers can buy the products of a group. These routes return 404 unless \
         `shop.enabled` is true.",
    );
    sale_page::routes::declare_routes(&mut table, sale_pages);

    table.start_section(
        "Orders",
        "An order records a completed purchase. You can refund it and take back its units, fully or in part.",
    );
    orders::routes::declare_routes(&mut table);
    orders::changes::declare_routes(&mut table);
    orders::notes::declare_routes(&mut table);
    orders::refund_preview::declare_routes(&mut table);
    orders::exchanges::declare_routes(&mut table);
    orders::exports::declare_routes(&mut table);
    orders::refund_exports::declare_routes(&mut table);
    orders::withdrawals::declare_routes(&mut table);
    orders::shop_ids::declare_routes(&mut table);

    table.start_section(
        "Events",
        "Events record changes to products, stock, reservations, orders, refunds, disputes and returns. \
         Use them to keep your own systems in sync.",
    );
    events::feed::declare_routes(&mut table);
    events::sinks::declare_routes(&mut table);

    table.start_section(
        "Buyers",
        "A buyer is identified by an ID of your choice, or signs in by email. You can erase a buyer's data.",
    );
    accounts::email_sign_in::declare_routes(&mut table);
    accounts::buyers::declare_routes(&mut table);
    cluster::compaction::declare_routes(&mut table);
    cluster::accept_loss::declare_routes(&mut table);
    cluster::log_time::declare_routes(&mut table);

    table.start_section("Operation", "Monitor and administer the cluster.");
    cluster::admin::declare_routes(&mut table);
    cluster::stats::declare_routes(&mut table);
    cluster::client_address::declare_routes(&mut table);
    accounts::session::declare_routes(&mut table);
    accounts::tokens::declare_routes(&mut table);
    accounts::activity::declare_routes(&mut table);

    table.start_section("Pages", "Health checks and documentation.");
    cluster::probes_and_error_pages::declare_routes(&mut table);
    cluster::assets::declare_routes(&mut table);
    table.into_router()
}
