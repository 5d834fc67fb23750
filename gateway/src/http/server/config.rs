//! Settings for the HTTP server's client connections.

use std::time::Duration;

use tokio::runtime::Handle;

use super::tls::HttpsAcceptor;
use crate::http::identity::jwt::JwtVerifier;

#[derive(Clone, Debug)]
pub struct ConnectionConfig {
    /// TLS settings, or `None` for plain HTTP.
    pub tls: Option<HttpsAcceptor>,
    /// Runtimes that serve the connections. The first also accepts them. If empty, the caller's runtime does both.
    pub worker_runtimes: Vec<Handle>,
    /// A [`platform::micros_since_boot`] value from before the listener was bound. Requests may have waited
    /// in its backlog since then.
    pub listening_since_us: u64,
    /// Maximum number of open connections. At the limit, the server closes an existing connection to admit a
    /// new client. If no connection can be closed, the new client gets a 503.
    pub connections_max: usize,
    /// Maximum combined size of the request line and headers.
    pub header_bytes_max: usize,
    /// Timeout for the TLS handshake and for receiving a request's headers. For the first request, it starts
    /// when the connection opens. For a later request, it starts at the request's first byte.
    pub header_read_timeout: Duration,
    /// Time that a connection stays open between requests.
    pub idle_timeout: Duration,
    /// Timeout for a client that stops reading a response, counted from when the socket buffers are full.
    pub stalled_response_timeout: Duration,
    /// Time to keep accepting connections after the shutdown signal, so that a load balancer sees `/readyz`
    /// fail.
    pub shutdown_accept_period: Duration,
    /// Time that in-flight requests get to finish after `shutdown_accept_period`.
    pub drain_timeout: Duration,
    /// The verifier of buyers' JWTs, if it downloads its signing keys. Request handlers verify tokens
    /// synchronously and cannot wait for a download. The connection therefore delays each request until the
    /// key for the request's token has arrived.
    pub key_fetching_verifier: Option<JwtVerifier>,
}

impl Default for ConnectionConfig {
    fn default() -> ConnectionConfig {
        ConnectionConfig {
            tls: None,
            worker_runtimes: Vec::new(),
            listening_since_us: platform::micros_since_boot(),
            connections_max: 20_000,
            header_bytes_max: 16 * 1024,
            header_read_timeout: Duration::from_secs(30),
            idle_timeout: Duration::from_secs(75),
            stalled_response_timeout: Duration::from_secs(30),
            shutdown_accept_period: Duration::ZERO,
            drain_timeout: Duration::from_secs(10),
            key_fetching_verifier: None,
        }
    }
}
