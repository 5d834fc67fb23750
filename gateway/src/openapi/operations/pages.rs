//! Health checks and documentation pages.

use crate::openapi::operation::{Operation, get};
use crate::problem::Code;

const HTML: &str = "text/html";

pub(super) fn operations() -> Vec<Operation> {
    vec![
        get("/healthz", "get_health", "Check liveness").raw_response(
            200,
            "text/plain",
            "The process is running.",
        ),
        get("/readyz", "get_readiness", "Check readiness")
            .description("Use this endpoint for load balancer health checks.")
            .raw_response(200, "text/plain", "The node is ready to serve requests.")
            .errors(&[Code::Unavailable]),
        get("/problems", "list_problems", "List error codes").raw_response(
            200,
            HTML,
            "Returns an HTML page.",
        ),
        get("/problems/{code}", "get_problem", "Describe an error code").raw_response(
            200,
            HTML,
            "Returns an HTML page.",
        ),
        get("/openapi.json", "get_openapi", "Retrieve the OpenAPI document").raw_response(
            200,
            "application/json",
            "Returns this document.",
        ),
        get("/docs", "get_docs", "View the API reference").raw_response(
            200,
            HTML,
            "Returns this document as an HTML page.",
        ),
        get("/", "get_home", "List this listener's endpoints").raw_response(
            200,
            HTML,
            "Returns an HTML page.",
        ),
    ]
}
