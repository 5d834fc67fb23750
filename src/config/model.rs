//! What a configuration says, in types. Whatever exists of these was checked.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::settings::Settings;
use super::tls::Tls;
use super::{Error, Jwt, Secret, Traces, Webhook, build, rules, warnings};

/// A cluster as all its nodes are told of it.
#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(crate) cluster: Cluster,
    /// In the order of their ids.
    pub(crate) nodes: Vec<Node>,
    /// Certificates, if there are any.
    pub(crate) tls: Option<Tls>,
    pub(crate) storage: Storage,
    pub(crate) auth: Auth,
    /// Which web pages may talk to a node from a browser.
    pub(crate) cors: gateway::Cors,
    pub(crate) limits: Limits,
    /// Who collects traces, if somebody does.
    pub(crate) traces: Option<Traces>,
    /// The payment provider, if there is one.
    pub(crate) payment: Option<payment::config::Config>,
    /// Who is told what happens.
    pub(crate) webhooks: Vec<Webhook>,
}

/// Who belongs to a cluster: what can be known of it without its secrets.
#[derive(Clone, Debug)]
pub(crate) struct Outline {
    /// Its name.
    pub(crate) cluster: String,
    /// In the order of their ids.
    pub(crate) nodes: Vec<Node>,
    /// Certificates, if there are any.
    pub(crate) tls: Option<Tls>,
}

/// What all nodes must agree on.
#[derive(Clone, Debug)]
pub(crate) struct Cluster {
    /// Guards against a node that joins the wrong cluster.
    pub(crate) name: String,
    /// Fixed when the cluster is made: a product's shard is a hash modulo this.
    pub(crate) shards: u16,
    pub(crate) heartbeat: Duration,
    pub(crate) election_timeout_min: Duration,
    pub(crate) election_timeout_max: Duration,
    /// Off loopback, take open buyers and unencrypted peers all the same.
    pub(crate) insecure: bool,
    /// Keep the newest events, for whoever asks for them.
    pub(crate) keep_events: bool,
}

/// A node.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) id: u64,
    pub(crate) http: Endpoint,
    /// `None` for a single node, which opens no peer port.
    pub(crate) peer: Option<Endpoint>,
    /// Where operator routes and metrics answer; with the others if there is none.
    pub(crate) admin: Option<Endpoint>,
    /// The node's own directory.
    pub(crate) data: PathBuf,
}

/// An address twice: where a node listens, and where others reach it.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    pub(crate) listen: SocketAddr,
    /// `host:port`.
    pub(crate) advertise: String,
}

/// What lies on disk, and how much of it in memory.
#[derive(Clone, Debug)]
pub(crate) struct Storage {
    /// The size of one file of the write-ahead log.
    pub(crate) segment_bytes: u64,
    /// How much of the newest log is kept in memory.
    pub(crate) cache_bytes: u64,
    /// How much log is written between two snapshots at least.
    pub(crate) snapshot_log_bytes: u64,
    /// How much memory is taken from the system at the start, if any.
    pub(crate) prefault_bytes: u64,
}

/// Who may do what.
#[derive(Clone, Debug)]
pub(crate) struct Auth {
    pub(crate) buyers: Buyers,
    /// Any of these reads.
    pub(crate) viewer: Vec<Secret>,
    /// Any of these acts for buyers.
    pub(crate) service: Vec<Secret>,
    /// Any of these does everything.
    pub(crate) admin: Vec<Secret>,
}

/// How a buyer is known.
#[derive(Clone, Debug)]
pub(crate) enum Buyers {
    /// By the header `Buyer-Id` alone.
    Open,
    /// By the header `Buyer-Id` on the word of a service token.
    Service,
    /// By a token of their own, or as with `Service`.
    Jwt(Box<Jwt>),
}

/// How much a node takes on.
#[derive(Clone, Debug)]
pub(crate) struct Limits {
    pub(crate) body_bytes: usize,
    /// Requests being worked on at one time.
    pub(crate) in_flight: usize,
    pub(crate) request_timeout: Duration,
    /// Connections of clients at one time.
    pub(crate) connections: usize,
    /// Streams that are open at one time.
    pub(crate) streams: usize,
    /// How many threads the node runs on; at least one.
    pub(crate) threads: usize,
    /// How long connections are still accepted after the signal to stop, while `/readyz` says no.
    pub(crate) drain_notice: Duration,
    /// How long a client may take to send the headers of its next request, or to take an answer in.
    pub(crate) client_timeout: Duration,
    /// How often who may ask.
    pub(crate) callers: gateway::Limits,
    /// Whose attempts take a challenge that was solved.
    pub(crate) challenges: gateway::Challenges,
    /// Who tells people from programs instead.
    pub(crate) verifier: Option<Verifier>,
}

/// Turnstile, hCaptcha or the like.
#[derive(Clone, Debug)]
pub(crate) struct Verifier {
    /// Where their `siteverify` is called.
    pub(crate) url: http::Uri,
    /// What browsers tell them.
    pub(crate) site_key: String,
    /// What nodes tell them.
    pub(crate) secret: Secret,
}

impl Config {
    /// Reads the file at `path`, with the process's environment over it.
    pub(crate) fn load(path: &Path) -> Result<Config, Error> {
        Config::of(&Settings::load(path, std::env::vars_os())?)
    }

    /// Makes types of settings, and checks them together.
    pub(super) fn of(settings: &Settings) -> Result<Config, Error> {
        let config = build::config(settings)?;
        rules::check(&config, settings)?;
        Ok(config)
    }

    /// What node `id` can be started with, and better was not.
    pub(crate) fn warnings(&self, id: u64) -> Vec<String> {
        let nodes: Vec<&Node> = self.nodes.iter().filter(|node| node.id == id).collect();
        warnings::of(self, &nodes)
    }

    /// The peer address of every node. That of a single node is empty.
    pub(crate) fn members(&self) -> BTreeMap<u64, String> {
        let address = |node: &Node| node.peer.as_ref().map(|peer| peer.advertise.clone()).unwrap_or_default();
        self.nodes.iter().map(|node| (node.id, address(node))).collect()
    }

    /// The node with this id.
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
    /// Reads the file at `path`, with the process's environment over it, and resolves no secret.
    pub(crate) fn load(path: &Path) -> Result<Outline, Error> {
        build::outline(&Settings::load(path, std::env::vars_os())?)
    }

    /// The nodes with these ids; all if there are none.
    pub(crate) fn chosen(&self, ids: &[u64]) -> Result<Vec<&Node>, Error> {
        if ids.is_empty() {
            return Ok(self.nodes.iter().collect());
        }
        ids.iter().map(|&id| find(&self.nodes, id)).collect()
    }
}

impl Storage {
    /// Reads the file at `path`, with the process's environment over it, and resolves no secret.
    pub(crate) fn load(path: &Path) -> Result<Storage, Error> {
        build::storage(&Settings::load(path, std::env::vars_os())?)
    }
}

impl Node {
    /// Every endpoint that it has, with the name of its section.
    pub(crate) fn endpoints(&self) -> impl Iterator<Item = (&'static str, &Endpoint)> {
        let admin = self.admin.as_ref().map(|admin| ("admin", admin));
        let peer = self.peer.as_ref().map(|peer| ("peer", peer));
        [("http", &self.http)].into_iter().chain(peer).chain(admin)
    }
}

impl Endpoint {
    /// Whether only this machine can reach it.
    pub(crate) fn is_loopback(&self) -> bool {
        self.listen.ip().is_loopback()
    }

    /// The host that others reach it by, without the brackets of an address of version 6.
    pub(crate) fn host(&self) -> Option<String> {
        let (host, _port) = self.advertise.rsplit_once(':')?;
        Some(host.trim_start_matches('[').trim_end_matches(']').to_owned())
    }
}
