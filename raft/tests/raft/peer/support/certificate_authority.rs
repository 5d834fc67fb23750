//! Certificate authority that issues valid and invalid test certificates.

use std::sync::Arc;

use raft::peer::{Credentials, Options, Tls, tls};
use raft::types::NodeId;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SanType, date_time_ymd};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::sync::watch;

use super::peer_options;

pub(crate) type CertAndKey = (CertificateDer<'static>, PrivateKeyDer<'static>);

/// A self-signed CA.
pub(crate) struct TestCa {
    issuer: Issuer<'static, KeyPair>,
    pub(crate) certificate: CertificateDer<'static>,
}

impl TestCa {
    pub(crate) fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap().der().clone();
        Self { issuer: Issuer::new(params, key), certificate }
    }

    /// Issues a certificate for the URI `uri` that is valid through `last_year`.
    pub(crate) fn issue(&self, uri: &str, last_year: i32) -> CertAndKey {
        let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        params.subject_alt_names.push(SanType::URI(uri.try_into().unwrap()));
        params.not_after = date_time_ymd(last_year + 1, 1, 1);
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap().der().clone();
        (certificate, PrivateKeyDer::try_from(key.serialize_der()).unwrap())
    }

    /// Issues a valid certificate for a node of the test cluster.
    pub(crate) fn issue_for_node(&self, node: NodeId) -> CertAndKey {
        self.issue(&tls::node_uri("test", node), 4000)
    }

    /// Returns credentials for `node` that are issued by this CA and trust both this CA and `other_cas`.
    pub(crate) fn credentials(&self, node: NodeId, other_cas: &[&TestCa]) -> Arc<Credentials> {
        let (certificate, key) = self.issue_for_node(node);
        let trusted = other_cas.iter().copied().chain([self]).map(|ca| ca.certificate.clone());
        Arc::new(Credentials::new("test", node, vec![certificate], key, trusted).unwrap())
    }

    /// Returns transport options for `node` with TLS enabled.
    pub(crate) fn tls_peer_options(&self, node: NodeId) -> Options {
        let credentials = watch::Sender::new(self.credentials(node, &[]));
        Options { tls: Some(Tls::new(credentials.subscribe())), ..peer_options(node) }
    }
}
