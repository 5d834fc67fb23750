//! Route handlers, one file per resource, and the routers of the listeners.

mod attempts;
mod audit;
mod cluster;
mod events;
mod external_payments;
mod fast_path;
mod groups;
mod health;
mod home;
mod lists;
mod metrics;
mod orders;
mod payments;
mod problems;
mod product_edits;
mod product_status;
mod products;
mod purchases;
mod refunds;
mod reservations;
mod snapshots;
mod stock;
mod streams;
mod table;
mod timed;
mod webhooks;

use axum::Router;
use axum::http::Method;
use engine::view::{OrderView, ReservationView};
pub(crate) use fast_path::{BoxResponseFuture, FastPath, match_fast_path};
pub(crate) use payments::ConfigJson;
use table::RouteTable;
pub(crate) use webhooks::{CONCURRENT_WEBHOOKS_MAX, PROVIDER_WEBHOOK_PATH};

use crate::backend::Ports;
use crate::context::Context;

/// The routes that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteSet {
    /// Buyer, shop and operator routes.
    All,
    /// Buyer and shop routes.
    Public,
    /// Operator routes, plus the read routes shared with buyers.
    Admin,
}

const METRICS: &str = "/metrics";
const ON_ADMIN_LISTENER: &str = "this endpoint is only available on the node's admin listener";
const ON_PUBLIC_LISTENER: &str = "this endpoint is only available on the node's http listener";

/// Builds the router for a set of routes.
pub(crate) fn router<P: Ports>(context: &Context<P>, routes: RouteSet) -> Router {
    let table = probe_routes(read_routes(RouteTable::new(context.metrics.clone())));
    let table = match routes {
        RouteSet::All => {
            operator_routes(shop_routes(buyer_routes(table))).on(Method::GET, METRICS, metrics::show)
        }
        RouteSet::Public => operator_routes(
            shop_routes(buyer_routes(table)).mark_not_served(ON_ADMIN_LISTENER),
        )
        .on(Method::GET, METRICS, metrics::show),
        RouteSet::Admin => {
            let table = operator_routes(table).on(Method::GET, METRICS, metrics::show_on_admin_listener);
            shop_routes(buyer_routes(table.mark_not_served(ON_PUBLIC_LISTENER)))
        }
    };
    table.into_router(context.clone())
}

/// Builds the reservation fast path, if the set includes buyer routes.
pub(crate) fn fast_path<P: Ports>(context: &Context<P>, routes: RouteSet) -> Option<FastPath> {
    let route_metrics = || context.metrics.route("POST", reservations::CREATE);
    (routes != RouteSet::Admin).then(|| fast_path::handler(context.clone(), route_metrics()))
}

fn probe_routes<P: Ports>(table: RouteTable<P>) -> RouteTable<P> {
    table
        .on(Method::GET, "/healthz", health::alive)
        .on(Method::GET, "/readyz", health::ready)
        .on(Method::GET, "/problems", problems::list)
        .on(Method::GET, "/problems/{code}", problems::show)
}

fn read_routes<P: Ports>(table: RouteTable<P>) -> RouteTable<P> {
    table
        .on(Method::GET, "/v1/products", products::list)
        .on(Method::GET, "/v1/products/{id}", products::show)
        .on(Method::GET, "/v1/products/{id}/stock", stock::show)
        .on(Method::GET, "/v1/products/{id}/stock/stream", streams::stock)
        .on(Method::GET, "/v1/reservations", lists::for_buyer::<ReservationView, P>)
        .on(Method::GET, "/v1/reservations/{id}", reservations::show)
        .on(Method::GET, "/v1/reservations/{id}/stream", streams::reservation)
        .on(Method::GET, "/v1/orders", lists::for_buyer::<OrderView, P>)
        .on(Method::GET, "/v1/orders/{id}", orders::show)
}

fn buyer_routes<P: Ports>(table: RouteTable<P>) -> RouteTable<P> {
    table
        .on(Method::POST, reservations::CREATE, reservations::create)
        .on(Method::DELETE, "/v1/reservations/{id}", reservations::cancel)
        .on(Method::POST, purchases::CREATE, purchases::create)
        .on(Method::GET, "/v1/payment-config", payments::config)
        .on(Method::POST, "/v1/reservations/{id}/payment", payments::pay)
        .on(Method::POST, PROVIDER_WEBHOOK_PATH, webhooks::stripe)
}

fn shop_routes<P: Ports>(table: RouteTable<P>) -> RouteTable<P> {
    table
        .on(Method::POST, "/v1/reservations/{id}/checkout", external_payments::checkout)
        .on(Method::POST, "/v1/reservations/{id}/confirm", external_payments::confirm)
        .on(Method::POST, "/v1/reservations/{id}/release", external_payments::release)
        .on(Method::GET, "/v1/events", events::list)
}

fn operator_routes<P: Ports>(table: RouteTable<P>) -> RouteTable<P> {
    table
        .on(Method::PUT, "/v1/products/{id}", product_edits::put)
        .on(Method::PATCH, "/v1/products/{id}", product_edits::patch)
        .on(Method::POST, "/v1/products/{id}/pause", product_status::pause)
        .on(Method::POST, "/v1/products/{id}/resume", product_status::resume)
        .on(Method::POST, "/v1/products/{id}/archive", product_status::archive)
        .on(Method::POST, "/v1/products/{id}/stock-adjustments", stock::adjust)
        .on(Method::GET, "/v1/products/{id}/reservations", lists::for_product::<ReservationView, P>)
        .on(Method::GET, "/v1/products/{id}/orders", lists::for_product::<OrderView, P>)
        .on(Method::POST, "/v1/groups/{group}/pause", groups::pause)
        .on(Method::POST, "/v1/groups/{group}/resume", groups::resume)
        .on(Method::POST, "/v1/groups/{group}/schedule", groups::schedule)
        .on(Method::GET, "/v1/orders/{id}/refunds", refunds::list)
        .on(Method::POST, "/v1/orders/{id}/refunds", refunds::create)
        .on(Method::GET, "/v1/refunds/{id}", refunds::show)
        .on(Method::GET, "/v1/audit", audit::run)
        .on(Method::GET, "/v1/cluster", cluster::show)
        .on(Method::PUT, "/v1/cluster/nodes/{id}/replacement", cluster::replace)
        .on(Method::GET, "/v1/cluster/shards/{id}/snapshot", snapshots::show)
}
