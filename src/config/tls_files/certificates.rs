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
use crate::{CertKeyPaths, Config, TlsPaths};

/// Interval between checks for changed files.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between expiry warnings.
const WARN_INTERVAL: Duration = Duration::from_secs(86_400);

/// Reloadable peer and client-facing certificates of a running node.
pub struct NodeCertificates {
    peer_reloader: Option<FileReloader<Arc<Credentials>>>,
    https_reloader: Option<FileReloader<Arc<CertifiedKey>>>,
    expiry_metric: ExpiryMetric,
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
    /// Loads the certificates of node `node_id`, or returns `None` if TLS is not configured. Blocks briefly.
    pub fn open(config: &Config, node_id: u64) -> Result<Option<NodeCertificates>, Error> {
        let Some(paths) = config.tls.as_ref().map(|tls| tls.paths(node_id)) else { return Ok(None) };
        let expiry_metric = ExpiryMetric::default();
        let cluster_name = config.cluster.name.clone();
        let TlsPaths { ca, peer: CertKeyPaths { certificate, key }, http } = paths.clone();

        let metric = expiry_metric.clone();
        let peer = config.nodes.iter().any(|node| node.peer.is_some()).then(|| {
            FileReloader::open("the peer certificates", vec![ca, certificate, key], move || {
                let (credentials, certificate) = load_peer_credentials(&paths, &cluster_name, node_id)?;
                metric.record("nodes", &certificate);
                Ok(Arc::new(credentials))
            })
        });

        let metric = expiry_metric.clone();
        let http = http.map(|cert_key_paths| {
            let files = vec![cert_key_paths.certificate.clone(), cert_key_paths.key.clone()];
            FileReloader::open("the HTTPS certificate", files, move || {
                let (certified_key, certificate) = load_https_certificate(&cert_key_paths)?;
                metric.record("clients", &certificate);
                Ok(Arc::new(certified_key))
            })
        });

        Ok(Some(NodeCertificates {
            peer_reloader: peer.transpose()?,
            https_reloader: http.transpose()?,
            expiry_metric,
        }))
    }

    /// Returns the mutual TLS configuration for peer connections, or `None` without a peer port.
    pub fn peer_tls(&self) -> Option<raft::peer::Tls> {
        self.peer_reloader.as_ref().map(|reloader| raft::peer::Tls::new(reloader.subscribe()))
    }

    /// Returns the TLS acceptor for client connections, if HTTPS is enabled.
    pub fn https_acceptor(&self) -> Option<gateway::HttpsAcceptor> {
        self.https_reloader.as_ref().map(|reloader| gateway::HttpsAcceptor::new(reloader.subscribe()))
    }

    pub fn register_metrics(&self, registry: &mut Registry) {
        let help = "Expiry time of the presented certificate, in seconds since the Unix epoch";
        registry.register(
            "flashsale_certificate_expiry_timestamp_seconds",
            help,
            self.expiry_metric.0.clone(),
        );
    }

    /// Reloads changed files and logs expiry warnings until `stop` is cancelled.
    pub async fn run(mut self, stop: CancellationToken) {
        let mut poll_timer = tokio::time::interval(POLL_INTERVAL);
        let mut warning_timer = tokio::time::interval(WARN_INTERVAL);
        loop {
            tokio::select! {
                _ = poll_timer.tick() => {}
                _ = warning_timer.tick() => {
                    self.expiry_metric.warn_if_expiring();
                    continue;
                }
                () = stop.cancelled() => return,
            }

            let task = tokio::task::spawn_blocking(move || {
                if let Some(reloader) = &mut self.peer_reloader {
                    reloader.reload_if_changed();
                }
                if let Some(reloader) = &mut self.https_reloader {
                    reloader.reload_if_changed();
                }
                self
            });
            self = task.await.expect("reading files does not panic");
        }
    }
}

/// Loads a node's peer credentials and parses its certificate. Blocks.
pub fn load_peer_credentials(
    paths: &TlsPaths,
    cluster_name: &str,
    node_id: u64,
) -> Result<(Credentials, CertificateInfo), Error> {
    let path = &paths.peer.certificate;
    let chain = pem::read_certificates(path)?;
    let key = pem::read_private_key(&paths.peer.key)?;
    let certificate = CertificateInfo::parse(&chain[0], path)?;
    let credentials = Credentials::new(cluster_name, node_id, chain, key, pem::read_certificates(&paths.ca)?);
    let credentials =
        credentials.map_err(|source| Error::InvalidPeerCredentials { path: path.clone(), source })?;
    Ok((credentials, certificate))
}

/// Loads and parses the certificate presented to clients. Blocks.
pub(super) fn load_https_certificate(
    cert_key_paths: &CertKeyPaths,
) -> Result<(CertifiedKey, CertificateInfo), Error> {
    let path = &cert_key_paths.certificate;
    let chain = pem::read_certificates(path)?;
    let key = pem::read_private_key(&cert_key_paths.key)?;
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
        for audience in ["nodes", "clients"] {
            let Some(expires_at) =
                self.0.get(&ExpiryLabel { to: audience }).map(|expires_at| expires_at.get())
            else {
                continue;
            };
            let days_left = (expires_at - now).div_euclid(86_400);
            if days_left < 0 {
                tracing::error!("the certificate presented to {audience} has expired; replace it");
            } else if days_left < i64::try_from(EXPIRY_WARNING_DAYS).unwrap_or(i64::MAX) {
                tracing::warn!(
                    "the certificate presented to {audience} expires in {days_left} days; renew it"
                );
            }
        }
    }
}
