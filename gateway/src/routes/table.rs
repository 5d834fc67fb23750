//! A router builder that times each route and lists it on the index page.

use axum::Router;
use axum::extract::Request;
use axum::handler::Handler;
use axum::http::{Method, StatusCode, header};
use axum::response::Html;
use axum::routing::{MethodFilter, on};
use bytes::Bytes;

use super::home;
use super::timed::Timed;
use crate::backend::Ports;
use crate::context::Context;
use crate::metrics::Metrics;
use crate::openapi;
use crate::problem::{Code, Problem};

/// Paths of the OpenAPI document and its HTML rendering.
const OPENAPI: &str = "/openapi.json";
const DOCS: &str = "/docs";

/// A router under construction.
pub(crate) struct RouteTable<P> {
    router: Router<Context<P>>,
    metrics: Metrics,
    /// Method and path of each served route, in the order added.
    routes: Vec<(&'static str, &'static str)>,
    /// If set, routes added from now on return 404 with this detail.
    not_served_detail: Option<&'static str>,
}

impl<P: Ports> RouteTable<P> {
    pub(crate) fn new(metrics: Metrics) -> RouteTable<P> {
        RouteTable { router: Router::new(), metrics, routes: Vec::new(), not_served_detail: None }
    }

    /// Marks all routes added from now on as belonging to another listener. They return 404 with `detail`,
    /// which names that listener.
    pub(crate) fn mark_not_served(self, detail: &'static str) -> RouteTable<P> {
        RouteTable { not_served_detail: Some(detail), ..self }
    }

    pub(crate) fn on<H, T>(mut self, method: Method, path: &'static str, handler: H) -> RouteTable<P>
    where
        H: Handler<T, Context<P>>,
        H::Future: Unpin,
        T: 'static,
    {
        let (filter, name) = filter(&method);
        if let Some(detail) = self.not_served_detail {
            let route = on(filter, async move || Problem::new(Code::NotFound, detail));
            return RouteTable { router: self.router.route(path, route), ..self };
        }
        self.routes.push((name, path));
        let route_metrics = self.metrics.route(name, path);
        let route = on(filter, Timed::new(handler, route_metrics));
        RouteTable { router: self.router.route(path, route), ..self }
    }

    /// Builds the router, adding the documentation pages and the 404 and 405 fallbacks.
    pub(crate) fn into_router(mut self, context: Context<P>) -> Router {
        self.routes.extend([("GET", OPENAPI), ("GET", DOCS), ("GET", "/")]);
        let document = openapi::document(&self.routes, context.identity.buyers());
        // `Bytes` lets concurrent responses share one buffer.
        let [home, docs] = [home::page(&self.routes), openapi::page(&document)].map(Bytes::from);
        let document = Bytes::from(serde_json::to_vec(&document).unwrap_or_default());
        let json = [(header::CONTENT_TYPE, "application/json")];
        let router = self
            .router
            .route("/", on(MethodFilter::GET, async move || Html(home)))
            .route(DOCS, on(MethodFilter::GET, async move || Html(docs)))
            .route(OPENAPI, on(MethodFilter::GET, async move || (json, document)));
        router.method_not_allowed_fallback(method_not_allowed).fallback(route_not_found).with_state(context)
    }
}

/// Returns the filter and name of a method that the API uses.
fn filter(method: &Method) -> (MethodFilter, &'static str) {
    match *method {
        Method::POST => (MethodFilter::POST, "POST"),
        Method::PUT => (MethodFilter::PUT, "PUT"),
        Method::PATCH => (MethodFilter::PATCH, "PATCH"),
        Method::DELETE => (MethodFilter::DELETE, "DELETE"),
        _ => (MethodFilter::GET, "GET"),
    }
}

async fn method_not_allowed(request: Request) -> Problem {
    Problem::invalid(format!("the {} method is not supported for this path", request.method()))
        .status(StatusCode::METHOD_NOT_ALLOWED)
}

async fn route_not_found() -> Problem {
    Problem::not_found().detail("no such route; `GET /` lists the available routes")
}
