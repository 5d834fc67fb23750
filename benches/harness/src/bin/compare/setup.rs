//! Starts clusters and baselines under equal conditions.

use std::path::Path;
use std::rc::Rc;

use clap::Args;
use harness::{
    AUDIENCE, AnalysisOptions, Credentials, GRANTED, HttpOptions, ISSUER, Server, TokenIssuer, Workload,
    sample_response,
};

use crate::baselines::{Baseline, EdgeOptions};
use crate::target::{Load, Target};

/// Enables every limit, with thresholds that the load never reaches.
const LIMITS: [(&str, &str); 5] = [
    ("FLASHSALE__LIMITS__PER_IP", "1000000/s burst 1000000"),
    ("FLASHSALE__LIMITS__PER_BUYER", "1000/s burst 1000"),
    ("FLASHSALE__LIMITS__GLOBAL", "1000000/s burst 1000000"),
    ("FLASHSALE__LIMITS__SUSPICIOUS", "1000000/s"),
    ("FLASHSALE__LIMITS__CONNECTIONS_PER_IP", "1000000"),
];

#[derive(Args)]
pub(crate) struct CommonOptions {
    #[command(flatten)]
    pub(crate) http: HttpOptions,
    #[command(flatten)]
    pub(crate) analysis: AnalysisOptions,
}

/// A load, and the configuration that a server needs for it.
#[derive(Clone)]
pub(crate) struct Setup {
    pub(crate) load: Load,
    pub(crate) has_limits: bool,
}

impl Setup {
    /// Returns a setup with the default workload, in which every attempt ends with `status`.
    pub(crate) fn new(options: &HttpOptions, status: u16) -> Setup {
        let load = Load {
            workload: Workload::default(),
            connections: options.connections,
            status,
            round_duration: options.run.round_duration(),
        };
        Setup { load, has_limits: false }
    }

    pub(crate) fn with_jwts(mut self) -> Setup {
        self.load.workload.credentials = Credentials::Jwt(Rc::new(TokenIssuer::generate()));
        self
    }

    /// Changes the load to batches from `connections` clients.
    pub(crate) fn with_batches(mut self, size: usize, connections: usize) -> Setup {
        (self.load.workload.batch_size, self.load.connections) = (Some(size), connections);
        self
    }

    fn key_file(&self) -> Option<&str> {
        match &self.load.workload.credentials {
            Credentials::Jwt(issuer) => Some(issuer.key_file()),
            _ => None,
        }
    }

    /// Starts a cluster with additional `settings`. If the load expects holds, adds enough stock to the
    /// sample product.
    pub(crate) fn start_cluster(&self, binary: &Path, settings: &[(&str, &str)]) -> Server {
        let mut settings = settings.to_vec();
        if self.has_limits {
            settings.extend(LIMITS);
        }
        if let Some(key_file) = self.key_file() {
            settings.extend([
                ("FLASHSALE__AUTH__BUYERS", "jwt"),
                ("FLASHSALE__AUTH__JWT__KEYS", key_file),
                ("FLASHSALE__AUTH__JWT__ISSUERS", ISSUER),
                ("FLASHSALE__AUTH__JWT__AUDIENCES", AUDIENCE),
            ]);
        }
        let flags: &[&str] = if self.load.workload.uses_tls { &["--tls"] } else { &[] };
        let server = Server::up(binary, flags, &settings);
        if self.load.status == GRANTED {
            server.add_stock(binary);
        }
        server
    }

    /// Returns a warmed-up target for a running cluster. Batch requests use the cluster's service token.
    pub(crate) fn target(&self, name: &'static str, cluster: Rc<Server>) -> Target {
        let mut load = self.load.clone();
        if load.workload.batch_size.is_some() {
            load.workload.credentials = Credentials::Service(cluster.token("service"));
        }
        Target::warm_up(name, cluster, load)
    }

    /// Starts a cluster and warms it up.
    pub(crate) fn cluster(&self, name: &'static str, binary: &Path) -> Target {
        self.target(name, Rc::new(self.start_cluster(binary, &[])))
    }

    /// Starts a cluster of the `--against` build, if one was given.
    pub(crate) fn against(&self, options: &CommonOptions) -> Option<Target> {
        Some(self.cluster("against", options.analysis.against.as_ref()?))
    }

    /// Starts a baseline that gets the same requests as `cluster`, presents the same certificate and returns
    /// responses of the same length. Returns `None` if its database is not available.
    pub(crate) fn baseline(&self, baseline: Baseline, cluster: &Target) -> Option<Target> {
        let workload = Workload { reconnects: false, ..cluster.load.workload.clone() };
        let response_bytes = sample_response(cluster.server.addresses[0], &workload).len();
        let edge = EdgeOptions {
            tls_dir: workload.uses_tls.then(|| cluster.server.data_dir().join("tls")),
            key_file: self.key_file().map(Into::into),
            limits: self.has_limits,
        };
        let server = baseline.start(response_bytes, &edge)?;
        Some(Target::warm_up(baseline.name(), Rc::new(server), cluster.load.clone()))
    }
}
