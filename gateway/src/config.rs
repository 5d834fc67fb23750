//! Gateway configuration.

use std::time::Duration;

use tokio::runtime::Handle;

use crate::challenge::ChallengeConfig;
use crate::cors::Cors;
use crate::identity::Tokens;
use crate::identity::jwt::JwtVerifier;
use crate::limits::Limits;
use crate::server::HttpsAcceptor;

/// Configuration of a [`Gateway`](crate::Gateway).
#[derive(Clone, Debug)]
pub struct Config {
    /// Cluster name, used to recognize event cursors issued by another cluster.
    pub cluster_name: String,
    pub buyer_auth: BuyerAuth,
    /// API tokens and their roles.
    pub tokens: Tokens,
    /// Maximum time from receiving a request's headers to its response.
    pub request_deadline: Duration,
    /// Maximum number of concurrent requests. Further requests are shed.
    pub in_flight_max: usize,
    /// Maximum number of open event streams. Further streams are refused.
    pub streams_max: usize,
    /// Maximum size of a request body.
    pub body_bytes_max: usize,
    pub limits: Limits,
    /// Conditions under which a reservation request requires a solved anti-bot challenge.
    pub challenges: ChallengeConfig,
    /// Listener that serves the operator routes and metrics.
    pub operator_routes: OperatorRoutes,
    /// Origins allowed to call the public listener from a browser.
    pub cors: Cors,
    pub connection_config: ConnectionConfig,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            cluster_name: String::new(),
            buyer_auth: BuyerAuth::Service,
            tokens: Tokens::default(),
            request_deadline: Duration::from_secs(5),
            in_flight_max: 20_000,
            streams_max: 10_000,
            body_bytes_max: 16 * 1024,
            limits: Limits::default(),
            challenges: ChallengeConfig::default(),
            operator_routes: OperatorRoutes::PublicListener,
            cors: Cors::default(),
            connection_config: ConnectionConfig::default(),
        }
    }
}

/// Authentication mode for buyers.
#[derive(Clone, Debug)]
pub enum BuyerAuth {
    /// The `Buyer-Id` header alone, unverified. Intended for local clusters.
    Open,
    /// The `Buyer-Id` header with a service token. Intended for a shop's backend.
    Service,
    /// A JWT signed by the shop's identity provider. Service tokens also work, as in `Service`.
    Jwt(JwtVerifier),
}

/// Listener that serves the operator routes and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorRoutes {
    /// The listener that also serves buyers.
    PublicListener,
    /// Only a separate listener, which runs [`Gateway::admin_app`](crate::Gateway::admin_app).
    AdminListener,
}

/// Connection settings of a listener.
#[derive(Clone, Debug)]
pub struct ConnectionConfig {
    /// TLS settings, or `None` for plain HTTP.
    pub tls: Option<HttpsAcceptor>,
    /// Runtimes to distribute connections across. If empty, connections run on the accepting runtime.
    pub workers: Vec<Handle>,
    /// Maximum number of open connections. Further connections get a 503 and are closed.
    pub connections_max: usize,
    /// Maximum combined size of the request line and headers.
    pub header_bytes_max: usize,
    /// Timeout for the TLS handshake and for receiving a request's headers. Also the idle timeout.
    pub header_read_timeout: Duration,
    /// Timeout for a client that stops reading a response, counted from when the socket buffers are full.
    pub response_read_timeout: Duration,
    /// Time to keep accepting connections after the shutdown signal, so that a load balancer sees `/readyz`
    /// fail.
    pub drain_notice: Duration,
    /// Time that in-flight requests get to finish after `drain_notice`.
    pub drain_deadline: Duration,
}

impl Default for ConnectionConfig {
    fn default() -> ConnectionConfig {
        ConnectionConfig {
            tls: None,
            workers: Vec::new(),
            connections_max: 20_000,
            header_bytes_max: 16 * 1024,
            header_read_timeout: Duration::from_secs(30),
            response_read_timeout: Duration::from_secs(30),
            drain_notice: Duration::ZERO,
            drain_deadline: Duration::from_secs(10),
        }
    }
}
