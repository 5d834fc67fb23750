//! Connection pool and TLS settings of the admin client.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use http::Uri;
use http::uri::Scheme;
use http_body_util::Full;
use hyper_rustls::{ConfigBuilderExt, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::crypto::ring;
use rustls::{ClientConfig, RootCertStore};

use super::Error;
use crate::tls::pem;

pub(super) type Pool = Client<HttpsConnector<HttpConnector>, Full<Bytes>>;

/// Creates a connection pool. Proxy environment variables are ignored: they are meant for the internet, not
/// for the cluster's network.
pub(super) fn pool(tls: ClientConfig) -> Pool {
    let mut http = HttpConnector::new();
    http.enforce_http(false);
    http.set_nodelay(true);
    let connector = HttpsConnectorBuilder::new().with_tls_config(tls);
    let connector = connector.https_or_http().enable_http1().wrap_connector(http);
    Client::builder(TokioExecutor::new()).pool_timer(TokioTimer::new()).build(connector)
}

/// Builds a TLS configuration that trusts the certificates in `ca`, or else the system's roots.
pub(super) fn tls_config(urls: &[Uri], ca: Option<&Path>) -> Result<ClientConfig, Error> {
    let uses_tls = urls.iter().any(|url| url.scheme() == Some(&Scheme::HTTPS));
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default protocol versions");
    let config = match ca {
        Some(path) => config.with_root_certificates(load_roots(path)?),
        None if uses_tls => config.with_native_roots().map_err(|source| Error::Roots { source })?,
        None => config.with_root_certificates(RootCertStore::empty()),
    };
    Ok(config.with_no_client_auth())
}

fn load_roots(path: &Path) -> Result<RootCertStore, Error> {
    let mut roots = RootCertStore::empty();
    for certificate in pem::certificates(path).map_err(|source| Error::Ca { source })? {
        let invalid = |source| Error::Ca { source: crate::tls::Error::Key { path: path.to_owned(), source } };
        roots.add(certificate).map_err(invalid)?;
    }
    Ok(roots)
}

/// Describes the innermost source of `error`, such as "connection refused".
pub(super) fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let mut cause = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    match as_tls_error(cause) {
        Some(rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer)) => {
            "the server's certificate has an unknown issuer; pass the cluster's CA certificate with --ca"
                .to_owned()
        }
        Some(rustls::Error::InvalidMessage(_)) => "the server does not use TLS; try http://".to_owned(),
        _ => cause.to_string(),
    }
}

/// Extracts a rustls error from any number of `io::Error` wrappers.
fn as_tls_error<'e>(error: &'e (dyn std::error::Error + 'static)) -> Option<&'e rustls::Error> {
    match error.downcast_ref::<rustls::Error>() {
        Some(found) => Some(found),
        None => as_tls_error(error.downcast_ref::<std::io::Error>()?.get_ref()?),
    }
}
