//! Errors of a running or starting node.

use std::io;
use std::net::SocketAddr;

use config::outbound_http;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Config(#[from] config::Error),
    #[error(
        "{listener} cannot listen on {address}: {cause}; free the port or change node.{node}.{listener}.listen"
    )]
    Listen { listener: &'static str, node: u64, address: SocketAddr, cause: io::Error },
    #[error("node {node} cannot start: {cause}")]
    NodeStart { node: u64, cause: node::Error },
    /// A supervisor must not restart the node: the remedy begins with a new name, under which it would found an empty cluster.
    #[error("node {node} cannot start: {reason}")]
    LostCluster { node: u64, reason: String },
    #[error("node {node} cannot run in this cluster: {reason}")]
    RejectedByPeer { node: u64, reason: String, loss: Option<node::DataLoss>, is_retired: bool },
    #[error("cannot create the trace exporter: {0}")]
    TraceExporter(#[source] opentelemetry_otlp::ExporterBuildError),
    #[error("cannot create the payment provider client: {0}")]
    PaymentProviderClient(#[source] outbound_http::Error),
    #[error("cannot create the `limits.verifier` client: {0}")]
    CaptchaClient(#[source] outbound_http::Error),
    #[error("[[webhook]]: cannot create the HTTP client: {0}")]
    WebhookClient(#[source] outbound_http::Error),
    #[error("cannot start a runtime: {0}")]
    RuntimeStart(#[source] io::Error),
    #[error(transparent)]
    Signals(platform::signals::Error),
}
