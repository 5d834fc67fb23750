//! The `[tls]` section: certificate paths and their uses.

use std::path::{Path, PathBuf};

use super::Error;
use super::settings::Settings;

/// Placeholder for the node id in file names.
const NODE: &str = "{node}";
/// Default file names.
pub(super) const CA: &str = "ca.crt";
pub(super) const CERTIFICATE: &str = "node-{node}.crt";
pub(super) const KEY: &str = "node-{node}.key";

/// TLS settings. The files have not been read or checked yet.
#[derive(Clone, Debug)]
pub(crate) struct Tls {
    /// Base directory for relative file names.
    pub(crate) directory: PathBuf,
    ca: String,
    own: Names,
    http: Option<Names>,
}

/// File name templates of a certificate and its key.
#[derive(Clone, Debug)]
struct Names {
    certificate: String,
    key: String,
}

/// Resolved TLS paths of one node.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    /// Bundle of trusted CA certificates.
    pub(crate) ca: PathBuf,
    /// Certificate presented to peers.
    pub(crate) own: Pair,
    /// Certificate presented to clients; `None` if they use plain HTTP.
    pub(crate) http: Option<Pair>,
}

/// Paths of a certificate and its key, which may be the same file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pair {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

/// Reads the section, if present.
pub(super) fn config(settings: &Settings) -> Result<Option<Tls>, Error> {
    if !settings.has_section("tls") {
        return Ok(None);
    }
    let directory = settings.path("tls.directory")?;
    let own = Names { certificate: settings.text("tls.certificate")?, key: settings.text("tls.key")? };
    let other = ["tls.http_certificate", "tls.http_key"].iter().any(|key| settings.get(key).is_some());
    let http = match (settings.flag("tls.http")?, other) {
        (false, _) => None,
        (true, false) => Some(own.clone()),
        (true, true) => Some(Names {
            certificate: settings.text("tls.http_certificate")?,
            key: settings.text("tls.http_key")?,
        }),
    };
    Ok(Some(Tls { directory, ca: settings.text("tls.ca")?, own, http }))
}

impl Default for Tls {
    /// Uses the default file names in the current directory.
    fn default() -> Tls {
        let own = Names { certificate: CERTIFICATE.to_owned(), key: KEY.to_owned() };
        Tls { directory: PathBuf::new(), ca: CA.to_owned(), http: Some(own.clone()), own }
    }
}

impl Tls {
    /// Replaces the base directory.
    pub(crate) fn at(self, directory: &Path) -> Tls {
        Tls { directory: directory.to_owned(), ..self }
    }

    /// Returns whether clients connect over HTTPS.
    pub(crate) fn serves_clients(&self) -> bool {
        self.http.is_some()
    }

    /// Returns the paths for `node`.
    pub(crate) fn files(&self, node: u64) -> Files {
        let file = |name: &str| self.directory.join(name.replace(NODE, &node.to_string()));
        let pair = |names: &Names| Pair { certificate: file(&names.certificate), key: file(&names.key) };
        Files { ca: file(&self.ca), own: pair(&self.own), http: self.http.as_ref().map(pair) }
    }
}
