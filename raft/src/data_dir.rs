//! A node's data directory: locking, ownership checks and marker files.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

use bincode::{Decode, Encode};
use uuid::Uuid;

use crate::disk::atomic_file::{self, AtomicFile};
use crate::disk::{Disk, FileLockGuard, PinnedDisk, ReadOnlyDisk};
use crate::operator_advice;
use crate::types::NodeId;

const IDENTITY_FILE: &str = "identity";
const LOCK_FILE: &str = "lock";
/// A file whose presence shows that the Raft log was created. If the log later goes missing, the node refuses
/// to start, because it may have acknowledged entries that are now lost.
const LOG_CREATED_FILE: &str = "log-begun";
/// A file that is written when this node's state has diverged from the other replicas. It holds the reason.
const DIVERGED_FILE: &str = "diverged";
/// Maximum number of bytes read from [`DIVERGED_FILE`].
const DIVERGENCE_REASON_BYTES_MAX: u64 = 4 << 10;
/// A file that a restore creates first and removes last. Without it, a node would take what a killed restore leaves
/// for a new or a damaged directory.
pub const UNFINISHED_RESTORE_FILE: &str = "restore-unfinished";
const MAGIC: [u8; 8] = *b"FLASHDIR";

/// A node's data directory, locked by this process until dropped.
pub struct DataDir {
    path: PathBuf,
    identity: DataDirIdentity,
    disk: Arc<dyn Disk>,
    _lock: Box<dyn FileLockGuard>,
}

/// Contents of the identity file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct DataDirIdentity {
    owner: DataDirOwner,
    instance_id: u128,
}

impl DataDirIdentity {
    fn check_owner(&self, path: &Path, owner: &DataDirOwner) -> Result<(), Error> {
        if self.owner == *owner {
            return Ok(());
        }
        Err(Error::WrongOwner { path: path.to_owned(), found: self.owner.clone(), expected: owner.clone() })
    }
}

/// The cluster and node that a data directory belongs to.
///
/// The shard count is stored too, because it must never change: a product's shard is the hash of the product
/// id modulo that count.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DataDirOwner {
    pub cluster: String,
    pub node: NodeId,
    pub shard_count: u16,
}

impl fmt::Display for DataDirOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} of cluster {:?} with {} shards", self.node, self.cluster, self.shard_count)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{path} is in use by another process: stop that process, or give this node another directory")]
    InUse { path: PathBuf },
    /// The directory belongs to another cluster or node.
    #[error(
        "{path} belongs to {found}, not {expected}: give each node its own directory, and never change the \
         number of shards"
    )]
    WrongOwner { path: PathBuf, found: DataDirOwner, expected: DataDirOwner },
    /// The directory has data but no identity file.
    #[error(
        "{path} contains {found} but its identity file {IDENTITY_FILE:?} is missing: {remedy}",
        remedy = operator_advice::MISSING_FILES_ADVICE
    )]
    MissingIdentity { path: PathBuf, found: &'static str },
    /// An earlier run exited because its state diverged from the other replicas.
    #[error(
        "{reason}; refusing to start: keep {dir} for investigation and replace this node with a new one, or let it \
         set the files aside with `flashsale cluster rejoin`; {advice}; if you are sure that its data is correct and agrees with the cluster's, remove {path}",
        advice = operator_advice::ONLY_COPY_ADVICE,
        dir = .path.parent().unwrap_or(Path::new("")).display()
    )]
    Diverged { path: PathBuf, reason: String },
    /// The log was created earlier but its segments are missing.
    #[error(
        "{path} has no segments, but this node had created a log, so starting could lose acknowledged \
         entries; {remedy}",
        remedy = operator_advice::MISSING_FILES_ADVICE
    )]
    MissingLog { path: PathBuf },
    #[error("{path} is corrupt: {reason}; {remedy}", remedy = operator_advice::CORRUPT_FILES_ADVICE)]
    Corrupt { path: PathBuf, reason: String },
    #[error(
        "a restore into {path} is still running or was interrupted: let it finish, or run the same `flashsale restore` \
         again; to start without the backup, empty the directory"
    )]
    UnfinishedRestore { path: PathBuf },
    #[error(
        "cannot {action} {path}: {source}; the user that runs the node must own its data directory, which a restore \
         or a copy by root leaves to root: run `chown -R USER: DIR` on the directory in `storage.data`"
    )]
    Denied { action: &'static str, path: PathBuf, source: io::Error },
    #[error("cannot {action} {path}: {source}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
}

impl From<atomic_file::Error> for Error {
    fn from(error: atomic_file::Error) -> Error {
        match error {
            atomic_file::Error::Corrupt { path, reason } => Error::Corrupt { path, reason },
            atomic_file::Error::Io { action, path, source } => Error::io(action, path)(source),
        }
    }
}

impl Error {
    fn io(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Error {
        let path = path.into();
        move |source| match source.kind() {
            io::ErrorKind::PermissionDenied => Error::Denied { action, path, source },
            _ => Error::Io { action, path, source },
        }
    }
}

impl DataDir {
    /// Opens and locks the directory at `path` for `owner`, creating it if needed.
    ///
    /// # Errors
    /// Fails if the directory is locked, has a different owner, has data but no identity, has lost its log or
    /// is marked as diverged, and on I/O errors.
    pub fn open(disk: &Arc<dyn Disk>, path: &Path, owner: &DataDirOwner) -> Result<DataDir, Error> {
        let lock = lock(&**disk, path)?;
        let identity = match identity_file(path).read::<DataDirIdentity>(&**disk)? {
            Some(identity) => identity,
            None => create_identity(&**disk, path, owner)?,
        };
        identity.check_owner(path, owner)?;
        if let Some(reason) = read_divergence_reason(&**disk, path)? {
            return Err(Error::Diverged { path: path.join(DIVERGED_FILE), reason });
        }
        if log_created_file(path).read::<u128>(&**disk)?.is_some() && !has_segments(&**disk, path)? {
            return Err(Error::MissingLog { path: log_path(path) });
        }
        Ok(DataDir { path: path.to_owned(), identity, disk: Arc::clone(disk), _lock: lock })
    }

    /// Durably records that the write-ahead log has been created. Must be called before any entry is
    /// acknowledged.
    ///
    /// # Errors
    /// Fails if the marker is corrupt or cannot be read or written.
    pub fn mark_log_created(&self, disk: &dyn Disk) -> Result<(), Error> {
        let marker = log_created_file(&self.path);
        match marker.read::<u128>(disk)? {
            Some(_) => Ok(()),
            None => Ok(marker.write(disk, &self.identity.instance_id)?),
        }
    }

    /// Moves the content to the empty directory `target`. The snapshots move first and the identity last, so a
    /// node refuses to start from an interrupted move.
    ///
    /// # Errors
    /// Fails on I/O errors.
    pub fn move_into(self, target: &Path) -> Result<(), Error> {
        // `Disk::list` omits directories.
        let names = std::fs::read_dir(&self.path)
            .and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
        let mut names: Vec<_> = names.map_err(Error::io("list", &self.path))?;
        names.sort_by_key(|name| (self.path.join(name) != self.snapshot_dir(), name == IDENTITY_FILE));
        for name in names {
            let source = self.path.join(&name);
            self.disk.rename(&source, &target.join(name)).map_err(Error::io("move", source))?;
            self.disk.sync_dir(target).map_err(Error::io("sync", target))?;
        }
        Ok(())
    }

    /// Returns the random id generated when this directory was created. Peers use it to detect that a node
    /// restarted with a different or wiped directory.
    pub fn instance_id(&self) -> Uuid {
        Uuid::from_u128(self.identity.instance_id)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn log_dir(&self) -> PathBuf {
        log_path(&self.path)
    }

    pub fn snapshot_dir(&self) -> PathBuf {
        snapshots_path(&self.path)
    }

    pub fn divergence_marker(&self) -> DivergenceMarker {
        DivergenceMarker { disk: Arc::clone(&self.disk), dir: self.path.clone() }
    }
}

/// Creates the directory at `path` if needed, and returns a disk that stays with it.
///
/// # Errors
/// Fails on I/O errors.
pub fn pin(path: &Path) -> Result<Arc<dyn Disk>, Error> {
    Ok(Arc::new(PinnedDisk::open(path).map_err(Error::io("create", path))?))
}

/// Creates the directory at `path` if needed, and locks it.
///
/// # Errors
/// Fails if the directory is locked or a restore into it has not finished, and on I/O errors.
pub fn lock(disk: &dyn Disk, path: &Path) -> Result<Box<dyn FileLockGuard>, Error> {
    disk.create_dir(path).map_err(Error::io("create", path))?;

    if disk.list(path).map_err(Error::io("list", path))?.iter().any(|name| name == UNFINISHED_RESTORE_FILE) {
        return Err(Error::UnfinishedRestore { path: path.to_owned() });
    }

    let lock_path = path.join(LOCK_FILE);
    disk.lock(&lock_path).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => Error::InUse { path: path.to_owned() },
        _ => Error::io("lock", lock_path)(error),
    })
}

/// Returns the instance id of the directory at `path`, if it has a readable one.
pub fn read_instance_id(disk: &dyn Disk, path: &Path) -> Option<u128> {
    Some(identity_file(path).read::<DataDirIdentity>(disk).ok()??.instance_id)
}

/// Passes a directory without a readable identity.
///
/// # Errors
/// Fails if the directory at `path` has another owner.
pub fn check_owner(disk: &dyn Disk, path: &Path, owner: &DataDirOwner) -> Result<(), Error> {
    let identity = identity_file(path).read::<DataDirIdentity>(disk).ok().flatten();
    identity.map_or(Ok(()), |identity| identity.check_owner(path, owner))
}

/// Gives the directory at `path` the id that a rejoin has allotted. The caller must hold its lock.
///
/// # Errors
/// Fails on I/O errors.
pub fn write_identity(
    disk: &dyn Disk,
    path: &Path,
    owner: DataDirOwner,
    instance_id: u128,
) -> Result<(), Error> {
    Ok(identity_file(path).write(disk, &DataDirIdentity { owner, instance_id })?)
}

/// A data directory that is only read. Its node cannot start until this is dropped.
pub struct StoppedDataDir {
    pub owner: DataDirOwner,
    pub instance_id: Uuid,
    pub is_diverged: bool,
    pub log_dir: PathBuf,
    pub snapshot_dir: PathBuf,
    _lock: Option<Box<dyn FileLockGuard>>,
}

impl StoppedDataDir {
    /// Returns `None` if `path` has no identity file.
    pub fn open(path: &Path) -> Result<Option<StoppedDataDir>, Error> {
        let Some(identity) = identity_file(path).read::<DataDirIdentity>(&ReadOnlyDisk)? else {
            return Ok(None);
        };
        let lock = match ReadOnlyDisk.lock(&path.join(LOCK_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                return Err(Error::InUse { path: path.to_owned() });
            }
            // A copy may lack the file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            lock => Some(lock.map_err(Error::io("lock", path))?),
        };
        Ok(Some(StoppedDataDir {
            owner: identity.owner,
            instance_id: Uuid::from_u128(identity.instance_id),
            is_diverged: read_divergence_reason(&ReadOnlyDisk, path)?.is_some(),
            log_dir: log_path(path),
            snapshot_dir: snapshots_path(path),
            _lock: lock,
        }))
    }
}

/// Writer of the marker file that stops a diverged node from restarting.
#[derive(Clone)]
pub struct DivergenceMarker {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
}

impl DivergenceMarker {
    /// Returns the data directory's path.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Writes the marker without syncing, because the process must exit immediately. If a power loss discards
    /// the marker, the node detects the divergence again after it restarts.
    pub fn write(&self, reason: &str) {
        let path = self.dir.join(DIVERGED_FILE);
        let written = self.disk.create(&path).and_then(|file| file.write_at(0, reason.as_bytes()));
        if let Err(error) = written {
            tracing::error!(
                "cannot write {}: {error}; this node will not be prevented from restarting",
                path.display()
            );
        }
    }
}

fn read_divergence_reason(disk: &dyn Disk, dir: &Path) -> Result<Option<String>, Error> {
    let path = dir.join(DIVERGED_FILE);
    let file = match disk.open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.map_err(Error::io("open", &path))?,
    };
    let len = file.len().map_err(Error::io("get the size of", &path))?.min(DIVERGENCE_REASON_BYTES_MAX);
    let mut reason = vec![0; usize::try_from(len).expect("length is capped")];
    file.read_at(0, &mut reason).map_err(Error::io("read", &path))?;
    let reason = String::from_utf8_lossy(&reason).into_owned();
    Ok(Some(if reason.is_empty() { "this node's state was marked as diverged".to_owned() } else { reason }))
}

fn log_path(path: &Path) -> PathBuf {
    path.join("log")
}

fn snapshots_path(path: &Path) -> PathBuf {
    path.join("snapshots")
}

fn identity_file(dir: &Path) -> AtomicFile {
    AtomicFile { magic: MAGIC, path: dir.join(IDENTITY_FILE) }
}

fn log_created_file(dir: &Path) -> AtomicFile {
    AtomicFile { magic: MAGIC, path: dir.join(LOG_CREATED_FILE) }
}

fn has_segments(disk: &dyn Disk, dir: &Path) -> Result<bool, Error> {
    let log = log_path(dir);
    match disk.list(&log) {
        Ok(names) => Ok(names.iter().any(|name| name.ends_with(".log"))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(Error::io("list", log)(error)),
    }
}

fn create_identity(disk: &dyn Disk, dir: &Path, owner: &DataDirOwner) -> Result<DataDirIdentity, Error> {
    check_empty(disk, dir)?;
    let identity = DataDirIdentity { owner: owner.clone(), instance_id: Uuid::new_v4().as_u128() };
    identity_file(dir).write(disk, &identity)?;
    Ok(identity)
}

/// Fails if `dir` contains a log or snapshots, which a new node's directory cannot have.
fn check_empty(disk: &dyn Disk, dir: &Path) -> Result<(), Error> {
    for (found, subdir) in [("a log", log_path(dir)), ("snapshots", snapshots_path(dir))] {
        match disk.list(&subdir) {
            Ok(names) if names.is_empty() => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Ok(_) => return Err(Error::MissingIdentity { path: dir.to_owned(), found }),
            Err(error) => return Err(Error::io("list", subdir)(error)),
        }
    }
    Ok(())
}
