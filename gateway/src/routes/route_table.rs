//! Collects route declarations, and builds an HTTP listener's router, OpenAPI document and home page from
//! them.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll, ready};
use std::time::Instant;

use axum::Router;
use axum::extract::Request;
use axum::handler::Handler;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter, on};
use utoipa::openapi::tag::TagBuilder;
use utoipa::openapi::{HttpMethod, Tag};
use utoipa_axum::router::OpenApiRouter;

use super::docs::{self, DocsPages, HomePageRoute};
use crate::assets::Assets;
use crate::backend::BackendServices;
use crate::context::HandlerContext;
use crate::identity::BuyerAuth;
use crate::metrics::RouteMetrics;
use crate::openapi::{self, ApiOperation};
use crate::problem::{ErrorCode, Problem};

/// The routes that a listener serves. A node has either one listener, or a public and an admin listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteSet {
    All,
    /// Every category except `RouteCategory::Operator`.
    Public,
    /// Every category except `RouteCategory::Shop`.
    Admin,
}

/// Determines the listeners that serve a route.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RouteCategory {
    /// Read-only routes that both buyers and operators use. Every listener serves them.
    SharedRead,
    /// Health probes and the pages that explain error codes. Every listener serves them.
    Probe,
    /// Routes for buyers, the shop's backend and the payment provider.
    Shop,
    Operator,
    /// The listener's own documentation.
    Docs,
}

impl RouteSet {
    /// If only the other listener serves `category`, returns a 404 message that names that listener.
    fn other_listener_message(self, category: RouteCategory) -> Option<&'static str> {
        match (self, category) {
            (RouteSet::Public, RouteCategory::Operator) => {
                Some("this endpoint is only available on the node's admin listener")
            }
            (RouteSet::Admin, RouteCategory::Shop) => {
                Some("this endpoint is only available on the node's http listener")
            }
            _ => None,
        }
    }
}

/// The routes declared so far for one listener.
pub(super) struct RouteTable<B> {
    pub(super) route_set: RouteSet,
    context: HandlerContext<B>,
    current_tag: Tag,
    routes: Vec<Route>,
}

/// A declared route. Unlike [`RouteTable`], it is not generic, so `build_router` is compiled only once.
struct Route {
    operation: ApiOperation,
    tag: Tag,
    category: RouteCategory,
    handler: MethodRouter<DocsPages>,
}

impl ApiOperation {
    /// Adds the described route to `table`, with `handler` serving it.
    pub(super) fn register<B, H, T>(self, table: &mut RouteTable<B>, category: RouteCategory, handler: H)
    where
        B: BackendServices,
        H: Handler<T, HandlerContext<B>, Future: Unpin>,
        T: 'static,
    {
        let (filter, method) = method_filter_and_name(&self.method);
        let handler =
            TimedHandler { handler, route_metrics: table.context.metrics.route_metrics(method, self.path) };
        table.add(self, category, on(filter, handler).with_state(table.context.clone()));
    }
}

impl<B> RouteTable<B> {
    pub(super) fn new(context: HandlerContext<B>, route_set: RouteSet) -> RouteTable<B> {
        RouteTable { route_set, context, current_tag: Tag::default(), routes: Vec::new() }
    }

    /// Starts a section of the API reference. Routes declared after this call get `name` as their OpenAPI
    /// tag.
    pub(super) fn start_section(&mut self, name: &str, description: &str) {
        self.current_tag = TagBuilder::new().name(name).description(Some(description)).build();
    }

    fn add(&mut self, operation: ApiOperation, category: RouteCategory, handler: MethodRouter<DocsPages>) {
        self.routes.push(Route { operation, tag: self.current_tag.clone(), category, handler });
    }

    /// Adds the documentation pages to the last section, and builds the router.
    pub(super) fn into_router(mut self) -> Router {
        for (operation, handler) in docs::routes() {
            self.add(operation, RouteCategory::Docs, handler);
        }
        build_router(
            self.routes,
            self.route_set,
            self.context.authenticator.buyer_auth(),
            &self.context.assets,
        )
    }
}

fn build_router(routes: Vec<Route>, route_set: RouteSet, buyer_auth: &BuyerAuth, assets: &Assets) -> Router {
    let (mut served_routes, mut other_listener_routes) = (Vec::new(), Vec::new());
    for route in routes {
        match route_set.other_listener_message(route.category) {
            None => served_routes.push(route),
            Some(detail) => other_listener_routes.push((route.operation, detail)),
        }
    }
    let mut tags: Vec<Tag> = served_routes.iter().map(|route| route.tag.clone()).collect();
    tags.dedup();
    let home_page_routes: Vec<HomePageRoute> = served_routes.iter().map(home_page_route).collect();
    served_routes.sort_by_key(|route| route.category);
    let operations: Vec<&ApiOperation> = served_routes.iter().map(|route| &route.operation).collect();
    let served_operation_ids: BTreeSet<&str> = operations.iter().map(|operation| operation.id).collect();

    let mut router = OpenApiRouter::with_openapi(openapi::base_document(&operations, tags, buyer_auth));
    for Route { operation, tag, handler, .. } in served_routes {
        router = router.routes(operation.into_route(handler, &tag.name, buyer_auth, &served_operation_ids));
    }
    for (operation, detail) in other_listener_routes {
        let (filter, _) = method_filter_and_name(&operation.method);
        router =
            router.route(operation.path, on(filter, async move || Problem::new(ErrorCode::NotFound, detail)));
    }
    let (router, document) = router.split_for_parts();
    let router = router.method_not_allowed_fallback(method_not_allowed).fallback(route_not_found);
    router.with_state(DocsPages::render(assets, &document, &home_page_routes))
}

fn home_page_route(Route { operation, tag, .. }: &Route) -> HomePageRoute {
    let (_, method) = method_filter_and_name(&operation.method);
    HomePageRoute { section: tag.name.clone(), method, path: operation.path, summary: operation.summary }
}

/// Returns the filter and name of a method that the API uses.
fn method_filter_and_name(method: &HttpMethod) -> (MethodFilter, &'static str) {
    match method {
        HttpMethod::Post => (MethodFilter::POST, "POST"),
        HttpMethod::Put => (MethodFilter::PUT, "PUT"),
        HttpMethod::Patch => (MethodFilter::PATCH, "PATCH"),
        HttpMethod::Delete => (MethodFilter::DELETE, "DELETE"),
        _ => (MethodFilter::GET, "GET"),
    }
}

async fn method_not_allowed(request: Request) -> Problem {
    Problem::invalid_request(format!("the {} method is not supported for this path", request.method()))
        .with_status(StatusCode::METHOD_NOT_ALLOWED)
}

async fn route_not_found() -> Problem {
    Problem::not_found().with_detail("no such route; `GET /` lists the available routes")
}

/// A handler that records its latency in its route's metrics. It is not a middleware, because a middleware
/// would add a boxed future to every request.
#[derive(Clone)]
struct TimedHandler<H> {
    handler: H,
    route_metrics: Arc<RouteMetrics>,
}

impl<H, T, S> Handler<T, S> for TimedHandler<H>
where
    H: Handler<T, S>,
    H::Future: Unpin,
{
    type Future = TimedFuture<H::Future>;

    fn call(self, request: Request, state: S) -> TimedFuture<H::Future> {
        let started_at = Instant::now();
        TimedFuture {
            inner: self.handler.call(request, state),
            route_metrics: self.route_metrics,
            started_at,
        }
    }
}

struct TimedFuture<F> {
    inner: F,
    route_metrics: Arc<RouteMetrics>,
    started_at: Instant,
}

impl<F: Future<Output = Response> + Unpin> Future for TimedFuture<F> {
    type Output = Response;

    fn poll(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Response> {
        let response = ready!(Pin::new(&mut self.inner).poll(cx));
        self.route_metrics.observe(response.status(), self.started_at.elapsed());
        Poll::Ready(response)
    }
}
