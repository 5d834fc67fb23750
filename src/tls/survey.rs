//! Certificate inspection for `flashsale config check`.

use serde::Serialize;

use super::certificate::WARN_DAYS;
use super::certificates::{credentials, shown_to_clients};
use super::{Certificate, Error};
use crate::config::{Config, Node};

/// Summary of one node certificate.
#[derive(Debug, Serialize)]
pub(crate) struct Found {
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
pub(crate) fn look(
    config: &Config,
    nodes: &[&Node],
    all_here: bool,
) -> Result<(Vec<Found>, Vec<String>), Error> {
    let (mut found, mut warnings) = (Vec::new(), Vec::new());
    let Some(tls) = &config.tls else { return Ok((found, warnings)) };
    for node in nodes {
        let files = tls.files(node.id);
        let own = node.peer.as_ref().map(|_| &files.own);
        if !all_here && own.or(files.http.as_ref()).is_some_and(|pair| !pair.certificate.exists()) {
            continue;
        }
        let clients = files.http.as_ref().filter(|&http| Some(http) != own);
        if let Some(own) = own {
            let (_, certificate) = credentials(&files, &config.cluster.name, node.id)?;
            warnings.extend(warning(&certificate, &own.certificate));
            let shown_to =
                if files.http.is_some() && clients.is_none() { "nodes and clients" } else { "nodes" };
            found.push(Found::new(node.id, shown_to, &own.certificate, certificate));
        }
        if let Some(pair) = clients {
            let (_, certificate) = shown_to_clients(pair)?;
            warnings.extend(warning(&certificate, &pair.certificate));
            found.push(Found::new(node.id, "clients", &pair.certificate, certificate));
        }
    }
    if found.is_empty() {
        let directory = tls.directory.display();
        warnings
            .push(format!("no node certificates found in {directory}; create them with `flashsale certs`"));
    }
    Ok((found, warnings))
}

fn warning(certificate: &Certificate, path: &std::path::Path) -> Option<String> {
    let path = path.display();
    match certificate.days_left() {
        None => Some(format!("{path} has expired and is no longer trusted")),
        Some(days) if days < WARN_DAYS => Some(format!("{path} expires in {days} days; renew it")),
        Some(_) => None,
    }
}

impl Found {
    fn new(node: u64, shown_to: &'static str, file: &std::path::Path, certificate: Certificate) -> Found {
        let expires = certificate.last_day();
        Found { node, shown_to, file: file.display().to_string(), names: certificate.names, expires }
    }
}

impl std::fmt::Display for Found {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Found { node, shown_to, file, names, expires } = self;
        write!(
            f,
            "node {node} presents to {shown_to}: {file}, valid until {expires}, for {}",
            names.join(", ")
        )
    }
}
