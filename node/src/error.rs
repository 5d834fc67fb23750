//! Node startup errors.

use std::io;
use std::path::PathBuf;

use engine::ShardId;
use raft::remedy;
use raft::types::NodeId;

/// Error starting a node.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The data directory belongs to another node, is locked or is unusable.
    #[error(transparent)]
    DataDir(#[from] raft::data_dir::Error),
    /// The peer registry cannot be read.
    #[error(transparent)]
    Registry(#[from] raft::peer::RegistryReadError),
    /// The write-ahead log is damaged or cannot be read.
    #[error(transparent)]
    Log(#[from] raft::log::Error),
    /// A snapshot is damaged or cannot be read.
    #[error(transparent)]
    Snapshot(#[from] raft::snapshot::Error),
    /// A snapshot does not contain a valid shard state.
    #[error("{0}")]
    State(#[source] io::Error),
    /// The event journal's directory cannot be read or changed.
    #[error("{0}")]
    Journal(#[source] io::Error),
    /// The log has purged entries that no snapshot covers.
    #[error(
        "the log of shard {shard} starts after entry {purged_index}, but no snapshot in {path} covers that entry: \
         a snapshot file is missing; {remedy}",
        path = .path.display(),
        remedy = remedy::MISSING
    )]
    MissingSnapshot {
        shard: ShardId,
        /// Index of the last purged entry.
        purged_index: u64,
        path: PathBuf,
    },
    /// The configuration has a different number of nodes than the stored membership.
    #[error(
        "{path} belongs to a {size}-node cluster (ids {stored_voters:?}), but the configuration lists {configured}; start it with \
         the previous [[node]] sections; {remedy}",
        path = .path.display(),
        size = .stored_voters.len(),
        remedy = remedy::RESIZE
    )]
    ClusterSizeMismatch {
        /// The data directory.
        path: PathBuf,
        /// The voters in the stored membership.
        stored_voters: Vec<NodeId>,
        /// The number of configured nodes.
        configured: usize,
    },
    #[error("invalid election timing: {0}")]
    Timing(#[from] openraft::ConfigError),
    #[error("shard {shard} failed to start: {reason}")]
    Raft {
        shard: ShardId,
        /// The openraft error.
        reason: String,
    },
    #[error("cannot listen for peers: {0}")]
    Listen(#[source] io::Error),
}
