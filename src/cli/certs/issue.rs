//! Issues missing certificates, renews existing ones, and reports the result.

use std::fmt::{self, Display};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use config::tls_files::{CertificateInfo, pem};
use config::{NodeSection, TlsConfig};
use rcgen::string::Ia5String;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, KeyUsagePurpose, SanType};
use serde::Serialize;

use super::Error;
use super::authority::{
    CERTIFICATE_FILE_MODE, CaPaths, CertificateAuthority, KEY_FILE_MODE, common_name, write_atomically,
};
use crate::backup::private_files;

/// Loopback names included in every node certificate.
const LOOPBACK_NAMES: [&str; 2] = ["localhost", "127.0.0.1"];

pub struct IssuanceRequest<'o> {
    pub cluster_name: &'o str,
    pub nodes: Vec<&'o NodeSection>,
    /// The TLS settings, which determine where the files are written.
    pub tls: &'o TlsConfig,
    /// Host names to include in each node certificate, in addition to the node's own.
    pub extra_host_names: &'o [String],
    /// Validity period of a node certificate.
    pub lifetime: Duration,
    pub mode: IssuanceMode,
}

/// How existing certificates are treated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IssuanceMode {
    /// Keep existing files and create the missing ones.
    CreateMissing,
    /// Replace the node certificates.
    Renew,
    /// Create a new signing CA and keep trusting the old one.
    NewCa,
    /// Stop trusting old CAs, and trust only the CA that signs new certificates.
    DropOldCa,
}

/// Issues certificates with blocking I/O.
pub fn issue_certificates(request: &IssuanceRequest<'_>) -> Result<IssuanceReport, Error> {
    private_files::create_dir(&request.tls.directory).map_err(Error::io("create", &request.tls.directory))?;
    let ca_bundle_path = request.tls.paths(0).ca;
    let paths = CaPaths { key: ca_bundle_path.with_extension("key"), bundle: ca_bundle_path };
    let (ca_report, authority) = prepare_ca(request, &paths)?;
    let nodes: Result<Vec<NodeCertificateReport>, Error> = match request.mode {
        IssuanceMode::CreateMissing | IssuanceMode::Renew => {
            request.nodes.iter().map(|node| issue_for_node(request, node, &authority)).collect()
        }
        // Issue no node certificate here. One signed by a new CA works only once every node trusts that CA.
        IssuanceMode::NewCa | IssuanceMode::DropOldCa => Ok(Vec::new()),
    };
    Ok(IssuanceReport {
        cluster: request.cluster_name.to_owned(),
        mode: request.mode,
        ca: ca_report,
        nodes: nodes?,
    })
}

fn prepare_ca(
    request: &IssuanceRequest<'_>,
    paths: &CaPaths,
) -> Result<(CaReport, CertificateAuthority), Error> {
    let existing = CertificateAuthority::open(paths)?;
    let (authority, is_new) = match (existing, request.mode) {
        (None, _) => (CertificateAuthority::create(paths, request.cluster_name, Vec::new())?, true),
        (Some(old), IssuanceMode::NewCa) => {
            (CertificateAuthority::create(paths, request.cluster_name, old.trusted_certificates)?, true)
        }
        (Some(mut existing), IssuanceMode::DropOldCa) => {
            check_node_certificates_renewed(request, &existing, &paths.bundle)?;
            existing.remove_old_cas()?;
            (existing, false)
        }
        (Some(existing), IssuanceMode::CreateMissing | IssuanceMode::Renew) => (existing, false),
    };

    let certificates = authority.trusted_certificates.iter();
    let trusted = certificates.map(|certificate| CertificateInfo::parse(certificate, &paths.bundle));
    let expires = trusted.map(|parsed| Ok(parsed?.expiry_date())).collect::<Result<_, Error>>()?;
    let file = paths.bundle.clone();
    let key = paths.key.clone();
    Ok((CaReport { file, key, is_new, expires }, authority))
}

/// Fails if a node certificate is still signed by an old CA, because dropping that CA would lock the node
/// out.
fn check_node_certificates_renewed(
    request: &IssuanceRequest<'_>,
    authority: &CertificateAuthority,
    ca_bundle_path: &Path,
) -> Result<(), Error> {
    let ca = CertificateInfo::parse(&authority.signing_certificate, ca_bundle_path)?;
    let certificate_paths = request.nodes.iter().map(|node| request.tls.paths(node.id).peer.certificate);
    for path in certificate_paths.filter(|path| path.exists()) {
        if read_certificate(&path)?.has_other_issuer(&ca) {
            return Err(Error::NotRenewed { path });
        }
    }
    Ok(())
}

fn issue_for_node(
    request: &IssuanceRequest<'_>,
    node: &NodeSection,
    authority: &CertificateAuthority,
) -> Result<NodeCertificateReport, Error> {
    let paths = request.tls.paths(node.id);
    let peer_paths = paths.peer;
    let is_new =
        request.mode == IssuanceMode::Renew || !(peer_paths.certificate.exists() && peer_paths.key.exists());
    if is_new {
        let node_error = |source| Error::NodeCertificate { node: node.id, source };
        let params = certificate_params(request, node).map_err(node_error)?;
        let (certificate, key) = authority.sign(params, request.lifetime).map_err(node_error)?;
        write_atomically(&peer_paths.key, &key, KEY_FILE_MODE)?;
        write_atomically(&peer_paths.certificate, &certificate, CERTIFICATE_FILE_MODE)?;
    }

    let info = read_certificate(&peer_paths.certificate)?;
    let expires = info.expiry_date();
    let names = info.subject_alt_names;
    // A restored cluster has a new name, for which its predecessor's certificates are not valid.
    let node_uri = raft::peer::tls::node_uri(request.cluster_name, node.id);
    let mut required_names = request.extra_host_names.iter().chain([&node_uri]);
    if let Some(name) = required_names.find(|name| !is_new && !contains_name(name, &names)) {
        return Err(Error::MissingHostName { path: peer_paths.certificate, name: name.clone() });
    }

    Ok(NodeCertificateReport {
        node: node.id,
        is_new,
        ca: paths.ca,
        certificate: peer_paths.certificate,
        key: peer_paths.key,
        names,
        expires,
    })
}

/// Returns whether `names` contains `name`. Compares IP addresses by value and host names case-insensitively.
fn contains_name(name: &str, names: &[String]) -> bool {
    match name.parse::<IpAddr>() {
        Ok(address) => names.iter().any(|candidate| candidate.parse() == Ok(address)),
        Err(_) => names.iter().any(|candidate| candidate.eq_ignore_ascii_case(name)),
    }
}

fn read_certificate(path: &Path) -> Result<CertificateInfo, Error> {
    Ok(CertificateInfo::parse(&pem::read_certificates(path)?[0], path)?)
}

/// Builds the certificate parameters: a URI that identifies the node to its peers, and host names for
/// clients.
fn certificate_params(
    request: &IssuanceRequest<'_>,
    node: &NodeSection,
) -> Result<CertificateParams, rcgen::Error> {
    let mut hosts: Vec<String> = Vec::new();
    let node_hosts = node.listeners().filter_map(|(_, listener)| listener.host());
    for host in
        node_hosts.chain(request.extra_host_names.iter().cloned()).chain(LOOPBACK_NAMES.map(str::to_owned))
    {
        if !hosts.contains(&host) {
            hosts.push(host);
        }
    }
    let mut params = CertificateParams::new(hosts)?;
    let uri = Ia5String::try_from(raft::peer::tls::node_uri(request.cluster_name, node.id))?;
    params.subject_alt_names.insert(0, SanType::URI(uri));
    params.distinguished_name =
        common_name(&format!("node {} of the flashsale cluster {}", node.id, request.cluster_name));
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    Ok(params)
}

/// The files that [`issue_certificates`] created or kept.
#[derive(Debug, Serialize)]
pub struct IssuanceReport {
    cluster: String,
    #[serde(skip)]
    mode: IssuanceMode,
    ca: CaReport,
    nodes: Vec<NodeCertificateReport>,
}

/// The CA files.
#[derive(Debug, Serialize)]
struct CaReport {
    file: PathBuf,
    key: PathBuf,
    /// Whether this run created the CA.
    is_new: bool,
    /// Expiry dates of the trusted CAs, signing CA first.
    expires: Vec<String>,
}

/// Certificate files of one node.
#[derive(Debug, Serialize)]
struct NodeCertificateReport {
    node: u64,
    /// Whether this run created the certificate.
    is_new: bool,
    ca: PathBuf,
    certificate: PathBuf,
    key: PathBuf,
    names: Vec<String>,
    expires: String,
}

impl Display for IssuanceReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let IssuanceReport { ca, nodes, mode, .. } = self;
        let action = |is_new| if is_new { "created" } else { "kept" };
        let ca_bundle_path = ca.file.display();
        let ca_key = ca.key.display();
        let bundle_status = if *mode == IssuanceMode::DropOldCa { "changed" } else { action(ca.is_new) };
        writeln!(f, "{bundle_status:<7} {ca_bundle_path}, valid until {}", ca.expires.join(" and "))?;
        writeln!(f, "{:<7} {ca_key}, keep it safe and do not copy it to any node", action(ca.is_new))?;

        for NodeCertificateReport { is_new, certificate, key, names, expires, .. } in nodes {
            let files = format!("{} and {}", certificate.display(), key.display());
            writeln!(f, "{:<7} {files}, valid until {expires}, for {}", action(*is_new), names.join(", "))?;
        }
        for NodeCertificateReport { node, ca, certificate, key, .. } in nodes {
            writeln!(f, "copy to node {node}: {} {} {}", ca.display(), certificate.display(), key.display())?;
        }

        let next_step = format!("next: replace the CA file on all nodes and clients with {ca_bundle_path}");
        match mode {
            IssuanceMode::NewCa => write!(f, "{next_step}, then run --renew"),
            IssuanceMode::DropOldCa => f.write_str(&next_step),
            IssuanceMode::CreateMissing | IssuanceMode::Renew => {
                write!(
                    f,
                    "clients verify the nodes with {ca_bundle_path}: curl --cacert {ca_bundle_path}, flashsale --ca {ca_bundle_path}"
                )
            }
        }
    }
}
