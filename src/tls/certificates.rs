//! Loads and reloads a node's TLS certificates, and reports when they expire.

use std::sync::Arc;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use raft::peer::Credentials;
use rustls::crypto::ring;
use rustls::sign::CertifiedKey;
use tokio_util::sync::CancellationToken;

use super::reloader::FileReloader;
use super::x509::EXPIRY_WARNING_DAYS;
use super::{CertificateInfo, Error, pem};
use crate::config::{CertKeyPaths, Config, TlsPaths};

/// Interval between checks for changed files.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between expiry warnings.
const WARN_INTERVAL: Duration = Duration::from_secs(86_400);

/// Reloadable peer and client-facing certificates of a running node.
pub(crate) struct NodeCertificates {
    peer: Option<FileReloader<Arc<Credentials>>>,
    http: Option<FileReloader<Arc<CertifiedKey>>>,
    expiry: ExpiryMetric,
}

/// Gauges of certificate expiry, in seconds since the Unix epoch.
#[derive(Clone, Debug, Default)]
struct ExpiryMetric(Family<ExpiryLabel, Gauge>);

/// Metric label: whether a certificate is presented to nodes or to clients.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ExpiryLabel {
    to: &'static str,
}

impl NodeCertificates {
    /// Loads the certificates of node `id`, or returns `None` if TLS is not configured. Blocks briefly.
    pub(crate) fn open(config: &Config, id: u64) -> Result<Option<NodeCertificates>, Error> {
        let Some(paths) = config.tls.as_ref().map(|tls| tls.paths(id)) else { return Ok(None) };
        let (expiry, cluster) = (ExpiryMetric::default(), config.cluster.name.clone());
        let TlsPaths { ca, peer: CertKeyPaths { certificate, key }, http } = paths.clone();
        let metric = expiry.clone();
        let peer = config.nodes.iter().any(|node| node.peer.is_some()).then(|| {
            FileReloader::open("the peer certificates", vec![ca, certificate, key], move || {
                let (credentials, certificate) = load_peer_credentials(&paths, &cluster, id)?;
                metric.record("nodes", &certificate);
                Ok(Arc::new(credentials))
            })
        });
        let metric = expiry.clone();
        let http = http.map(|pair| {
            let files = vec![pair.certificate.clone(), pair.key.clone()];
            FileReloader::open("the HTTPS certificate", files, move || {
                let (certified_key, certificate) = load_https_certificate(&pair)?;
                metric.record("clients", &certificate);
                Ok(Arc::new(certified_key))
            })
        });
        Ok(Some(NodeCertificates { peer: peer.transpose()?, http: http.transpose()?, expiry }))
    }

    /// Returns the mutual TLS configuration for peer connections, or `None` without a peer port.
    pub(crate) fn peer_tls(&self) -> Option<raft::peer::Tls> {
        self.peer.as_ref().map(|reloader| raft::peer::Tls::new(reloader.subscribe()))
    }

    /// Returns the TLS acceptor for client connections, if HTTPS is enabled.
    pub(crate) fn https_acceptor(&self) -> Option<gateway::HttpsAcceptor> {
        self.http.as_ref().map(|reloader| gateway::HttpsAcceptor::new(reloader.subscribe()))
    }

    pub(crate) fn register_metrics(&self, registry: &mut Registry) {
        let help = "Expiry time of the presented certificate, in seconds since the Unix epoch";
        registry.register("flashsale_certificate_expiry_timestamp_seconds", help, self.expiry.0.clone());
    }

    /// Reloads changed files and logs expiry warnings until `stop` is cancelled.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut poll_timer = tokio::time::interval(POLL_INTERVAL);
        let mut warning_timer = tokio::time::interval(WARN_INTERVAL);
        loop {
            tokio::select! {
                _ = poll_timer.tick() => {}
                _ = warning_timer.tick() => {
                    self.expiry.warn_if_expiring();
                    continue;
                }
                () = stop.cancelled() => return,
            }
            let task = tokio::task::spawn_blocking(move || {
                self.peer.iter_mut().for_each(FileReloader::reload_if_changed);
                self.http.iter_mut().for_each(FileReloader::reload_if_changed);
                self
            });
            self = task.await.expect("reading files does not panic");
        }
    }
}

/// Loads a node's peer credentials and parses its certificate. Blocks.
pub(crate) fn load_peer_credentials(
    paths: &TlsPaths,
    cluster: &str,
    id: u64,
) -> Result<(Credentials, CertificateInfo), Error> {
    let path = &paths.peer.certificate;
    let (chain, key) = (pem::read_certificates(path)?, pem::read_private_key(&paths.peer.key)?);
    let certificate = CertificateInfo::parse(&chain[0], path)?;
    let credentials = Credentials::new(cluster, id, chain, key, pem::read_certificates(&paths.ca)?);
    let credentials =
        credentials.map_err(|source| Error::InvalidPeerCredentials { path: path.clone(), source })?;
    Ok((credentials, certificate))
}

/// Loads and parses the certificate presented to clients. Blocks.
pub(super) fn load_https_certificate(pair: &CertKeyPaths) -> Result<(CertifiedKey, CertificateInfo), Error> {
    let path = &pair.certificate;
    let (chain, key) = (pem::read_certificates(path)?, pem::read_private_key(&pair.key)?);
    let certificate = CertificateInfo::parse(&chain[0], path)?;
    let certified_key = CertifiedKey::from_der(chain, key, &ring::default_provider());
    let certified_key =
        certified_key.map_err(|source| Error::UnusableKeyPair { path: path.clone(), source })?;
    Ok((certified_key, certificate))
}

impl ExpiryMetric {
    /// Records the expiry of the certificate that is presented to `audience`: "nodes" or "clients".
    fn record(&self, audience: &'static str, certificate: &CertificateInfo) {
        let expires_at = i64::try_from(certificate.not_after.as_secs()).unwrap_or(i64::MAX);
        self.0.get_or_create(&ExpiryLabel { to: audience }).set(expires_at);
    }

    /// Logs certificates that have expired or expire soon.
    fn warn_if_expiring(&self) {
        let now = i64::try_from(telemetry::wall_clock::now().as_secs()).unwrap_or(0);
        for to in ["nodes", "clients"] {
            let Some(expires_at) = self.0.get(&ExpiryLabel { to }).map(|expires_at| expires_at.get()) else {
                continue;
            };
            let days = (expires_at - now).div_euclid(86_400);
            if days < 0 {
                tracing::error!("the certificate presented to {to} has expired; replace it");
            } else if days < i64::try_from(EXPIRY_WARNING_DAYS).unwrap_or(i64::MAX) {
                tracing::warn!("the certificate presented to {to} expires in {days} days; renew it");
            }
        }
    }
}
