//! The node identity in a certificate.

use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;

use crate::types::NodeId;

/// Returns the URI that identifies `node` of `cluster` as a subject alternative name. Peers ignore DNS names
/// in the certificate, and wildcards are not supported.
pub fn node_uri(cluster: &str, node: NodeId) -> String {
    format!("flashsale://{cluster}/node/{node}")
}

/// Returns whether `certificate` names `node` of `cluster`. Does not verify the certificate chain.
pub fn names_node(certificate: &CertificateDer<'_>, cluster: &str, node: NodeId) -> bool {
    let expected = node_uri(cluster, node);
    EndEntityCert::try_from(certificate)
        .is_ok_and(|certificate| certificate.valid_uri_names().any(|name| name == expected))
}
