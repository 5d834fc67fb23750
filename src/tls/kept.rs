//! Reloads a value when its source files change.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use tokio::sync::watch;

use super::Error;

/// Value loaded from files. If a reload fails, the error is logged once and the previous value stays in use.
pub(super) struct Kept<T> {
    /// Description for log messages.
    what: &'static str,
    files: Vec<PathBuf>,
    make: Box<dyn Fn() -> Result<T, Error> + Send>,
    /// File stamps at the last load.
    read: Vec<Option<Stamp>>,
    /// File stamps at the last poll.
    seen: Vec<Option<Stamp>>,
    newest: watch::Sender<T>,
}

/// Inode, length and modification time (seconds and nanoseconds) of a file.
type Stamp = (u64, u64, i64, i64);

impl<T: Send + Sync + 'static> Kept<T> {
    /// Loads the initial value. Blocks.
    pub(super) fn open(
        what: &'static str,
        files: Vec<PathBuf>,
        make: impl Fn() -> Result<T, Error> + Send + 'static,
    ) -> Result<Kept<T>, Error> {
        let stamps = stamps(&files);
        let newest = watch::Sender::new(make()?);
        Ok(Kept { what, files, make: Box::new(make), read: stamps.clone(), seen: stamps, newest })
    }

    /// Returns a receiver of the latest value.
    pub(super) fn subscribe(&self) -> watch::Receiver<T> {
        self.newest.subscribe()
    }

    /// Reloads if the files have changed and were stable since the previous poll. Waiting avoids reading a
    /// partly copied file, or a new certificate with its old key. Blocks.
    pub(super) fn look(&mut self) {
        let now = stamps(&self.files);
        let is_settled = now == self.seen;
        self.seen.clone_from(&now);
        if now == self.read || !is_settled {
            return;
        }
        self.read = now;
        let what = self.what;
        match (self.make)() {
            Ok(new) => {
                self.newest.send_replace(new);
                tracing::info!("reloaded {what}");
            }
            Err(error) => {
                tracing::error!("failed to reload {what}, keeping the previous version: {error}")
            }
        }
    }
}

fn stamps(files: &[PathBuf]) -> Vec<Option<Stamp>> {
    files.iter().map(|file| stamp(file)).collect()
}

fn stamp(file: &Path) -> Option<Stamp> {
    let of = |file: Metadata| (file.ino(), file.len(), file.mtime(), file.mtime_nsec());
    std::fs::metadata(file).ok().map(of)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_changed_is_taken_once_it_is_whole_and_never_in_the_place_of_what_was_good() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("number");
        let write = |text: &str| {
            let aside = dir.path().join("aside");
            std::fs::write(&aside, text).and_then(|()| std::fs::rename(&aside, &file)).expect("written");
        };
        write("1");
        let read = file.clone();
        let make = move || {
            let text = std::fs::read_to_string(&read).expect("file exists");
            text.parse::<u32>().map_err(|_| Error::Missing { path: read.clone(), what: "number" })
        };
        let mut kept = Kept::open("a number", vec![file.clone()], make).expect("valid initial value");
        let newest = kept.subscribe();
        let mut after_a_look = || {
            kept.look();
            *newest.borrow()
        };
        assert_eq!(after_a_look(), 1);
        write("2");
        assert_eq!([after_a_look(), after_a_look()], [1, 2], "a change is loaded on the second poll");
        write("three");
        assert_eq!([after_a_look(), after_a_look(), after_a_look()], [2, 2, 2]);
        write("4");
        assert_eq!([after_a_look(), after_a_look()], [2, 4]);
    }
}
