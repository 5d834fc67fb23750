//! Output of `flashsale certs`.

use std::fmt::{self, Display};
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::IssueMode;

/// Created and existing files.
#[derive(Debug, Serialize)]
pub(crate) struct IssueReport {
    pub(super) cluster: String,
    #[serde(skip)]
    pub(super) change: IssueMode,
    pub(super) ca: CaReport,
    pub(super) nodes: Vec<NodeCertificateReport>,
}

/// The CA files.
#[derive(Debug, Serialize)]
pub(super) struct CaReport {
    pub(super) file: PathBuf,
    pub(super) key: PathBuf,
    /// Whether this run created the CA.
    pub(super) is_new: bool,
    /// Expiry dates of the trusted CAs, signing CA first.
    pub(super) expires: Vec<String>,
}

/// Certificate files of one node.
#[derive(Debug, Serialize)]
pub(super) struct NodeCertificateReport {
    pub(super) node: u64,
    /// Whether this run created the certificate.
    pub(super) is_new: bool,
    pub(super) ca: PathBuf,
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
    pub(super) names: Vec<String>,
    pub(super) expires: String,
}

impl Display for IssueReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let IssueReport { ca, nodes, change, .. } = self;
        let bundle_status = if *change == IssueMode::DropOldCa { "changed" } else { status(ca.is_new) };
        writeln!(
            f,
            "{bundle_status:<7} {}, valid until {}",
            display_path(&ca.file),
            ca.expires.join(" and ")
        )?;
        writeln!(
            f,
            "{:<7} {}, keep it safe and do not copy it to any node",
            status(ca.is_new),
            display_path(&ca.key)
        )?;
        for node in nodes {
            let NodeCertificateReport { is_new, certificate, key, names, expires, .. } = node;
            let (certificate, key, names) = (display_path(certificate), display_path(key), names.join(", "));
            writeln!(
                f,
                "{:<7} {certificate} and {key}, valid until {expires}, for {names}",
                status(*is_new)
            )?;
        }
        for node in nodes {
            let files = [&node.ca, &node.certificate, &node.key].map(|file| display_path(file)).join(" ");
            writeln!(f, "copy to node {}: {files}", node.node)?;
        }
        f.write_str(&self.next_step())
    }
}

impl IssueReport {
    /// Returns instructions for the next step.
    fn next_step(&self) -> String {
        let ca = display_path(&self.ca.file);
        match self.change {
            IssueMode::NewCa => {
                format!("next: replace the CA file on all nodes and clients with {ca}, then run --renew")
            }
            IssueMode::DropOldCa => format!("next: replace the CA file on all nodes and clients with {ca}"),
            IssueMode::CreateMissing | IssueMode::Renew => {
                format!("clients verify the nodes with {ca}: curl --cacert {ca}, flashsale --ca {ca}")
            }
        }
    }
}

fn status(is_new: bool) -> &'static str {
    if is_new { "created" } else { "kept" }
}

fn display_path(path: &Path) -> String {
    path.display().to_string()
}
