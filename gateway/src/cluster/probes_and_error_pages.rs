//! The routes for health probes and for the HTML pages that document the API's error codes.

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, RawQuery};
use axum::response::{IntoResponse, Response};
use utoipa::openapi::{Object, Type};

use crate::handler::context::HandlerContext;
use crate::handler::openapi::{get, parameters};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::html::HtmlPage;
use crate::http::problem::{ErrorCode, Problem, help_page};

const RETRY_AFTER_SECS: u64 = 1;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/healthz", "get_health", "Check liveness")
        .raw_response("text/plain", "The process is running.")
        .register(table, RouteCategory::Probe, liveness_probe);
    get("/readyz", "get_readiness", "Check readiness")
        .description("Use this endpoint for load balancer health checks.")
        .parameters([parameters::optional_query_parameter(
            "voting",
            Object::with_type(Type::Boolean),
            "Also fail while the node rejoins or replaces another, until it votes in all of its shards.",
        )])
        .raw_response("text/plain", "The node is ready to serve requests.")
        .error_codes(&[ErrorCode::Unavailable])
        .register(table, RouteCategory::Probe, readiness_probe);
    get("/problems", "list_problems", "List error codes")
        .raw_response("text/html", "Returns an HTML page.")
        .register(table, RouteCategory::Probe, get_problem_index);
    get("/problems/{code}", "get_problem", "Describe an error code")
        .raw_response("text/html", "Returns an HTML page.")
        .register(table, RouteCategory::Probe, get_problem_page);
}

async fn liveness_probe() -> &'static str {
    "ok"
}

/// Succeeds if this node can route reservation requests and is not draining.
async fn readiness_probe(context: HandlerContext, RawQuery(query): RawQuery) -> Response {
    // Health checks may send any other query, which is ignored.
    let query = query.unwrap_or_default();
    let must_vote = form_urlencoded::parse(query.as_bytes())
        .any(|(name, value)| name == "voting" && !value.eq_ignore_ascii_case("false") && value != "0");

    let admin = &context.backend.cluster_admin;
    let readiness = match context.drain_flag.is_draining() {
        true => Err("this node is draining".to_owned()),
        false if must_vote => admin.check_ready().and_then(|()| admin.check_voting()),
        false => admin.check_ready(),
    };
    match readiness {
        Ok(()) => "ready".into_response(),
        Err(reason) => {
            Problem::new(ErrorCode::Unavailable, reason).with_retry_after(RETRY_AFTER_SECS).into_response()
        }
    }
}

async fn get_problem_index(context: HandlerContext) -> HtmlPage {
    help_page::render_index(&context.assets)
}

async fn get_problem_page(
    context: HandlerContext,
    code: Result<Path<String>, PathRejection>,
) -> Result<HtmlPage, Problem> {
    let code = code.ok().and_then(|Path(code)| code.parse::<ErrorCode>().ok());
    code.map(|code| help_page::render_code_page(&context.assets, code)).ok_or_else(Problem::not_found)
}
