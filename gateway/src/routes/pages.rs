//! Health probes and the documentation of error codes.

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};

use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::context::Context;
use crate::html::Page;
use crate::openapi::get;
use crate::port::ClusterAdmin;
use crate::problem::{Code, Problem, page};

const RETRY_AFTER_SECS: u64 = 1;

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    get("/healthz", "get_health", "Check liveness")
        .raw_response("text/plain", "The process is running.")
        .serve(table, RouteGroup::Probe, liveness_probe);
    get("/readyz", "get_readiness", "Check readiness")
        .description("Use this endpoint for load balancer health checks.")
        .raw_response("text/plain", "The node is ready to serve requests.")
        .errors(&[Code::Unavailable])
        .serve(table, RouteGroup::Probe, readiness_probe);
    get("/problems", "list_problems", "List error codes")
        .raw_response("text/html", "Returns an HTML page.")
        .serve(table, RouteGroup::Probe, list_problems);
    get("/problems/{code}", "get_problem", "Describe an error code")
        .raw_response("text/html", "Returns an HTML page.")
        .serve(table, RouteGroup::Probe, show_problem);
}

async fn liveness_probe() -> &'static str {
    "ok"
}

/// Succeeds if this node can route reservation requests and is not draining.
async fn readiness_probe<P: Ports>(State(context): State<Context<P>>) -> Response {
    let readiness = match context.drain_flag.is_draining() {
        true => Err("this node is draining".to_owned()),
        false => context.ports.cluster_admin().check_ready(),
    };
    match readiness {
        Ok(()) => "ready".into_response(),
        Err(reason) => Problem::new(Code::Unavailable, reason).retry_after(RETRY_AFTER_SECS).into_response(),
    }
}

async fn list_problems<P: Ports>(State(context): State<Context<P>>) -> Page {
    page::index(&context.assets)
}

async fn show_problem<P: Ports>(
    State(context): State<Context<P>>,
    code: Result<Path<String>, PathRejection>,
) -> Result<Page, Problem> {
    let code = code.ok().and_then(|Path(code)| code.parse::<Code>().ok());
    code.map(|code| page::for_code(&context.assets, code)).ok_or_else(Problem::not_found)
}
