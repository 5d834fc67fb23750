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

use super::api_request::{ApiRequest, RouteGuard};
use super::context::HandlerContext;
use super::docs::{self, DocsPages, HomePageRoute};
use super::openapi::{self, ApiOperation, AuthRequirement};
use super::operator_change::Action;
use crate::http::assets::Assets;
use crate::http::identity::BuyerAuth;
use crate::http::metrics::RouteMetrics;
use crate::http::problem::{ErrorCode, Problem, ProblemExtension};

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
pub(crate) enum RouteCategory {
    /// Read-only routes that both buyers and operators use. Every listener serves them.
    SharedRead,
    /// Health probes and the pages that explain error codes. Every listener serves them.
    Probe,
    /// Routes for buyers, the shop's backend and the payment provider.
    Shop,
    Operator,
    /// Changes that both the shop's backend and operators make. Every listener serves them.
    SharedChange,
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
pub(crate) struct RouteTable {
    pub(crate) route_set: RouteSet,
    context: HandlerContext,
    current_tag: Tag,
    routes: Vec<Route>,
}

struct Route {
    operation: ApiOperation,
    tag: Tag,
    category: RouteCategory,
    handler: MethodRouter<DocsPages>,
}

impl ApiOperation {
    /// Adds the described route to `table`, with `handler` serving it behind the route's requirement.
    pub(crate) fn register<H, T>(self, table: &mut RouteTable, category: RouteCategory, handler: H)
    where
        H: Handler<T, RouteGuard, Future = BoxResponseFuture>,
        T: 'static,
    {
        let requirement = self.auth_requirement;
        let handler = Arc::new(move |request, context| {
            handler.clone().call(request, RouteGuard::new(context, requirement))
        });
        table.add_timed(self, category, handler);
    }
}

/// Gives a handler its resource's state, whose type this layer cannot name. `E` is an extractor or a tuple of them.
pub(crate) fn with_state<S, E, F>(
    state: &Arc<S>,
    handler: fn(Arc<S>, E, ApiRequest) -> F,
) -> impl Fn(E, ApiRequest) -> F + Clone + use<S, E, F> {
    let state = Arc::clone(state);
    move |extracted, request| handler(Arc::clone(&state), extracted, request)
}

impl RouteTable {
    pub(crate) fn new(context: HandlerContext, route_set: RouteSet) -> RouteTable {
        RouteTable { route_set, context, current_tag: Tag::default(), routes: Vec::new() }
    }

    /// Starts a section of the API reference. Routes declared after this call get `name` as their OpenAPI
    /// tag.
    pub(crate) fn start_section(&mut self, name: &str, description: &str) {
        self.current_tag = TagBuilder::new().name(name).description(Some(description)).build();
    }

    fn add_timed(&mut self, operation: ApiOperation, category: RouteCategory, mut handler: DynHandler) {
        let (filter, method) = method_filter_and_name(&operation.method);
        let needs_role = matches!(
            operation.auth_requirement,
            AuthRequirement::Role(_) | AuthRequirement::SupportOrService
        );
        if matches!(category, RouteCategory::Operator | RouteCategory::SharedChange)
            && needs_role
            && filter != MethodFilter::GET
        {
            let action = Action::of(&operation);
            let inner = handler;
            handler = Arc::new(move |request, context| {
                let inner = Arc::clone(&inner);
                Box::pin(action.run(context, request, move |request, context| inner(request, context)))
            });
        }
        let route_metrics = self.context.metrics.route_metrics(method, operation.path);
        let handler = on(filter, TimedHandler { handler, route_metrics }).with_state(self.context.clone());
        self.add(operation, category, handler);
    }

    fn add(&mut self, operation: ApiOperation, category: RouteCategory, handler: MethodRouter<DocsPages>) {
        self.routes.push(Route { operation, tag: self.current_tag.clone(), category, handler });
    }

    /// Adds the documentation pages to the last section, and builds the router.
    pub(crate) fn into_router(mut self) -> Router {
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
    let mut served_routes = Vec::new();
    let mut other_listener_routes = Vec::new();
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
        router = router.route(operation.path, on(filter, async move || no_route(detail)));
    }
    let (router, document) = router.split_for_parts();
    let router = router.method_not_allowed_fallback(method_not_allowed).fallback(route_not_found);
    router.with_state(DocsPages::render(assets, document, &home_page_routes))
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
    no_route("no such route; `GET /` lists the available routes")
}

/// The reason keeps a client with a wrong URL from concluding that an object is gone.
fn no_route(detail: &'static str) -> Problem {
    let reason = ProblemExtension::Reason(Box::new(("no_route".to_owned(), Vec::new())));
    Problem::new(ErrorCode::NotFound, detail).with_extension(reason)
}

/// A handler without its type, so that axum's services are compiled once instead of once per route.
type DynHandler = Arc<dyn Fn(Request, HandlerContext) -> BoxResponseFuture + Send + Sync>;

/// A handler that records its latency in its route's metrics. It is not a middleware, because a middleware
/// would add a boxed future to every request.
#[derive(Clone)]
struct TimedHandler {
    handler: DynHandler,
    route_metrics: Arc<RouteMetrics>,
}

impl Handler<(), HandlerContext> for TimedHandler {
    type Future = TimedFuture;

    fn call(self, request: Request, context: HandlerContext) -> TimedFuture {
        let started_at = Instant::now();
        TimedFuture { inner: (self.handler)(request, context), route_metrics: self.route_metrics, started_at }
    }
}

struct TimedFuture {
    inner: BoxResponseFuture,
    route_metrics: Arc<RouteMetrics>,
    started_at: Instant,
}

impl Future for TimedFuture {
    type Output = Response;

    fn poll(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Response> {
        let response = ready!(Pin::new(&mut self.inner).poll(cx));
        self.route_metrics.observe(response.status(), self.started_at.elapsed());
        Poll::Ready(response)
    }
}

pub(crate) type BoxResponseFuture = Pin<Box<dyn Future<Output = Response> + Send>>;
