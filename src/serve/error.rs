//! Errors of a running or starting node.

use std::io;
use std::net::SocketAddr;

/// An error from `flashsale serve`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Config(#[from] crate::config::Error),
    #[error("{what} cannot listen on {address}: {why}; free the port or change node.{node}.{what}.listen")]
    Listen { what: &'static str, node: u64, address: SocketAddr, why: io::Error },
    #[error("node {node} cannot start: {why}")]
    Node { node: u64, why: raft::node::Error },
    #[error("node {node} is no longer a member of this cluster: {words}")]
    Disowned { node: u64, words: String },
    #[error("cannot create the trace exporter: {0}")]
    Collector(#[source] opentelemetry_otlp::ExporterBuildError),
    #[error("cannot create the payment provider client: {0}")]
    Provider(#[source] payment::client::NoClient),
    #[error("cannot create the `limits.verifier` client: {0}; install the system's root certificates")]
    Verifier(#[source] io::Error),
    #[error(
        "[[webhook]]: cannot create the HTTP client: {0}; https:// requires the system's root certificates"
    )]
    Webhooks(#[source] io::Error),
    #[error("cannot start a runtime: {0}")]
    Runtime(#[source] io::Error),
    #[error("cannot install signal handlers: {0}")]
    Signals(#[source] io::Error),
}
