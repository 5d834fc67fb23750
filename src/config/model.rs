//! Typed configuration. Values of these types have been validated.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::settings::Settings;
use super::tls::TlsConfig;
use super::{Error, JwtConfig, Secret, TracesConfig, WebhookConfig, build, validate, warnings};

/// Cluster configuration, shared by all nodes.
#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(crate) cluster: ClusterSection,
    /// Sorted by id.
    pub(crate) nodes: Vec<NodeSection>,
    pub(crate) tls: Option<TlsConfig>,
    pub(crate) storage: StorageConfig,
    pub(crate) auth: AuthConfig,
    /// Origins that may call a node from a browser.
    pub(crate) cors: gateway::Cors,
    pub(crate) limits: LimitsConfig,
    /// Trace export, if enabled.
    pub(crate) traces: Option<TracesConfig>,
    /// Payment provider, if configured.
    pub(crate) payment: Option<payment::config::Config>,
    /// Outbound webhook endpoints.
    pub(crate) webhooks: Vec<WebhookConfig>,
}

/// The part of the configuration that can be loaded without the cluster's secrets.
#[derive(Clone, Debug)]
pub(crate) struct Topology {
    /// Cluster name.
    pub(crate) cluster: String,
    /// Sorted by id.
    pub(crate) nodes: Vec<NodeSection>,
    pub(crate) tls: Option<TlsConfig>,
}

/// Settings that must be identical on all nodes.
#[derive(Clone, Debug)]
pub(crate) struct ClusterSection {
    /// Prevents a node from joining the wrong cluster.
    pub(crate) name: String,
    /// Fixed at cluster creation, because a product's shard is a hash modulo this number.
    pub(crate) shards: u16,
    pub(crate) heartbeat: Duration,
    pub(crate) election_timeout_min: Duration,
    pub(crate) election_timeout_max: Duration,
    /// Allows `open` buyers and unencrypted peer traffic on non-loopback addresses.
    pub(crate) insecure: bool,
    /// Retains recent events for `GET /v1/events`.
    pub(crate) keep_events: bool,
}

/// One `[[node]]` section.
#[derive(Clone, Debug)]
pub(crate) struct NodeSection {
    pub(crate) id: u64,
    pub(crate) http: ListenerConfig,
    /// `None` for a single node, which opens no peer port.
    pub(crate) peer: Option<ListenerConfig>,
    /// Separate listener for operator routes and metrics. If `None`, they are served on `http`.
    pub(crate) admin: Option<ListenerConfig>,
    /// Data directory.
    pub(crate) data: PathBuf,
}

/// Listen address and advertised address of a listener.
#[derive(Clone, Debug)]
pub(crate) struct ListenerConfig {
    pub(crate) listen: SocketAddr,
    /// `host:port`.
    pub(crate) advertise: String,
}

/// Disk and memory settings.
#[derive(Clone, Debug)]
pub(crate) struct StorageConfig {
    /// Size of a write-ahead log segment.
    pub(crate) segment_bytes: u64,
    /// Size of the in-memory cache of recent log entries.
    pub(crate) cache_bytes: u64,
    /// Minimum amount of log written between snapshots.
    pub(crate) snapshot_log_bytes: u64,
    /// Memory to prefault at startup; 0 disables prefaulting.
    pub(crate) prefault_bytes: u64,
}

/// Authentication settings.
#[derive(Clone, Debug)]
pub(crate) struct AuthConfig {
    pub(crate) buyers: BuyerAuthConfig,
    /// Tokens with read access.
    pub(crate) viewer: Vec<Secret>,
    /// Tokens that can act on behalf of buyers.
    pub(crate) service: Vec<Secret>,
    /// Tokens with full access.
    pub(crate) admin: Vec<Secret>,
}

/// Method of authenticating buyers.
#[derive(Clone, Debug)]
pub(crate) enum BuyerAuthConfig {
    /// The `Buyer-Id` header, unauthenticated.
    Open,
    /// The `Buyer-Id` header together with a service token.
    Service,
    /// The buyer's own JWT, or as with `Service`.
    Jwt(Box<JwtConfig>),
}

/// Resource limits of a node.
#[derive(Clone, Debug)]
pub(crate) struct LimitsConfig {
    pub(crate) body_bytes: usize,
    /// Maximum concurrent requests.
    pub(crate) in_flight: usize,
    pub(crate) request_timeout: Duration,
    /// Maximum open client connections.
    pub(crate) connections: usize,
    /// Maximum open streams.
    pub(crate) streams: usize,
    /// Number of worker threads; at least one.
    pub(crate) threads: usize,
    /// Time for which connections are still accepted after the shutdown signal, while `/readyz` fails.
    pub(crate) drain_notice: Duration,
    /// Timeout for a client to send the headers of its next request or to read a response.
    pub(crate) client_timeout: Duration,
    /// Rate limits and per-client limits.
    pub(crate) rate_limits: gateway::Limits,
    /// Rules for which attempts require a challenge.
    pub(crate) challenges: gateway::ChallengeConfig,
    /// External CAPTCHA service to use instead of the proof of work.
    pub(crate) verifier: Option<CaptchaConfig>,
}

/// External CAPTCHA service, such as Turnstile or hCaptcha.
#[derive(Clone, Debug)]
pub(crate) struct CaptchaConfig {
    /// URL of the `siteverify` endpoint.
    pub(crate) url: http::Uri,
    /// Public key that browsers send to the service.
    pub(crate) site_key: String,
    /// Secret that nodes send to the service.
    pub(crate) secret: Secret,
}

impl Config {
    /// Loads the file at `path` and applies environment overrides.
    pub(crate) fn load(path: &Path) -> Result<Config, Error> {
        Config::from_settings(&Settings::load(path, std::env::vars_os())?)
    }

    /// Builds and validates the configuration.
    pub(super) fn from_settings(settings: &Settings) -> Result<Config, Error> {
        let config = build::config(settings)?;
        validate::check(&config, settings)?;
        Ok(config)
    }

    /// Returns the warnings that apply to node `id`.
    pub(crate) fn warnings(&self, id: u64) -> Vec<String> {
        let nodes: Vec<&NodeSection> = self.nodes.iter().filter(|node| node.id == id).collect();
        warnings::collect(self, &nodes)
    }

    /// Returns the peer address of every node. The address is empty in a single-node cluster.
    pub(crate) fn members(&self) -> BTreeMap<u64, String> {
        let address =
            |node: &NodeSection| node.peer.as_ref().map(|peer| peer.advertise.clone()).unwrap_or_default();
        self.nodes.iter().map(|node| (node.id, address(node))).collect()
    }

    /// Returns the node with this id.
    pub(crate) fn node(&self, id: u64) -> Result<&NodeSection, Error> {
        find(&self.nodes, id)
    }
}

fn find(nodes: &[NodeSection], id: u64) -> Result<&NodeSection, Error> {
    nodes.iter().find(|node| node.id == id).ok_or_else(|| Error::NoSuchNode {
        node: id,
        known: nodes.iter().map(|node| node.id.to_string()).collect::<Vec<_>>().join(", "),
    })
}

impl Topology {
    /// Loads the file at `path` and applies environment overrides, without resolving secrets.
    pub(crate) fn load(path: &Path) -> Result<Topology, Error> {
        build::topology(&Settings::load(path, std::env::vars_os())?)
    }

    /// Returns the nodes with these ids, or all nodes if `ids` is empty.
    pub(crate) fn select(&self, ids: &[u64]) -> Result<Vec<&NodeSection>, Error> {
        if ids.is_empty() {
            return Ok(self.nodes.iter().collect());
        }
        ids.iter().map(|&id| find(&self.nodes, id)).collect()
    }
}

impl StorageConfig {
    /// Loads the file at `path` and applies environment overrides, without resolving secrets.
    pub(crate) fn load(path: &Path) -> Result<StorageConfig, Error> {
        build::storage(&Settings::load(path, std::env::vars_os())?)
    }
}

impl NodeSection {
    /// Returns the node's endpoints with their section names.
    pub(crate) fn endpoints(&self) -> impl Iterator<Item = (&'static str, &ListenerConfig)> {
        let admin = self.admin.as_ref().map(|admin| ("admin", admin));
        let peer = self.peer.as_ref().map(|peer| ("peer", peer));
        [("http", &self.http)].into_iter().chain(peer).chain(admin)
    }
}

impl ListenerConfig {
    /// Returns whether the listen address is loopback.
    pub(crate) fn is_loopback(&self) -> bool {
        self.listen.ip().is_loopback()
    }

    /// Returns the advertised host, without IPv6 brackets.
    pub(crate) fn host(&self) -> Option<String> {
        let (host, _port) = self.advertise.rsplit_once(':')?;
        Some(host.trim_start_matches('[').trim_end_matches(']').to_owned())
    }
}
