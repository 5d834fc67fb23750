//! Creates backup files and directories that only their owner can read, because backups contain buyer data.

use std::fs::{DirBuilder, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use crate::{Error, Manifest};

/// Creates a directory and its parents with mode 0700. An existing directory is left unchanged.
pub fn create_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Opens a file for writing, truncating it or creating it with mode 0600.
pub fn create_file(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Sets an existing file's mode to 0600.
pub fn restrict_file(path: &Path) -> io::Result<()> {
    std::fs::set_permissions(path, Permissions::from_mode(0o600))
}

/// Writes a file atomically and durably, and creates its directory if necessary.
pub(crate) fn write(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let dir = path.parent().expect("a file has a directory");
    let is_missing = |dir: &&Path| !Path::new(".").join(dir).exists();
    let new_dir_count = dir.ancestors().take_while(is_missing).count();
    create_dir(dir).map_err(Error::io("create", dir))?;
    let temp_path = path.with_added_extension("unfinished");
    let written = create_file(&temp_path).and_then(|mut file| {
        file.write_all(bytes)?;
        file.sync_all()?;
        std::fs::rename(&temp_path, path)?;
        let mut changed_dirs = dir.ancestors().take(new_dir_count + 1);
        changed_dirs.try_for_each(|dir| File::open(Path::new(".").join(dir))?.sync_all())
    });
    written.inspect_err(|_| drop(std::fs::remove_file(&temp_path))).map_err(Error::io("write", path))
}

/// Creates the directory for a backup, or checks that it is empty.
pub fn ensure_empty_dir(dir: &Path) -> Result<(), Error> {
    create_dir(dir).map_err(Error::io("create", dir))?;
    let path = dir.to_owned();
    match std::fs::read_dir(dir).map_err(Error::io("list", dir))?.next() {
        None => Ok(()),
        Some(_) if Manifest::is_incomplete_backup(dir) => Err(Error::InterruptedBackup { path }),
        Some(_) => Err(Error::DirectoryNotEmpty { path }),
    }
}
