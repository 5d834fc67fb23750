//! Certificates of a running node.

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

use super::certificate::WARN_DAYS;
use super::kept::Kept;
use super::{Certificate, Error, pem};
use crate::config::{Config, Files, Pair};

/// Interval between checks for changed files.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Interval between expiry warnings.
const WARN_EVERY: Duration = Duration::from_secs(86_400);

/// Reloadable peer and client-facing certificates of a running node.
pub(crate) struct Certificates {
    peer: Option<Kept<Arc<Credentials>>>,
    http: Option<Kept<Arc<CertifiedKey>>>,
    expiry: Expiry,
}

/// Gauges of certificate expiry, in seconds since the Unix epoch.
#[derive(Clone, Debug, Default)]
struct Expiry(Family<Shown, Gauge>);

/// Metric label: whether a certificate is presented to nodes or to clients.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Shown {
    to: &'static str,
}

impl Certificates {
    /// Loads the certificates of node `id`, or returns `None` if TLS is not configured. Blocks briefly.
    pub(crate) fn open(config: &Config, id: u64) -> Result<Option<Certificates>, Error> {
        let Some(files) = config.tls.as_ref().map(|tls| tls.files(id)) else { return Ok(None) };
        let (expiry, cluster) = (Expiry::default(), config.cluster.name.clone());
        let Files { ca, own: Pair { certificate, key }, http } = files.clone();
        let noted = expiry.clone();
        let peer = (config.nodes.len() > 1).then(|| {
            Kept::open("the peer certificates", vec![ca, certificate, key], move || {
                let (credentials, certificate) = credentials(&files, &cluster, id)?;
                noted.note("nodes", &certificate);
                Ok(Arc::new(credentials))
            })
        });
        let noted = expiry.clone();
        let http = http.map(|pair| {
            let files = vec![pair.certificate.clone(), pair.key.clone()];
            Kept::open("the HTTPS certificate", files, move || {
                let (shown, certificate) = shown_to_clients(&pair)?;
                noted.note("clients", &certificate);
                Ok(Arc::new(shown))
            })
        });
        Ok(Some(Certificates { peer: peer.transpose()?, http: http.transpose()?, expiry }))
    }

    /// Returns the mutual TLS configuration for peer connections, or `None` for a single node.
    pub(crate) fn peer(&self) -> Option<raft::peer::Tls> {
        self.peer.as_ref().map(|kept| raft::peer::Tls::new(kept.subscribe()))
    }

    /// Returns the TLS acceptor for client connections, if HTTPS is enabled.
    pub(crate) fn http(&self) -> Option<gateway::Tls> {
        self.http.as_ref().map(|kept| gateway::Tls::new(kept.subscribe()))
    }

    /// Registers the expiry metric.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let help = "Expiry time of the presented certificate, in seconds since the Unix epoch";
        registry.register("flashsale_certificate_expiry_timestamp_seconds", help, self.expiry.0.clone());
    }

    /// Reloads changed files and logs expiry warnings until `stop` is cancelled.
    pub(crate) async fn keep(mut self, stop: CancellationToken) {
        let mut looks = tokio::time::interval(LOOK_EVERY);
        let mut warnings = tokio::time::interval(WARN_EVERY);
        loop {
            tokio::select! {
                _ = looks.tick() => {}
                _ = warnings.tick() => {
                    self.expiry.warn();
                    continue;
                }
                () = stop.cancelled() => return,
            }
            let looked = tokio::task::spawn_blocking(move || {
                self.peer.iter_mut().for_each(Kept::look);
                self.http.iter_mut().for_each(Kept::look);
                self
            });
            self = looked.await.expect("reading files does not panic");
        }
    }
}

/// Loads a node's peer credentials and parses its certificate. Blocks.
pub(super) fn credentials(
    files: &Files,
    cluster: &str,
    id: u64,
) -> Result<(Credentials, Certificate), Error> {
    let path = &files.own.certificate;
    let (chain, key) = (pem::certificates(path)?, pem::key(&files.own.key)?);
    let certificate = Certificate::read(&chain[0], path)?;
    let credentials = Credentials::new(cluster, id, chain, key, pem::certificates(&files.ca)?);
    let credentials = credentials.map_err(|source| Error::Unfit { path: path.clone(), source })?;
    Ok((credentials, certificate))
}

/// Loads and parses the certificate presented to clients. Blocks.
pub(super) fn shown_to_clients(pair: &Pair) -> Result<(CertifiedKey, Certificate), Error> {
    let path = &pair.certificate;
    let (chain, key) = (pem::certificates(path)?, pem::key(&pair.key)?);
    let certificate = Certificate::read(&chain[0], path)?;
    let shown = CertifiedKey::from_der(chain, key, &ring::default_provider());
    let shown = shown.map_err(|source| Error::Key { path: path.clone(), source })?;
    Ok((shown, certificate))
}

impl Expiry {
    fn note(&self, to: &'static str, certificate: &Certificate) {
        let until = i64::try_from(certificate.until.as_secs()).unwrap_or(i64::MAX);
        self.0.get_or_create(&Shown { to }).set(until);
    }

    /// Logs certificates that have expired or expire soon.
    fn warn(&self) {
        let now = i64::try_from(wall_clock::now().as_secs()).unwrap_or(0);
        for to in ["nodes", "clients"] {
            let Some(until) = self.0.get(&Shown { to }).map(|until| until.get()) else { continue };
            let days = (until - now).div_euclid(86_400);
            if days < 0 {
                tracing::error!("the certificate presented to {to} has expired; replace it");
            } else if days < i64::try_from(WARN_DAYS).unwrap_or(i64::MAX) {
                tracing::warn!("the certificate presented to {to} expires in {days} days; renew it");
            }
        }
    }
}
