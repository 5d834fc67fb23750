//! Node startup errors.

use std::io;
use std::path::PathBuf;

use engine::ShardId;
use raft::operator_advice;

/// Error starting a node.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The data directory belongs to another node, is locked or is unusable.
    #[error(transparent)]
    DataDir(#[from] raft::data_dir::Error),
    /// The peer registry cannot be read.
    #[error(transparent)]
    PeerRegistry(#[from] raft::peer::RegistryReadError),
    /// The write-ahead log is damaged or cannot be read.
    #[error(transparent)]
    WriteAheadLog(#[from] raft::log::Error),
    /// A snapshot is damaged or cannot be read.
    #[error(transparent)]
    Snapshot(#[from] raft::snapshot::Error),
    /// A snapshot does not contain a valid shard state.
    #[error("{0}")]
    InvalidShardState(#[source] io::Error),
    /// The file that caches the layout cannot be read.
    #[error("{0}")]
    ClusterView(#[source] io::Error),
    /// The directory of the journal cannot be read or changed.
    #[error("{0}")]
    EventJournal(#[source] io::Error),
    /// The log has purged entries that no snapshot covers.
    #[error(
        "the log of shard {shard} starts after entry {purged_index}, but no snapshot in {path} covers that entry: \
         a snapshot file is missing; {remedy}",
        path = .path.display(),
        remedy = operator_advice::MISSING_FILES_ADVICE
    )]
    MissingSnapshot {
        shard: ShardId,
        /// Index of the last purged entry.
        purged_index: u64,
        path: PathBuf,
    },
    /// A tombstone (the marker of a deleted replica) cannot be read or written, or the replica's data cannot
    /// be removed.
    #[error("cannot complete the deletion of a replica: {0}")]
    ReplicaDeletion(#[source] io::Error),
    #[error("cannot set the old files aside and create the new data directory: {0}")]
    NewDirectory(#[source] io::Error),
    #[error(transparent)]
    Blocking(#[from] raft::blocking::BlockingError),
    #[error("invalid election timing: {0}")]
    ElectionTiming(#[from] openraft::ConfigError),
    #[error("shard {shard} failed to start: {reason}")]
    RaftStartup {
        shard: ShardId,
        /// The openraft error.
        reason: String,
    },
    #[error("cannot listen for peers: {0}")]
    PeerListener(#[source] io::Error),
}
