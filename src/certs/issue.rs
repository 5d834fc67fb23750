//! Issues missing certificates and renews existing ones.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use rcgen::string::Ia5String;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, KeyUsagePurpose, SanType};

use super::Error;
use super::authority::{Authority, Place, named};
use super::files::{self, Readers};
use super::report::{Ca, Made, OfNode};
use crate::backup::private;
use crate::config::{Node, Tls};
use crate::tls::{Certificate, pem};

/// Loopback names included in every node certificate.
const HERE: [&str; 2] = ["localhost", "127.0.0.1"];

/// Parameters for [`issue`].
pub(crate) struct Order<'o> {
    pub(crate) cluster: &'o str,
    pub(crate) nodes: Vec<&'o Node>,
    /// Output paths.
    pub(crate) tls: &'o Tls,
    /// Host names in addition to the nodes' own.
    pub(crate) names: &'o [String],
    /// Validity period of a node certificate.
    pub(crate) lifetime: Duration,
    pub(crate) change: Change,
}

/// Treatment of existing certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// Keep existing files and create the missing ones.
    Complete,
    /// Replace the node certificates.
    Renew,
    /// Create a new signing CA and keep trusting the old one.
    NewCa,
    /// Trust only the signing CA.
    DropOldCa,
}

/// Issues certificates. Blocks.
pub(crate) fn issue(order: &Order<'_>) -> Result<Made, Error> {
    private::create_dir(&order.tls.directory).map_err(Error::io("create", &order.tls.directory))?;
    let files = Place::of(&order.tls.files(0).ca);
    let (ca, authority) = authority(order, &files)?;
    let nodes: Result<Vec<OfNode>, Error> = match order.change {
        Change::Complete | Change::Renew => {
            order.nodes.iter().map(|node| of_node(order, node, &authority)).collect()
        }
        // Node certificates stay unchanged until every node trusts the new CA.
        Change::NewCa | Change::DropOldCa => Ok(Vec::new()),
    };
    Ok(Made { cluster: order.cluster.to_owned(), change: order.change, ca, nodes: nodes? })
}

fn authority(order: &Order<'_>, files: &Place) -> Result<(Ca, Authority), Error> {
    let there = Authority::open(files)?;
    let (authority, is_new) = match (there, order.change) {
        (None, _) => (Authority::make(files, order.cluster, Vec::new())?, true),
        (Some(old), Change::NewCa) => (Authority::make(files, order.cluster, old.believed().to_vec())?, true),
        (Some(mut there), Change::DropOldCa) => {
            expect_renewed(order, &there, &files.certificates)?;
            there.drop_others()?;
            (there, false)
        }
        (Some(there), Change::Complete | Change::Renew) => (there, false),
    };
    let certificates = authority.believed().iter();
    let believed = certificates.map(|certificate| Certificate::read(certificate, &files.certificates));
    let expires = believed.map(|read| Ok(read?.last_day())).collect::<Result<_, Error>>()?;
    let (file, key) = (files.certificates.clone(), files.key.clone());
    Ok((Ca { file, key, is_new, expires }, authority))
}

/// Fails if a node certificate is still signed by an old CA, because dropping that CA would lock the node
/// out.
fn expect_renewed(order: &Order<'_>, authority: &Authority, file: &Path) -> Result<(), Error> {
    let ca = Certificate::read(authority.own(), file)?;
    let certificates = order.nodes.iter().map(|node| order.tls.files(node.id).own.certificate);
    for path in certificates.filter(|path| path.exists()) {
        if Certificate::read(&pem::certificates(&path)?[0], &path)?.is_of_another(&ca) {
            return Err(Error::StillOld { path });
        }
    }
    Ok(())
}

fn of_node(order: &Order<'_>, node: &Node, authority: &Authority) -> Result<OfNode, Error> {
    let files = order.tls.files(node.id);
    let own = files.own;
    let is_new = order.change == Change::Renew || !(own.certificate.exists() && own.key.exists());
    if is_new {
        let failed = |source| Error::Node { node: node.id, source };
        let params = params(order, node).map_err(failed)?;
        let (certificate, key) = authority.sign(params, order.lifetime).map_err(failed)?;
        files::write(&own.key, &key, Readers::Owner)?;
        files::write(&own.certificate, &certificate, Readers::Anybody)?;
    }
    let (names, expires) = read(&own.certificate)?;
    if let Some(name) = order.names.iter().find(|name| !is_new && !is_among(name, &names)) {
        return Err(Error::Unnamed { path: own.certificate, name: name.clone() });
    }
    Ok(OfNode {
        node: node.id,
        is_new,
        ca: files.ca,
        certificate: own.certificate,
        key: own.key,
        names,
        expires,
    })
}

/// Returns whether `names` contains `name`. Compares IP addresses by value and host names case-insensitively.
fn is_among(name: &str, names: &[String]) -> bool {
    match name.parse::<IpAddr>() {
        Ok(address) => names.iter().any(|known| known.parse() == Ok(address)),
        Err(_) => names.iter().any(|known| known.eq_ignore_ascii_case(name)),
    }
}

fn read(path: &Path) -> Result<(Vec<String>, String), Error> {
    let chain = pem::certificates(path)?;
    let certificate = Certificate::read(&chain[0], path)?;
    let expires = certificate.last_day();
    Ok((certificate.names, expires))
}

/// Builds the certificate parameters: a URI that identifies the node to its peers, and host names for
/// clients.
fn params(order: &Order<'_>, node: &Node) -> Result<CertificateParams, rcgen::Error> {
    let mut hosts: Vec<String> = Vec::new();
    let own = node.endpoints().filter_map(|(_, endpoint)| endpoint.host());
    for host in own.chain(order.names.iter().cloned()).chain(HERE.map(str::to_owned)) {
        if !hosts.contains(&host) {
            hosts.push(host);
        }
    }
    let mut params = CertificateParams::new(hosts)?;
    let name = Ia5String::try_from(raft::peer::tls::name(order.cluster, node.id))?;
    params.subject_alt_names.insert(0, SanType::URI(name));
    params.distinguished_name =
        named(&format!("node {} of the flashsale cluster {}", node.id, order.cluster));
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    Ok(params)
}
