//! Settings shared by all outbound HTTP clients.

use std::sync::Arc;

use bytes::Bytes;
use http::{StatusCode, Uri};
use http_body_util::{BodyExt, Limited};
use payment::client::{HttpTransport, Transport, root_cause};
use reqwest::{ClientBuilder, Proxy, RequestBuilder};
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("https:// needs the system's root certificates, but none were found; install ca-certificates")]
    NoRootCertificates,
    #[error(transparent)]
    Build(#[from] reqwest::Error),
}

/// Loads the system's root certificates. Returns `None` if there are none.
pub fn load_system_roots() -> Option<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    (!roots.is_empty()).then_some(roots)
}

pub fn tls_config(roots: RootCertStore) -> ClientConfig {
    ClientConfig::builder_with_provider(Arc::new(platform::crypto_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default protocol versions")
        .with_root_certificates(roots)
        .with_no_client_auth()
}

/// Returns a builder for a client that ignores proxy environment variables, follows no redirects and does not
/// retry.
pub fn base_client_builder(tls: ClientConfig) -> ClientBuilder {
    ClientBuilder::new()
        .tls_backend_preconfigured(tls)
        // Firewalls often reject a request without one.
        .user_agent(concat!("flashsale/", env!("CARGO_PKG_VERSION")))
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
}

/// Returns a builder for calls to a service outside the cluster. The system's root certificates are required
/// only if `uses_tls` is set, so that a host without them can still use plain HTTP.
pub fn external_client_builder(uses_tls: bool, proxy: Option<&Proxy>) -> Result<ClientBuilder, Error> {
    let roots = match (uses_tls, proxy) {
        (true, _) => load_system_roots().ok_or(Error::NoRootCertificates)?,
        // The proxy itself may use TLS.
        (false, Some(_)) => load_system_roots().unwrap_or_else(RootCertStore::empty),
        (false, None) => RootCertStore::empty(),
    };
    Ok(builder_with_proxy(roots, proxy))
}

fn builder_with_proxy(roots: RootCertStore, proxy: Option<&Proxy>) -> ClientBuilder {
    proxy.into_iter().cloned().fold(base_client_builder(tls_config(roots)), ClientBuilder::proxy)
}

/// Builds a client for the external services at `urls`.
pub fn external_client<'a>(
    urls: impl IntoIterator<Item = &'a Uri>,
    proxy: Option<&Proxy>,
) -> Result<reqwest::Client, Error> {
    Ok(external_client_builder(urls.into_iter().any(|url| url.scheme_str() == Some("https")), proxy)?
        .build()?)
}

/// Builds a client for `url` and for any URLs found in its responses. Those URLs may use TLS even if `url`
/// does not. It trusts `ca` besides the system's roots.
pub fn discovery_client(
    url: &Uri,
    ca: &[CertificateDer<'static>],
    proxy: Option<&Proxy>,
) -> Result<reqwest::Client, Error> {
    let mut roots = load_system_roots().unwrap_or_else(RootCertStore::empty);
    roots.add_parsable_certificates(ca.iter().cloned());
    if roots.is_empty() && url.scheme_str() == Some("https") {
        return Err(Error::NoRootCertificates);
    }
    Ok(builder_with_proxy(roots, proxy).build()?)
}

/// Sends `request` and reads a response body of at most `bytes_max` bytes. On failure, returns the message of
/// the root cause, for the caller to log.
pub async fn send_with_response_limit(
    request: RequestBuilder,
    bytes_max: usize,
) -> Result<(StatusCode, Bytes), String> {
    let response = request.send().await.map_err(|error| root_cause(&error).to_string())?;
    let status = response.status();
    let body = Limited::new(reqwest::Body::from(response), bytes_max).collect().await;
    Ok((status, body.map_err(|error| root_cause(&*error).to_string())?.to_bytes()))
}

pub fn payment_provider_transport(
    config: &payment::config::Config,
    proxy: Option<&Proxy>,
) -> Result<Arc<dyn Transport>, Error> {
    Ok(HttpTransport::build(external_client_builder(config.base_url.is_encrypted(), proxy)?, config)?)
}
