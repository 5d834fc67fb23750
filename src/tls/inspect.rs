//! Certificate inspection for `flashsale config check`.

use serde::Serialize;

use super::certificate::EXPIRY_WARNING_DAYS;
use super::certificates::{load_https_certificate, load_peer_credentials};
use super::{CertificateInfo, Error};
use crate::config::{Config, NodeSection};

/// Summary of one node certificate.
#[derive(Debug, Serialize)]
pub(crate) struct CertificateSummary {
    pub(crate) node: u64,
    /// `nodes`, `clients` or `nodes and clients`.
    pub(crate) shown_to: &'static str,
    pub(crate) file: String,
    /// Subject alternative names.
    pub(crate) names: Vec<String>,
    /// Expiry date.
    pub(crate) expires: String,
}

/// Loads the certificates of `nodes` and returns their summaries and warnings. Skips nodes whose certificate
/// is not on this machine, unless `require_all` is set. Blocks.
pub(crate) fn certificates(
    config: &Config,
    nodes: &[&NodeSection],
    require_all: bool,
) -> Result<(Vec<CertificateSummary>, Vec<String>), Error> {
    let (mut summaries, mut warnings) = (Vec::new(), Vec::new());
    let Some(tls) = &config.tls else { return Ok((summaries, warnings)) };
    for node in nodes {
        let files = tls.files(node.id);
        let peer = node.peer.as_ref().map(|_| &files.peer);
        if !require_all && peer.or(files.http.as_ref()).is_some_and(|pair| !pair.certificate.exists()) {
            continue;
        }
        let clients = files.http.as_ref().filter(|&http| Some(http) != peer);
        if let Some(peer) = peer {
            let (_, certificate) = load_peer_credentials(&files, &config.cluster.name, node.id)?;
            warnings.extend(warning(&certificate, &peer.certificate));
            let shown_to =
                if files.http.is_some() && clients.is_none() { "nodes and clients" } else { "nodes" };
            summaries.push(CertificateSummary::new(node.id, shown_to, &peer.certificate, certificate));
        }
        if let Some(pair) = clients {
            let (_, certificate) = load_https_certificate(pair)?;
            warnings.extend(warning(&certificate, &pair.certificate));
            summaries.push(CertificateSummary::new(node.id, "clients", &pair.certificate, certificate));
        }
    }
    if summaries.is_empty() {
        let directory = tls.directory.display();
        warnings
            .push(format!("no node certificates found in {directory}; create them with `flashsale certs`"));
    }
    Ok((summaries, warnings))
}

fn warning(certificate: &CertificateInfo, path: &std::path::Path) -> Option<String> {
    let path = path.display();
    match certificate.days_left() {
        None => Some(format!("{path} has expired and is no longer trusted")),
        Some(days) if days < EXPIRY_WARNING_DAYS => Some(format!("{path} expires in {days} days; renew it")),
        Some(_) => None,
    }
}

impl CertificateSummary {
    fn new(
        node: u64,
        shown_to: &'static str,
        file: &std::path::Path,
        certificate: CertificateInfo,
    ) -> CertificateSummary {
        let expires = certificate.expiry_date();
        CertificateSummary {
            node,
            shown_to,
            file: file.display().to_string(),
            names: certificate.names,
            expires,
        }
    }
}

impl std::fmt::Display for CertificateSummary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let CertificateSummary { node, shown_to, file, names, expires } = self;
        write!(
            f,
            "node {node} presents to {shown_to}: {file}, valid until {expires}, for {}",
            names.join(", ")
        )
    }
}
