//! Connection pool for the provider, with TLS if the base URL uses HTTPS.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper_rustls::{ConfigBuilderExt, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::{ClientConfig, RootCertStore};

use crate::config::BaseUrl;

/// Limits on idle connections. Stripe closes an idle connection after about a minute.
const IDLE_CONNECTIONS_MAX: usize = 64;
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);

pub(super) type Pool = Client<HttpsConnector<HttpConnector>, Full<Bytes>>;

/// Creates a connection pool that verifies certificates against the system roots.
pub(super) fn pool(base: &BaseUrl, connect_timeout: Duration) -> Result<Pool, ClientBuildError> {
    let mut http = HttpConnector::new();
    http.enforce_http(false);
    http.set_nodelay(true);
    http.set_connect_timeout(Some(connect_timeout));
    http.set_keepalive(Some(IDLE_TIMEOUT));
    let connector = HttpsConnectorBuilder::new().with_tls_config(tls_config(base)?);
    let connector = if base.is_encrypted() { connector.https_only() } else { connector.https_or_http() };
    let connector = connector.enable_http1().wrap_connector(http);
    Ok(Client::builder(TokioExecutor::new())
        .pool_timer(TokioTimer::new())
        .pool_idle_timeout(IDLE_TIMEOUT)
        .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
        .build(connector))
}

/// Builds the TLS configuration. Plain HTTP needs no roots, so the store is left empty in that case.
fn tls_config(base: &BaseUrl) -> Result<ClientConfig, ClientBuildError> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("ring supports the default protocol versions");
    let config = if base.is_encrypted() {
        config.with_native_roots().map_err(ClientBuildError::RootCertificates)?
    } else {
        config.with_root_certificates(RootCertStore::empty())
    };
    Ok(config.with_no_client_auth())
}

/// The provider client could not be built.
#[derive(Debug, thiserror::Error)]
pub enum ClientBuildError {
    /// The system has no root certificates to verify the provider with.
    #[error("cannot load the system root certificates: {0}; install the ca-certificates package")]
    RootCertificates(io::Error),
}
