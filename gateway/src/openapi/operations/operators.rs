//! Cluster monitoring and administration.

use crate::body::ReplacementForm;
use crate::identity::Role;
use crate::openapi::caller::Caller;
use crate::openapi::operation::{Operation, get, put};
use crate::openapi::parameters::query;
use crate::openapi::text;
use crate::port::{AuditReport, ClusterStatus, ReplacementStatus};
use crate::problem::Code;

pub(super) fn described() -> Vec<Operation> {
    let viewer = Caller::Role(Role::Viewer);
    vec![
        get("/v1/audit", "audit", "Run a consistency audit")
            .by(viewer)
            .says(
                "Recounts all reservations, orders, payments and refunds on every replica. This can take up \
                 to a minute.",
            )
            .with([query("product_id", text::product_id(), "Only audit this product.")])
            .shows::<AuditReport>(200, "Returns the audit report.")
            .refuses(&[Code::NotFound]),
        get("/v1/cluster", "get_cluster", "Retrieve the cluster status")
            .by(viewer)
            .shows::<ClusterStatus>(200, "Returns the nodes, shards and leaders as seen by this node."),
        put("/v1/cluster/nodes/{id}/replacement", "replace_node", "Replace a node")
            .by(Caller::Role(Role::Admin))
            .says(
                "Advances the replacement as far as possible without waiting. Repeat the request until \
                 `done` is `true`, or use `flashsale cluster replace`, which does this for you.",
            )
            .takes::<ReplacementForm>()
            .shows::<ReplacementStatus>(200, "Returns the progress of the replacement.")
            .refuses(&[Code::Conflict]),
        get("/v1/cluster/shards/{id}/snapshot", "get_snapshot", "Download a shard snapshot")
            .by(Caller::Role(Role::Admin))
            .gives(200, "application/octet-stream", "Returns the snapshot file, which includes checksums.")
            .headed(&[("Log-Index", "The last log index that the snapshot includes.")]),
        get("/metrics", "get_metrics", "Retrieve node metrics")
            .by(viewer)
            .says("If the node has an admin listener, this endpoint is served there and requires no token.")
            .gives(
                200,
                "application/openmetrics-text",
                "Returns the metrics in OpenMetrics format, for Prometheus.",
            ),
    ]
}
