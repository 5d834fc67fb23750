//! Cluster monitoring and administration.

use crate::body::ReplacementForm;
use crate::identity::Role;
use crate::openapi::access::Access;
use crate::openapi::operation::{Operation, get, put};
use crate::openapi::parameters::query;
use crate::openapi::schemas;
use crate::port::{AuditReport, ClusterStatus, ReplacementStatus};
use crate::problem::Code;

pub(super) fn operations() -> Vec<Operation> {
    let viewer = Access::Role(Role::Viewer);
    vec![
        get("/v1/audit", "audit", "Run a consistency audit")
            .access(viewer)
            .description(
                "Recounts all reservations, orders, payments and refunds on every replica. This can take up \
                 to a minute.",
            )
            .parameters([query("product_id", schemas::product_id(), "Only audit this product.")])
            .json_response::<AuditReport>(200, "Returns the audit report.")
            .errors(&[Code::NotFound]),
        get("/v1/cluster", "get_cluster", "Retrieve the cluster status")
            .access(viewer)
            .json_response::<ClusterStatus>(
                200,
                "Returns the nodes, shards and leaders as seen by this node.",
            ),
        put("/v1/cluster/nodes/{id}/replacement", "replace_node", "Replace a node")
            .access(Access::Role(Role::Admin))
            .description(
                "Advances the replacement as far as possible without waiting. Repeat the request until \
                 `done` is `true`, or use `flashsale cluster replace`, which does this for you.",
            )
            .request_body::<ReplacementForm>()
            .json_response::<ReplacementStatus>(200, "Returns the progress of the replacement.")
            .errors(&[Code::Conflict]),
        get("/v1/cluster/shards/{id}/snapshot", "get_snapshot", "Download a shard snapshot")
            .access(Access::Role(Role::Admin))
            .raw_response(
                200,
                "application/octet-stream",
                "Returns the snapshot file, which includes checksums.",
            )
            .response_headers(&[("Log-Index", "The last log index that the snapshot includes.")]),
        get("/metrics", "get_metrics", "Retrieve node metrics")
            .access(viewer)
            .description(
                "If the node has an admin listener, this endpoint is served there and requires no token.",
            )
            .raw_response(
                200,
                "application/openmetrics-text",
                "Returns the metrics in OpenMetrics format, for Prometheus.",
            ),
    ]
}
