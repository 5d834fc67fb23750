//! Backup and restore errors.

use std::io;
use std::path::{Path, PathBuf};

use engine::ProductId;
use engine::lanes::InconsistentLanesError;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot {action} {path}: {source}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{path} is not empty; a backup requires a new or empty directory")]
    DirectoryNotEmpty { path: PathBuf },
    #[error(
        "{path} contains an interrupted backup without a manifest; remove it or choose another directory"
    )]
    InterruptedBackup { path: PathBuf },
    #[error("invalid backup manifest {path}: {reason}; a backup without a valid manifest is incomplete")]
    InvalidManifest { path: PathBuf, reason: String },
    #[error("{path} does not match the manifest: {reason}")]
    ManifestMismatch { path: PathBuf, reason: String },
    #[error(
        "the backup is incomplete: its snapshot lists the archive file {path}, but its manifest does not; take \
         a new backup with this version of flashsale"
    )]
    ArchiveFileUnlisted { path: PathBuf },
    #[error(
        "cannot download {what} ({reasons}); the nodes may be down or still fetching the data from each other; \
         check `flashsale cluster status` and the nodes' logs, then take a new backup"
    )]
    DownloadFailed { what: String, reasons: String },
    #[error(
        "{attempts} snapshots of shard {shard} each listed an archive file that needs a rewrite, last {file}; \
         repeat any `flashsale buyer erase` that failed, wait until archived orders stop changing, then take a \
         new backup"
    )]
    ArchiveChanging { shard: u16, file: String, attempts: u32 },
    #[error(
        "the snapshots of product {product} are inconsistent: {cause}; run `flashsale audit` and take a new backup"
    )]
    /// The snapshots disagree about a product whose stock is split over several shards (lanes).
    InconsistentLanes { product: ProductId, cause: InconsistentLanesError },
    #[error(
        "cannot download the capture of shard {shard} ({reason}); check `flashsale cluster status` and the nodes' \
         logs, then take a new backup"
    )]
    /// A snapshot that a node took for this backup is no longer available. The message calls it a "capture".
    NamedSnapshotLost { shard: u16, reason: String },
    /// The cluster refused a request, or cannot answer it.
    #[error("{0}")]
    Cluster(String),
    /// Stopped nodes' data directories cannot be made into a backup.
    #[error("{0}")]
    Salvage(String),
    #[error("{0}")]
    Usage(String),
    #[error("cannot {action} {url}: {reason}")]
    S3 { action: &'static str, url: String, reason: String },
    #[error("{0} is not a directory; check the path, mount its volume, or create it for new backups")]
    NoDirectory(PathBuf),
    #[error("{0} has no backup; check the location, and the log of the node that leads shard 0")]
    NoBackups(String),
    #[error(
        "backup {id} is damaged: {reason}; choose another from `flashsale backup list`, and pass it as --backup"
    )]
    Damaged { id: String, reason: String },
    #[error("after its upload, {0}; check the storage's free space and health")]
    UploadLost(String),
    #[error("the backup was skipped, because {0}")]
    NoRoom(String),
    #[error(transparent)]
    RestoreFiles(#[from] node::backup::restore::Error),
    #[error(transparent)]
    Config(#[from] Box<config::Error>),
    #[error(
        "{path} uses the cluster name {name:?}, the same as the backup; choose another name so that \
         restored nodes never connect to the old ones"
    )]
    SameClusterName { path: PathBuf, name: String },
    #[error(
        "{path} configures {configured} shards, but the backup has {in_backup}; the shard count cannot change"
    )]
    ShardCountMismatch { path: PathBuf, configured: u16, in_backup: usize },
    #[error(
        "node {node} of cluster {cluster:?} is still running at {http}, so both clusters would process the \
         same payments; stop the old cluster permanently, or restore without [payment] to inspect the data"
    )]
    OldClusterRunning { node: u64, cluster: String, http: String },
    #[error("cannot start a runtime: {0}")]
    Runtime(#[source] io::Error),
}

impl Error {
    pub fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
        let path = path.to_owned();
        move |source| Error::Io { action, path, source }
    }

    pub fn is_usage_error(&self) -> bool {
        matches!(
            self,
            Error::DirectoryNotEmpty { .. }
                | Error::InterruptedBackup { .. }
                | Error::Config(_)
                | Error::Usage(_)
                | Error::SameClusterName { .. }
                | Error::ShardCountMismatch { .. }
        )
    }
}
