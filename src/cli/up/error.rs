//! Errors of `flashsale up`, which runs a cluster on the local machine.

use std::path::{Path, PathBuf};

use platform::signals;

use crate::admin_client;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "--data {path}: contains `{entry}`, which `flashsale up` did not create; use an empty directory or \
         one from an earlier `up`"
    )]
    UnmanagedDirectory { path: PathBuf, entry: String },
    #[error("--data {path}: expected a directory, found a file")]
    NotADirectory { path: PathBuf },
    #[error(
        "--nodes {requested}: {path} holds a {stored}-node cluster; omit --nodes to run it, choose another --data, or \
         add --fresh to delete it; `flashsale backup` and `flashsale restore` move data to another size"
    )]
    NodeCountMismatch { path: PathBuf, stored: u64, requested: u64 },
    #[error(
        "--replicas {requested}: {path} holds a cluster that was created with {stored}; omit --replicas to run it, \
         then change the number with `flashsale cluster rebalance --replicas {requested}`"
    )]
    ReplicaCountMismatch { path: PathBuf, stored: u16, requested: u16 },
    #[error("--nodes {nodes}: too few for {replicas} replicas of each shard; add nodes or lower --replicas")]
    TooFewNodes { nodes: u64, replicas: u16 },
    #[error(transparent)]
    Config(#[from] Box<config::Error>),
    #[error("--data {path}: in use by another `flashsale up`; stop it or choose another directory")]
    DirectoryInUse { path: PathBuf },
    #[error("{path}: {source}")]
    File { path: PathBuf, source: std::io::Error },
    #[error("FLASHSALE_ADMIN_TOKEN: {source}; expected 1 to 256 visible ASCII characters")]
    InvalidAdminToken { source: config::SecretError },
    #[error("--http-port {port}: must be at most 63535, because higher ports are also used")]
    HttpPortTooHigh { port: u16 },
    #[error(
        "port {port}: {source}; --http-port needs one consecutive free port per node, the same number 1000 \
         higher, and one 2000 higher"
    )]
    PortInUse { port: u16, source: std::io::Error },
    #[error("no free ports were found on 127.0.0.1")]
    NoFreePorts,
    #[error("cannot start the payment provider simulator: {source}")]
    PaymentSimulatorStart { source: simulator::Error },
    /// The local randomness beacon failed to start. It supplies the random values for draws.
    #[error("cannot start the local beacon: {source}")]
    RandomnessBeaconStart { source: std::io::Error },
    #[error("{path}: expected 64 hex digits; delete the file to generate a new beacon key")]
    InvalidBeaconKey { path: PathBuf },
    #[error("cannot start node {node}: {source}")]
    NodeSpawn { node: u64, source: std::io::Error },
    #[error("node {node} exited ({status}) before it was ready: {last_error}")]
    NodeExited { node: u64, status: String, last_error: String },
    #[error("the cluster was not ready after {seconds} s: {reason}")]
    ClusterNotReady { seconds: u64, reason: String },
    #[error(transparent)]
    Certs(#[from] crate::certs::Error),
    #[error("all nodes have exited")]
    AllNodesExited,
    #[error("cannot start the relay between the nodes: {source}")]
    RelayStart { source: std::io::Error },
    #[error("`up` did not start a node {node}; the highest id is {node_count}")]
    UnknownNode { node: u64, node_count: u64 },
    #[error("--leader-of {id}: there is no such product or group; `flashsale product list` shows the ids")]
    UnknownSale { id: String },
    #[error("--leader-of {id}: {reason}; name a node by its id, or run `flashsale chaos undo`")]
    NoLeader { id: String, reason: String },
    #[error("node {node} is not running; `flashsale chaos undo` starts it")]
    NodeNotRunning { node: u64 },
    #[error("node {node} has no data in {path}, and `up` deletes nothing elsewhere")]
    NothingToWipe { node: u64, path: PathBuf },
    #[error(
        "wiping node {node} could lose data for good, because {reason}; a wipe needs three replicas and healthy \
         other nodes, which `flashsale chaos undo` waits for"
    )]
    UnsafeWipe { node: u64, reason: String },
    #[error(
        "the only node has no peers to be isolated from; run `flashsale up --nodes 3` in another directory"
    )]
    NoPeers,
    #[error(
        "the first isolation restarts each node in turn, which must wait because {reason}; run `flashsale chaos \
         undo` first"
    )]
    CannotRestartNodes { reason: String },
    #[error(
        "the cluster is not healthy yet: {reason}; see the output of `up`, and `flashsale cluster status`"
    )]
    NotHealed { reason: String },
    #[error(transparent)]
    Client(#[from] admin_client::Error),
    #[error(transparent)]
    Signals(#[from] signals::Error),
}

impl Error {
    pub(super) fn file(path: &Path) -> impl Fn(std::io::Error) -> Error {
        move |source| Error::File { path: path.to_owned(), source }
    }

    pub fn is_usage_error(&self) -> bool {
        match self {
            Error::UnmanagedDirectory { .. }
            | Error::NotADirectory { .. }
            | Error::NodeCountMismatch { .. }
            | Error::ReplicaCountMismatch { .. }
            | Error::TooFewNodes { .. }
            | Error::Config(_)
            | Error::InvalidAdminToken { .. }
            | Error::UnknownNode { .. }
            | Error::UnknownSale { .. }
            | Error::HttpPortTooHigh { .. } => true,
            Error::Client(error) => error.is_usage_error(),
            _ => false,
        }
    }
}
