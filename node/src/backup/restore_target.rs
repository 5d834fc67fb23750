//! Keeps a node from starting in a directory until the restore into it has finished. All functions block.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use raft::data_dir::{self, UNFINISHED_RESTORE_FILE};
use raft::disk::{Disk, RealDisk};

use super::restore::{Error, STAGING_PREFIX, io_error};
use super::restore_origin::ORIGIN_FILE;

/// What a restore moves into the directory. A log is not among them, so a directory that a node has used is never
/// cleared, even if a release that ignores the marker has run in it.
const RESTORED_NAMES: [&str; 7] =
    ["snapshots", "journal", "archive", "directory", "lock", "identity", ORIGIN_FILE];

/// A data directory that is marked as unfinished. The mark stays if this is dropped.
#[derive(Debug)]
pub struct Target {
    dir: PathBuf,
    /// The directories that did not exist before, innermost first.
    created_dirs: Vec<PathBuf>,
    was_unfinished: bool,
    /// Locked, so that two restores cannot share the directory.
    _marker: File,
}

impl Target {
    /// Creates and marks `dir`, and deletes the temporary files of an earlier restore.
    ///
    /// # Errors
    /// Fails if `dir` has files other than those of an unfinished restore, or another restore is using it.
    pub fn claim(dir: &Path) -> Result<Target, Error> {
        let names = list(dir)?;
        let was_unfinished = names.iter().any(|name| name == UNFINISHED_RESTORE_FILE);
        let is_expected = |name: &str| {
            ["lost+found", UNFINISHED_RESTORE_FILE].contains(&name)
                // With `node.ID.data`, the volume's mark is in the data directory itself.
                || Path::new(name).extension().is_some_and(|extension| extension == "mark")
                || name.starts_with(STAGING_PREFIX)
                || (was_unfinished && RESTORED_NAMES.contains(&name))
        };
        if !names.iter().all(|name| is_expected(name)) {
            return Err(Error::NotEmpty { path: dir.to_owned() });
        }

        let is_missing = |dir: &&Path| !Path::new(".").join(dir).exists();
        let created_dirs = dir.ancestors().take_while(is_missing).map(Path::to_owned).collect();
        RealDisk.create_dir(dir).map_err(io_error("create", dir))?;
        let path = dir.join(UNFINISHED_RESTORE_FILE);
        let marker = File::create(&path).map_err(io_error("create", &path))?;
        match marker.try_lock() {
            Ok(()) => RealDisk.sync_dir(dir).map_err(io_error("sync", dir))?,
            Err(TryLockError::WouldBlock) => {
                return Err(data_dir::Error::InUse { path: dir.to_owned() }.into());
            }
            Err(TryLockError::Error(error)) => return Err(io_error("lock", &path)(error)),
        }

        remove_all(dir, |name| name.starts_with(STAGING_PREFIX))?;
        Ok(Target { dir: dir.to_owned(), created_dirs, was_unfinished, _marker: marker })
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns whether an earlier restore had marked the directory.
    pub fn was_unfinished(&self) -> bool {
        self.was_unfinished
    }

    /// Returns the outermost directory that this restore creates or fills, and the user and group that own its place.
    pub fn intended_owner(&self) -> Option<(&Path, u32, u32)> {
        let outermost = self.created_dirs.last();
        let place = outermost.map_or(Some(&*self.dir), |dir| dir.parent())?;
        let metadata = fs::metadata(Path::new(".").join(place)).ok()?;
        Some((outermost.unwrap_or(&self.dir), metadata.uid(), metadata.gid()))
    }

    /// Deletes what an interrupted restore has moved into the directory.
    pub(super) fn clear(&self) -> Result<(), Error> {
        remove_all(&self.dir, |name| RESTORED_NAMES.contains(&name))
    }

    /// Lets the node start.
    ///
    /// # Errors
    /// Fails on I/O errors.
    pub fn finish(self) -> Result<(), Error> {
        let path = self.dir.join(UNFINISHED_RESTORE_FILE);
        fs::remove_file(&path).and_then(|()| RealDisk.sync_dir(&self.dir)).map_err(io_error("remove", &path))
    }

    /// Undoes the claim of a restore that was refused before it wrote anything. An earlier restore's mark stays.
    pub fn release(self) {
        if !self.was_unfinished && fs::remove_file(self.dir.join(UNFINISHED_RESTORE_FILE)).is_ok() {
            drop(self.created_dirs.iter().try_for_each(fs::remove_dir));
        }
    }
}

fn list(dir: &Path) -> Result<Vec<String>, Error> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(io_error("list", dir))?,
    };
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.collect::<io::Result<_>>().map_err(io_error("list", dir))
}

fn remove_all(dir: &Path, is_chosen: impl Fn(&str) -> bool) -> Result<(), Error> {
    for path in list(dir)?.iter().filter(|name| is_chosen(name)).map(|name| dir.join(name)) {
        let removed = if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        removed.map_err(io_error("remove", &path))?;
    }
    Ok(())
}
