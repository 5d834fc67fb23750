//! Typed configuration. Values of these types have been validated.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::settings::Settings;
use super::tls::Tls;
use super::{Error, Jwt, Secret, Traces, Webhook, build, rules, warnings};

/// Cluster configuration, shared by all nodes.
#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(crate) cluster: Cluster,
    /// Sorted by id.
    pub(crate) nodes: Vec<Node>,
    pub(crate) tls: Option<Tls>,
    pub(crate) storage: Storage,
    pub(crate) auth: Auth,
    /// Origins that may call a node from a browser.
    pub(crate) cors: gateway::Cors,
    pub(crate) limits: Limits,
    /// Trace export, if enabled.
    pub(crate) traces: Option<Traces>,
    /// Payment provider, if configured.
    pub(crate) payment: Option<payment::config::Config>,
    /// Outbound webhook endpoints.
    pub(crate) webhooks: Vec<Webhook>,
}

/// The part of the configuration that can be loaded without the cluster's secrets.
#[derive(Clone, Debug)]
pub(crate) struct Outline {
    /// Cluster name.
    pub(crate) cluster: String,
    /// Sorted by id.
    pub(crate) nodes: Vec<Node>,
    pub(crate) tls: Option<Tls>,
}

/// Settings that must be identical on all nodes.
#[derive(Clone, Debug)]
pub(crate) struct Cluster {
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
pub(crate) struct Node {
    pub(crate) id: u64,
    pub(crate) http: Endpoint,
    /// `None` for a single node, which opens no peer port.
    pub(crate) peer: Option<Endpoint>,
    /// Separate listener for operator routes and metrics. If `None`, they are served on `http`.
    pub(crate) admin: Option<Endpoint>,
    /// Data directory.
    pub(crate) data: PathBuf,
}

/// Listen address and advertised address of a listener.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    pub(crate) listen: SocketAddr,
    /// `host:port`.
    pub(crate) advertise: String,
}

/// Disk and memory settings.
#[derive(Clone, Debug)]
pub(crate) struct Storage {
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
pub(crate) struct Auth {
    pub(crate) buyers: Buyers,
    /// Tokens with read access.
    pub(crate) viewer: Vec<Secret>,
    /// Tokens that can act on behalf of buyers.
    pub(crate) service: Vec<Secret>,
    /// Tokens with full access.
    pub(crate) admin: Vec<Secret>,
}

/// Method of authenticating buyers.
#[derive(Clone, Debug)]
pub(crate) enum Buyers {
    /// The `Buyer-Id` header, unauthenticated.
    Open,
    /// The `Buyer-Id` header together with a service token.
    Service,
    /// The buyer's own JWT, or as with `Service`.
    Jwt(Box<Jwt>),
}

/// Resource limits of a node.
#[derive(Clone, Debug)]
pub(crate) struct Limits {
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
    pub(crate) callers: gateway::Limits,
    /// Rules for which attempts require a challenge.
    pub(crate) challenges: gateway::Challenges,
    /// External CAPTCHA service to use instead of the proof of work.
    pub(crate) verifier: Option<Verifier>,
}

/// External CAPTCHA service, such as Turnstile or hCaptcha.
#[derive(Clone, Debug)]
pub(crate) struct Verifier {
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
        Config::of(&Settings::load(path, std::env::vars_os())?)
    }

    /// Builds and validates the configuration.
    pub(super) fn of(settings: &Settings) -> Result<Config, Error> {
        let config = build::config(settings)?;
        rules::check(&config, settings)?;
        Ok(config)
    }

    /// Returns the warnings that apply to node `id`.
    pub(crate) fn warnings(&self, id: u64) -> Vec<String> {
        let nodes: Vec<&Node> = self.nodes.iter().filter(|node| node.id == id).collect();
        warnings::of(self, &nodes)
    }

    /// Returns the peer address of every node. The address is empty in a single-node cluster.
    pub(crate) fn members(&self) -> BTreeMap<u64, String> {
        let address = |node: &Node| node.peer.as_ref().map(|peer| peer.advertise.clone()).unwrap_or_default();
        self.nodes.iter().map(|node| (node.id, address(node))).collect()
    }

    /// Returns the node with this id.
    pub(crate) fn node(&self, id: u64) -> Result<&Node, Error> {
        find(&self.nodes, id)
    }
}

fn find(nodes: &[Node], id: u64) -> Result<&Node, Error> {
    nodes.iter().find(|node| node.id == id).ok_or_else(|| Error::NoSuchNode {
        node: id,
        known: nodes.iter().map(|node| node.id.to_string()).collect::<Vec<_>>().join(", "),
    })
}

impl Outline {
    /// Loads the file at `path` and applies environment overrides, without resolving secrets.
    pub(crate) fn load(path: &Path) -> Result<Outline, Error> {
        build::outline(&Settings::load(path, std::env::vars_os())?)
    }

    /// Returns the nodes with these ids, or all nodes if `ids` is empty.
    pub(crate) fn chosen(&self, ids: &[u64]) -> Result<Vec<&Node>, Error> {
        if ids.is_empty() {
            return Ok(self.nodes.iter().collect());
        }
        ids.iter().map(|&id| find(&self.nodes, id)).collect()
    }
}

impl Storage {
    /// Loads the file at `path` and applies environment overrides, without resolving secrets.
    pub(crate) fn load(path: &Path) -> Result<Storage, Error> {
        build::storage(&Settings::load(path, std::env::vars_os())?)
    }
}

impl Node {
    /// Returns the node's endpoints with their section names.
    pub(crate) fn endpoints(&self) -> impl Iterator<Item = (&'static str, &Endpoint)> {
        let admin = self.admin.as_ref().map(|admin| ("admin", admin));
        let peer = self.peer.as_ref().map(|peer| ("peer", peer));
        [("http", &self.http)].into_iter().chain(peer).chain(admin)
    }
}

impl Endpoint {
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
