//! TLS settings of the admin client, and descriptions of connection failures.

use std::path::Path;

use config::outbound_http;
use config::tls_files::pem;
use http::Uri;
use http::uri::Scheme;
use rustls::{ClientConfig, RootCertStore};

use super::Error;

/// Builds a TLS configuration that trusts the certificates in `ca_file`, or else the system's roots.
pub(super) fn tls_config(urls: &[Uri], ca_file: Option<&Path>) -> Result<ClientConfig, Error> {
    let uses_tls = urls.iter().any(|url| url.scheme() == Some(&Scheme::HTTPS));
    Ok(outbound_http::tls_config(match ca_file {
        Some(path) => load_roots(path)?,
        None if uses_tls => outbound_http::load_system_roots().ok_or(Error::NoRootCertificates)?,
        None => RootCertStore::empty(),
    }))
}

fn load_roots(path: &Path) -> Result<RootCertStore, Error> {
    let mut roots = RootCertStore::empty();
    for certificate in pem::read_certificates(path).map_err(|source| Error::InvalidCa { source })? {
        let invalid = |source| Error::InvalidCa {
            source: config::tls_files::Error::UnusableKeyPair { path: path.to_owned(), source },
        };
        roots.add(certificate).map_err(invalid)?;
    }
    Ok(roots)
}

/// Describes the innermost source of `error`, such as "connection refused".
pub(super) fn describe_root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let cause = payment::client::root_cause(error);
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
        Some(tls_error) => Some(tls_error),
        None => as_tls_error(error.downcast_ref::<std::io::Error>()?.get_ref()?),
    }
}
