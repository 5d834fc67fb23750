//! The `[tls]` section of the configuration: certificate paths, and whether clients connect over HTTPS.

use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::error::Error;
use super::schema::{DEFAULT_CA_FILE, DEFAULT_CERTIFICATE_FILE, DEFAULT_KEY_FILE};
use super::untyped_settings::RawSettings;

/// TLS settings. The certificate and key files are only named here, not read or checked. In a file name,
/// `{node}` stands for the node id.
#[derive(Clone, Debug, Deserialize)]
pub struct TlsConfig {
    /// Base directory for relative file names.
    #[serde(skip)]
    pub directory: PathBuf,
    ca: String,
    certificate: String,
    key: String,
    /// Whether the HTTP API is served over TLS.
    http: bool,
    http_certificate: Option<String>,
    http_key: Option<String>,
}

/// Resolved TLS paths of one node.
#[derive(Clone, Debug)]
pub struct TlsPaths {
    /// Bundle of trusted CA certificates.
    pub ca: PathBuf,
    /// Certificate presented to peers.
    pub peer: CertKeyPaths,
    /// Certificate presented to clients; `None` if they use plain HTTP.
    pub http: Option<CertKeyPaths>,
}

/// Paths of a certificate and its key, which may be the same file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertKeyPaths {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// Reads the `[tls]` section, if present.
pub(super) fn read_section(settings: &RawSettings) -> Result<Option<TlsConfig>, Error> {
    if !settings.is_set("tls") {
        return Ok(None);
    }
    let tls =
        TlsConfig { directory: settings.resolve_path("tls.directory")?, ..settings.parse_section("tls")? };
    match (&tls.http_certificate, &tls.http_key) {
        (None, Some(_)) if tls.http => Err(settings.invalid_value_error("tls.http_certificate")),
        (Some(_), None) if tls.http => Err(settings.invalid_value_error("tls.http_key")),
        _ => Ok(Some(tls)),
    }
}

impl Default for TlsConfig {
    /// Uses the default file names in the current directory.
    fn default() -> TlsConfig {
        let [ca, certificate, key] =
            [DEFAULT_CA_FILE, DEFAULT_CERTIFICATE_FILE, DEFAULT_KEY_FILE].map(str::to_owned);
        let directory = PathBuf::new();
        TlsConfig { directory, ca, certificate, key, http: true, http_certificate: None, http_key: None }
    }
}

impl TlsConfig {
    pub fn with_directory(self, directory: &Path) -> TlsConfig {
        TlsConfig { directory: directory.to_owned(), ..self }
    }

    pub fn is_https_enabled(&self) -> bool {
        self.http
    }

    pub fn paths(&self, node: u64) -> TlsPaths {
        let resolve_path = |name: &str| self.directory.join(name.replace("{node}", &node.to_string()));
        let peer =
            CertKeyPaths { certificate: resolve_path(&self.certificate), key: resolve_path(&self.key) };
        let http = self.http.then(|| CertKeyPaths {
            certificate: resolve_path(self.http_certificate.as_ref().unwrap_or(&self.certificate)),
            key: resolve_path(self.http_key.as_ref().unwrap_or(&self.key)),
        });
        TlsPaths { ca: resolve_path(&self.ca), peer, http }
    }
}
