//! Atomic file writes: a concurrent reader sees either the old or the new content.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use super::Error;

/// Read permission of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadAccess {
    /// Only the file's owner.
    Owner,
    Everyone,
}

/// Atomically creates or replaces a file.
pub(super) fn write(path: &Path, text: &str, access: ReadAccess) -> Result<(), Error> {
    let mut temp_path = path.as_os_str().to_owned();
    temp_path.push(".unfinished");
    let temp_path = Path::new(&temp_path);
    // A leftover temporary file may have different permissions.
    match std::fs::remove_file(temp_path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            return Err(Error::io("remove", temp_path)(error));
        }
        _ => {}
    }
    let mode = if access == ReadAccess::Owner { 0o600 } else { 0o644 };
    let written =
        OpenOptions::new().write(true).create_new(true).mode(mode).open(temp_path).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.sync_all()
        });
    written.map_err(Error::io("write", temp_path))?;
    std::fs::rename(temp_path, path).map_err(Error::io("rename", temp_path))
}
