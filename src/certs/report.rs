//! Output of `flashsale certs`.

use std::fmt::{self, Display};
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::Change;

/// Created and existing files.
#[derive(Debug, Serialize)]
pub(crate) struct Made {
    pub(super) cluster: String,
    #[serde(skip)]
    pub(super) change: Change,
    pub(super) ca: Ca,
    pub(super) nodes: Vec<OfNode>,
}

/// The CA files.
#[derive(Debug, Serialize)]
pub(super) struct Ca {
    pub(super) file: PathBuf,
    pub(super) key: PathBuf,
    /// Whether this run created the CA.
    pub(super) is_new: bool,
    /// Expiry dates of the trusted CAs, signing CA first.
    pub(super) expires: Vec<String>,
}

/// Certificate files of one node.
#[derive(Debug, Serialize)]
pub(super) struct OfNode {
    pub(super) node: u64,
    /// Whether this run created the certificate.
    pub(super) is_new: bool,
    pub(super) ca: PathBuf,
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
    pub(super) names: Vec<String>,
    pub(super) expires: String,
}

impl Display for Made {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Made { ca, nodes, change, .. } = self;
        let believed = if *change == Change::DropOldCa { "changed" } else { word(ca.is_new) };
        writeln!(f, "{believed:<7} {}, valid until {}", shown(&ca.file), ca.expires.join(" and "))?;
        writeln!(
            f,
            "{:<7} {}, keep it safe and do not copy it to any node",
            word(ca.is_new),
            shown(&ca.key)
        )?;
        for node in nodes {
            let OfNode { is_new, certificate, key, names, expires, .. } = node;
            let (certificate, key, names) = (shown(certificate), shown(key), names.join(", "));
            writeln!(f, "{:<7} {certificate} and {key}, valid until {expires}, for {names}", word(*is_new))?;
        }
        for node in nodes {
            let files = [&node.ca, &node.certificate, &node.key].map(|file| shown(file)).join(" ");
            writeln!(f, "copy to node {}: {files}", node.node)?;
        }
        f.write_str(&self.next())
    }
}

impl Made {
    /// Returns instructions for the next step.
    fn next(&self) -> String {
        let ca = shown(&self.ca.file);
        match self.change {
            Change::NewCa => {
                format!("next: replace the CA file on all nodes and clients with {ca}, then run --renew")
            }
            Change::DropOldCa => format!("next: replace the CA file on all nodes and clients with {ca}"),
            Change::Complete | Change::Renew => {
                format!("clients verify the nodes with {ca}: curl --cacert {ca}, flashsale --ca {ca}")
            }
        }
    }
}

fn word(is_new: bool) -> &'static str {
    if is_new { "created" } else { "kept" }
}

fn shown(path: &Path) -> String {
    path.display().to_string()
}
