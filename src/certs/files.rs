//! Atomic file writes: a concurrent reader sees either the old or the new content.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use super::Error;

/// Read permission of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Readers {
    /// Only the file's owner.
    Owner,
    Anybody,
}

/// Atomically creates or replaces a file.
pub(super) fn write(path: &Path, text: &str, readers: Readers) -> Result<(), Error> {
    let mut aside = path.as_os_str().to_owned();
    aside.push(".unfinished");
    let aside = Path::new(&aside);
    // A leftover temporary file may have different permissions.
    match std::fs::remove_file(aside) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            return Err(Error::io("remove", aside)(error));
        }
        _ => {}
    }
    let mode = if readers == Readers::Owner { 0o600 } else { 0o644 };
    let written =
        OpenOptions::new().write(true).create_new(true).mode(mode).open(aside).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.sync_all()
        });
    written.map_err(Error::io("write", aside))?;
    std::fs::rename(aside, path).map_err(Error::io("rename", aside))
}
