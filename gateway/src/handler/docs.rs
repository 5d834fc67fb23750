//! The pages that describe the routes of an HTTP listener: `/openapi.json`, `/docs` and the home page.

use std::sync::{Arc, LazyLock};

use axum::extract::State;
use axum::http::header;
use axum::routing::{self, MethodRouter};
use bytes::Bytes;
use utoipa::openapi::OpenApi;

use super::openapi::{self, ApiOperation, get};
use crate::http::assets::Assets;
use crate::http::html::{self, ContentSecurityPolicy, HtmlPage, escape};

/// The rendered pages, which the handlers receive as axum state. The pages list every route, so they can be
/// rendered only after all routes are added. `Bytes` lets concurrent responses share one buffer.
#[derive(Clone)]
pub(super) struct DocsPages {
    /// Rendered on first use, because that is a large part of a node's start, and most nodes never serve it.
    openapi_json: Arc<LazyLock<Bytes, RenderJson>>,
    api_reference: HtmlPage,
    home: HtmlPage,
}

type RenderJson = Box<dyn FnOnce() -> Bytes + Send>;

/// A route, as listed on the home page.
pub(super) struct HomePageRoute {
    pub(super) section: String,
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    pub(super) summary: &'static str,
}

/// The path, name and description of each page that the home page can link to. A link appears only if the
/// listener serves that path.
const HOME_PAGE_LINKS: [(&str, &str, &str); 3] = [
    ("/console", "Console", "Watch a sale, and manage products, orders and the cluster."),
    ("/docs", "API reference", "Authentication, parameters and examples for every endpoint."),
    ("/problems", "Error codes", "The cause of each error, and what to do about it."),
];

impl DocsPages {
    /// Renders the pages. In `routes`, entries with the same `section` must be adjacent.
    pub(super) fn render(assets: &Assets, document: OpenApi, routes: &[HomePageRoute]) -> DocsPages {
        // The OpenAPI viewer's markup has inline `style` attributes, so its policy must allow them.
        let viewer_csp = ContentSecurityPolicy::default().allow("style-src-attr", &["'unsafe-inline'"]);
        DocsPages {
            openapi_json: Arc::new(LazyLock::new(Box::new(move || openapi::to_json(&document).into()))),
            api_reference: html::render_app_shell(assets, "API reference · flashsale", "docs", &viewer_csp),
            home: render_home_page(assets, routes),
        }
    }
}

/// Returns the routes that serve [`DocsPages`]. Unlike all other routes, they have no latency metrics.
pub(super) fn routes() -> [(ApiOperation, MethodRouter<DocsPages>); 3] {
    const JSON: &str = "application/json";
    const HTML: &str = "text/html";
    [
        (
            get("/openapi.json", "get_openapi", "Retrieve the OpenAPI document")
                .raw_response(JSON, "Returns this document."),
            routing::get(async |State(docs): State<DocsPages>| {
                ([(header::CONTENT_TYPE, JSON)], Bytes::clone(&docs.openapi_json))
            }),
        ),
        (
            get("/docs", "get_docs", "View the API reference")
                .raw_response(HTML, "Returns this document as an HTML page."),
            routing::get(async |State(docs): State<DocsPages>| docs.api_reference),
        ),
        (
            get("/", "get_home", "List this listener's endpoints")
                .raw_response(HTML, "Returns an HTML page."),
            routing::get(async |State(docs): State<DocsPages>| docs.home),
        ),
    ]
}

fn render_home_page(assets: &Assets, routes: &[HomePageRoute]) -> HtmlPage {
    let links: String = HOME_PAGE_LINKS
        .iter()
        .filter(|(path, ..)| routes.iter().any(|route| route.path == *path))
        .map(|(path, name, description)| {
            format!("<li><a class=\"card\" href=\"{path}\"><strong>{name}</strong> {description}</a></li>\n")
        })
        .collect();
    let sections: String = routes.chunk_by(|a, b| a.section == b.section).map(render_section).collect();
    let content = format!(
        "<h1>flashsale <span class=\"badge\">{}</span></h1>\n<p class=\"lead\">A server that sells limited \
         stock under high demand.</p>\n<ul class=\"destinations\">\n{links}</ul>\n<h2>Endpoints on this \
         listener</h2>\n{sections}",
        env!("CARGO_PKG_VERSION")
    );
    html::render_static_page(assets, "flashsale", &content)
}

fn render_section(routes: &[HomePageRoute]) -> String {
    let rows: String = routes.iter().map(render_route_row).collect();
    format!("<table class=\"routes\">\n<caption>{}</caption>\n{rows}</table>\n", escape(&routes[0].section))
}

fn render_route_row(&HomePageRoute { method, path, summary, .. }: &HomePageRoute) -> String {
    // Paths with a parameter cannot be linked, and `/v1` paths need credentials.
    let is_linkable = method == "GET" && !path.contains('{') && !path.starts_with("/v1/");
    let cell = match is_linkable {
        true => format!("<a href=\"{path}\"><code>{path}</code></a>"),
        false => format!("<code>{path}</code>"),
    };
    format!("<tr><td>{method}</td><td>{cell}</td><td>{}</td></tr>\n", escape(summary))
}
