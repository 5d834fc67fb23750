//! The `[tls]` section: certificate paths and their uses.

use std::path::{Path, PathBuf};

use super::Error;
use super::settings::Settings;

/// Placeholder for the node id in file names.
const NODE_PLACEHOLDER: &str = "{node}";
/// Default file names.
pub(super) const CA: &str = "ca.crt";
pub(super) const CERTIFICATE: &str = "node-{node}.crt";
pub(super) const KEY: &str = "node-{node}.key";

/// TLS settings. The files have not been read or checked yet.
#[derive(Clone, Debug)]
pub(crate) struct TlsConfig {
    /// Base directory for relative file names.
    pub(crate) directory: PathBuf,
    ca: String,
    peer: FileNames,
    http: Option<FileNames>,
}

/// File name templates of a certificate and its key.
#[derive(Clone, Debug)]
struct FileNames {
    certificate: String,
    key: String,
}

/// Resolved TLS paths of one node.
#[derive(Clone, Debug)]
pub(crate) struct TlsPaths {
    /// Bundle of trusted CA certificates.
    pub(crate) ca: PathBuf,
    /// Certificate presented to peers.
    pub(crate) peer: CertKeyPaths,
    /// Certificate presented to clients; `None` if they use plain HTTP.
    pub(crate) http: Option<CertKeyPaths>,
}

/// Paths of a certificate and its key, which may be the same file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CertKeyPaths {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

/// Reads the section, if present.
pub(super) fn config(settings: &Settings) -> Result<Option<TlsConfig>, Error> {
    if !settings.has_section("tls") {
        return Ok(None);
    }
    let directory = settings.path("tls.directory")?;
    let peer = FileNames { certificate: settings.text("tls.certificate")?, key: settings.text("tls.key")? };
    let has_http_override =
        ["tls.http_certificate", "tls.http_key"].iter().any(|key| settings.get(key).is_some());
    let http = match (settings.flag("tls.http")?, has_http_override) {
        (false, _) => None,
        (true, false) => Some(peer.clone()),
        (true, true) => Some(FileNames {
            certificate: settings.text("tls.http_certificate")?,
            key: settings.text("tls.http_key")?,
        }),
    };
    Ok(Some(TlsConfig { directory, ca: settings.text("tls.ca")?, peer, http }))
}

impl Default for TlsConfig {
    /// Uses the default file names in the current directory.
    fn default() -> TlsConfig {
        let peer = FileNames { certificate: CERTIFICATE.to_owned(), key: KEY.to_owned() };
        TlsConfig { directory: PathBuf::new(), ca: CA.to_owned(), http: Some(peer.clone()), peer }
    }
}

impl TlsConfig {
    /// Replaces the base directory.
    pub(crate) fn with_directory(self, directory: &Path) -> TlsConfig {
        TlsConfig { directory: directory.to_owned(), ..self }
    }

    /// Returns whether clients connect over HTTPS.
    pub(crate) fn is_https_enabled(&self) -> bool {
        self.http.is_some()
    }

    /// Returns the paths for `node`.
    pub(crate) fn files(&self, node: u64) -> TlsPaths {
        let file = |name: &str| self.directory.join(name.replace(NODE_PLACEHOLDER, &node.to_string()));
        let pair =
            |names: &FileNames| CertKeyPaths { certificate: file(&names.certificate), key: file(&names.key) };
        TlsPaths { ca: file(&self.ca), peer: pair(&self.peer), http: self.http.as_ref().map(pair) }
    }
}
