//! Certificate inspection for `flashsale config check`.

use std::fmt;
use std::path::Path;

use serde::Serialize;

use super::certificates::{find_ca, load_https_certificate, load_peer_credentials};
use super::x509::EXPIRY_WARNING_DAYS;
use super::{CertificateInfo, Error};
use crate::{Config, NodeSection};

#[derive(Debug, Serialize)]
pub struct CertificateSummary {
    pub node: u64,
    /// Who the certificate is presented to: `nodes`, `clients` or `nodes and clients`.
    pub shown_to: &'static str,
    pub file: String,
    /// Subject alternative names.
    pub names: Vec<String>,
    pub expires: String,
}

/// Loads the certificates of `nodes` and returns their summaries and warnings. Skips nodes whose certificate
/// is not on this machine, unless `require_all` is set. This function does blocking file I/O.
pub fn summarize_certificates(
    config: &Config,
    nodes: &[&NodeSection],
    require_all: bool,
) -> Result<(Vec<CertificateSummary>, Vec<String>), Error> {
    let mut summaries = Vec::new();
    let mut warnings = Vec::new();
    let Some(tls) = &config.tls else { return Ok((summaries, warnings)) };

    for node in nodes {
        let paths = tls.paths(node.id);
        let peer_cert_paths = node.peer.as_ref().map(|_| &paths.peer);
        if !require_all
            && peer_cert_paths.or(paths.http.as_ref()).is_some_and(|pair| !pair.certificate.exists())
        {
            continue;
        }

        let separate_http_cert_paths = paths.http.as_ref().filter(|&http| Some(http) != peer_cert_paths);
        let mut add_summary = |shown_to, path: &Path, certificate: CertificateInfo| {
            warnings.extend(expiry_warning(&certificate, path));
            let ca_warning = find_ca(path, &paths.ca).and_then(|ca| ca_expiry_warning(&ca));
            warnings.extend(ca_warning.filter(|it| !warnings.contains(it)));
            if shown_to != "nodes" {
                // Nodes often share the certificate for clients.
                let warning = slow_key_warning(&certificate, path).filter(|it| !warnings.contains(it));
                warnings.extend(warning);
            }

            let file = path.display().to_string();
            let expires = certificate.expiry_date();
            summaries.push(CertificateSummary {
                node: node.id,
                shown_to,
                file,
                names: certificate.subject_alt_names,
                expires,
            });
        };

        if let Some(peer_cert_paths) = peer_cert_paths {
            let (_, certificate) = load_peer_credentials(&paths, &config.cluster.name, node.id)?;
            let is_also_http_certificate = paths.http.is_some() && separate_http_cert_paths.is_none();
            add_summary(
                if is_also_http_certificate { "nodes and clients" } else { "nodes" },
                &peer_cert_paths.certificate,
                certificate,
            );
        }
        if let Some(http_cert_paths) = separate_http_cert_paths {
            let (_, certificate) = load_https_certificate(http_cert_paths)?;
            add_summary("clients", &http_cert_paths.certificate, certificate);
        }
    }

    if summaries.is_empty() {
        let directory = tls.directory.display();
        warnings
            .push(format!("no node certificates found in {directory}; create them with `flashsale certs`"));
    }
    Ok((summaries, warnings))
}

fn expiry_warning(certificate: &CertificateInfo, path: &Path) -> Option<String> {
    let path = path.display();
    match certificate.days_until_expiry() {
        None => Some(format!("{path} has expired and is no longer trusted")),
        Some(days) if days < EXPIRY_WARNING_DAYS => Some(format!("{path} expires in {days} days; renew it")),
        Some(_) => None,
    }
}

fn ca_expiry_warning(ca: &CertificateInfo) -> Option<String> {
    ca.days_until_expiry().is_none_or(|days| days < EXPIRY_WARNING_DAYS).then(|| {
        format!(
            "the CA is valid only until {}; see docs/operate/credentials.md#rotate-the-ca",
            ca.expiry_date()
        )
    })
}

fn slow_key_warning(certificate: &CertificateInfo, path: &Path) -> Option<String> {
    let path = path.display();
    certificate.has_rsa_key.then(|| {
        format!(
            "{path} has an RSA key, so each new client's TLS handshake takes several times as much CPU time; get a \
             certificate with an ECDSA P-256 key, for example with certbot's `--key-type ecdsa`"
        )
    })
}

impl fmt::Display for CertificateSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CertificateSummary { node, shown_to, file, names, expires } = self;
        let names = names.join(", ");
        write!(f, "node {node} presents to {shown_to}: {file}, valid until {expires}, for {names}")
    }
}
