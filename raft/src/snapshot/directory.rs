//! Tracks the current and temporary files in the snapshot directory.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use primitives::ShardId;

use super::error::Error;
use super::file::SnapshotFile;
use crate::blocking::lock;
use crate::disk::{Disk, File};

/// File name suffix of a snapshot that is being written.
const TEMP_SUFFIX: &str = ".unfinished";

pub(super) struct SnapshotDirectory {
    pub(super) disk: Arc<dyn Disk>,
    path: PathBuf,
    /// Current snapshots that have been verified or written since the directory was opened.
    current_snapshots: Mutex<BTreeMap<ShardId, SnapshotFile>>,
    next_temp_id: AtomicU64,
}

impl SnapshotDirectory {
    /// Opens the directory, creating it if needed, and removes temporary files left by an earlier run.
    pub(super) fn open(disk: Arc<dyn Disk>, dir: &Path) -> Result<SnapshotDirectory, Error> {
        disk.create_dir(dir).map_err(Error::io("create", dir))?;
        for name in disk.list(dir).map_err(Error::io("list", dir))? {
            if name.ends_with(TEMP_SUFFIX) {
                let path = dir.join(name);
                disk.remove(&path).map_err(Error::io("remove", path))?;
            }
        }
        disk.sync_dir(dir).map_err(Error::sync(dir))?;
        Ok(SnapshotDirectory {
            disk,
            path: dir.to_owned(),
            current_snapshots: Mutex::default(),
            next_temp_id: AtomicU64::new(0),
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Creates a temporary file for a new snapshot and returns it with its path.
    pub(super) fn create_temp(&self, shard: ShardId) -> Result<(Arc<dyn File>, PathBuf), Error> {
        let temp_id = self.next_temp_id.fetch_add(1, Relaxed);
        let path = self.path.join(format!("shard-{:05}.{temp_id}{TEMP_SUFFIX}", shard.0));
        let file = match self.disk.create(&path) {
            // The node is replacing snapshots that were deleted with their directory.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.disk.create_dir(&self.path).and_then(|()| self.disk.create(&path))
            }
            created => created,
        };
        Ok((file.map_err(Error::io("create", &path))?, path))
    }

    /// Returns the current snapshot of `shard`, verifying the whole file on first access.
    pub(super) fn current_snapshot(&self, shard: ShardId) -> Result<Option<SnapshotFile>, Error> {
        if let Some(cached) = lock(&self.current_snapshots).get(&shard) {
            return Ok(Some(cached.clone()));
        }
        match SnapshotFile::open(&*self.disk, &self.current_path(shard), shard) {
            Ok(file) => Ok(Some(lock(&self.current_snapshots).entry(shard).or_insert(file).clone())),
            Err(Error::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) fn open_snapshots(&self) -> BTreeMap<ShardId, SnapshotFile> {
        lock(&self.current_snapshots).clone()
    }

    /// Makes the synced file at `path` the current snapshot. Returns `false` and changes nothing if a newer
    /// snapshot exists.
    pub(super) fn publish(&self, shard: ShardId, path: &Path, file: &SnapshotFile) -> Result<bool, Error> {
        self.current_snapshot(shard)?;
        let mut current_snapshots = lock(&self.current_snapshots);
        if current_snapshots
            .get(&shard)
            .is_some_and(|cached| cached.meta().last_log_id > file.meta().last_log_id)
        {
            return Ok(false);
        }
        self.disk.rename(path, &self.current_path(shard)).map_err(Error::io("rename", path))?;
        self.disk.sync_dir(&self.path).map_err(Error::sync(&self.path))?;
        current_snapshots.insert(shard, file.clone());
        Ok(true)
    }

    /// Removes the current and temporary files of `shard`.
    pub(super) fn remove_shard_files(&self, shard: ShardId) -> Result<(), Error> {
        let mut current_snapshots = lock(&self.current_snapshots);
        // Keep the file handle until the lock is released. Closing the last handle of a removed file frees
        // its blocks, which is slow.
        let file_handle = current_snapshots.remove(&shard);
        let prefix = format!("shard-{:05}.", shard.0);
        let mut names = self.disk.list(&self.path).map_err(Error::io("list", &self.path))?;
        names.retain(|name| name.starts_with(&prefix));
        for path in names.iter().map(|name| self.path.join(name)) {
            match self.disk.remove(&path) {
                // The file was a temporary file, and its writer has removed it since the directory was
                // listed.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                removed => removed.map_err(Error::io("remove", &path))?,
            }
        }
        drop(current_snapshots);
        drop(file_handle);
        self.disk.sync_dir(&self.path).map_err(Error::sync(&self.path))
    }

    /// Removes a temporary file. If that fails, the next [`SnapshotDirectory::open`] removes it.
    pub(super) fn discard_temp_file(&self, path: &Path) {
        if let Err(error) = self.disk.remove(path)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!("cannot remove incomplete snapshot {}: {error}", path.display());
        }
    }

    pub(super) fn current_path(&self, shard: ShardId) -> PathBuf {
        self.path.join(format!("shard-{:05}.snapshot", shard.0))
    }
}
