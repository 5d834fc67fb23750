//! Defines how a TLS certificate identifies a node, and verifies the peer's certificate on outgoing
//! connections.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{CryptoProvider, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use webpki::EndEntityCert;

use crate::types::NodeId;

/// Returns the URI that identifies `node` of `cluster` as a subject alternative name. Peers ignore DNS names
/// in the certificate, and wildcards are not supported.
pub fn node_uri(cluster: &str, node: NodeId) -> String {
    format!("flashsale://{cluster}/node/{node}")
}

/// Returns whether `certificate` names `node` of `cluster`. Does not verify the certificate chain.
pub(crate) fn certificate_identifies_node(
    certificate: &CertificateDer<'_>,
    cluster: &str,
    node: NodeId,
) -> bool {
    let expected = node_uri(cluster, node);
    EndEntityCert::try_from(certificate)
        .is_ok_and(|certificate| certificate.valid_uri_names().any(|name| name == expected))
}

/// Requires a trusted certificate that identifies `node` of `cluster`. Ignores host names, because a node's
/// address may change.
#[derive(Debug)]
pub(super) struct NodeCertVerifier {
    pub(super) cluster: String,
    pub(super) node: NodeId,
    pub(super) trusted_roots: Arc<RootCertStore>,
    pub(super) crypto_provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for NodeCertVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let algorithms = self.crypto_provider.signature_verification_algorithms.all;
        let certificate = ParsedCertificate::try_from(end_entity)?;
        verify_server_cert_signed_by_trust_anchor(
            &certificate,
            &self.trusted_roots,
            intermediates,
            now,
            algorithms,
        )?;
        if certificate_identifies_node(end_entity, &self.cluster, self.node) {
            Ok(ServerCertVerified::assertion())
        } else {
            Err(CertificateError::NotValidForName.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("peer connections require TLS 1.3".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.crypto_provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.crypto_provider.signature_verification_algorithms.supported_schemes()
    }
}
