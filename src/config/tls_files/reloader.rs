//! Reloads a value when its source files change.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use tokio::sync::watch;

use super::Error;

/// Holds a value loaded from files. If a reload fails, logs the error once and keeps the previous value.
pub(super) struct FileReloader<T> {
    description: &'static str,
    files: Vec<PathBuf>,
    load: Box<dyn Fn() -> Result<T, Error> + Send>,
    loaded_fingerprints: Vec<Option<FileFingerprint>>,
    polled_fingerprints: Vec<Option<FileFingerprint>>,
    latest: watch::Sender<T>,
}

/// Inode, length and modification time (seconds and nanoseconds) of a file.
type FileFingerprint = (u64, u64, i64, i64);

impl<T: Send + Sync + 'static> FileReloader<T> {
    /// Loads the initial value. Blocks the thread.
    pub(super) fn open(
        description: &'static str,
        files: Vec<PathBuf>,
        load: impl Fn() -> Result<T, Error> + Send + 'static,
    ) -> Result<FileReloader<T>, Error> {
        let fingerprints = read_fingerprints(&files);
        let latest = watch::Sender::new(load()?);
        Ok(FileReloader {
            description,
            files,
            load: Box::new(load),
            loaded_fingerprints: fingerprints.clone(),
            polled_fingerprints: fingerprints,
            latest,
        })
    }

    /// Returns a receiver of the latest value.
    pub(super) fn subscribe(&self) -> watch::Receiver<T> {
        self.latest.subscribe()
    }

    /// Reloads if the files differ from the loaded ones but have not changed since the previous call. This
    /// delay avoids reading a partly copied file, or a new certificate with the old key. Blocks the thread.
    pub(super) fn reload_if_changed(&mut self) {
        let current_fingerprints = read_fingerprints(&self.files);
        let is_stable = current_fingerprints == self.polled_fingerprints;
        self.polled_fingerprints.clone_from(&current_fingerprints);
        if current_fingerprints == self.loaded_fingerprints || !is_stable {
            return;
        }
        self.loaded_fingerprints = current_fingerprints;
        let description = self.description;
        match (self.load)() {
            Ok(value) => {
                self.latest.send_replace(value);
                tracing::info!("reloaded {description}");
            }
            Err(error) => {
                tracing::error!("failed to reload {description}, keeping the previous version: {error}")
            }
        }
    }
}

fn read_fingerprints(files: &[PathBuf]) -> Vec<Option<FileFingerprint>> {
    let fingerprint = |file: Metadata| (file.ino(), file.len(), file.mtime(), file.mtime_nsec());
    files.iter().map(|file| file.metadata().ok().map(fingerprint)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reloads_stable_changes_and_keeps_value_on_error() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("number");
        let write = |text: &str| {
            let temp_path = dir.path().join("aside");
            std::fs::write(&temp_path, text)
                .and_then(|()| std::fs::rename(&temp_path, &file))
                .expect("written");
        };
        write("1");
        let path = file.clone();
        let load = move || {
            let text = std::fs::read_to_string(&path).expect("file exists");
            text.parse::<u32>().map_err(|_| Error::MissingPemBlock { path: path.clone(), expected: "number" })
        };
        let mut reloader =
            FileReloader::open("a number", vec![file.clone()], load).expect("valid initial value");
        let latest = reloader.subscribe();
        let mut poll_and_get = || {
            reloader.reload_if_changed();
            *latest.borrow()
        };
        assert_eq!(poll_and_get(), 1);
        write("2");
        assert_eq!([poll_and_get(), poll_and_get()], [1, 2], "a change is loaded on the second poll");
        write("three");
        assert_eq!([poll_and_get(), poll_and_get(), poll_and_get()], [2, 2, 2]);
        write("4");
        assert_eq!([poll_and_get(), poll_and_get()], [2, 4]);
    }
}
