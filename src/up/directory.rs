//! The directory of a local cluster: configuration, tokens, node data and logs.

use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::{DEFAULT_NODES, Error, webhook};
use crate::config::{CLUSTER_SIZES, Secret};

/// `DATA`, `LOGS` and `FILES` list every top-level entry that `up` writes. Nothing else is ever deleted.
const DATA: [&str; 9] =
    ["node-1", "node-2", "node-3", "node-4", "node-5", "node-6", "node-7", "provider", CERTIFICATES];
const LOGS: [&str; 7] =
    ["node-1.log", "node-2.log", "node-3.log", "node-4.log", "node-5.log", "node-6.log", "node-7.log"];
const FILES: [&str; 9] = [
    "cluster.toml",
    "admin.token",
    "service.token",
    "webhook-1.secret",
    "webhook-2.secret",
    "webhook-3.secret",
    "webhook-4.secret",
    webhook::KEY_FILE,
    LOCK,
];
const LOCK: &str = "up.lock";
/// The subdirectory for TLS certificates.
pub(super) const CERTIFICATES: &str = "tls";

/// A local cluster's directory, locked until this value is dropped.
#[derive(Debug)]
pub(crate) struct ClusterDir {
    path: PathBuf,
    _lock: File,
}

impl ClusterDir {
    /// Opens and locks the directory, creating it if needed. With `fresh`, deletes the previous cluster.
    pub(crate) fn open(path: &Path, fresh: bool) -> Result<ClusterDir, Error> {
        let failed = |source| Error::File { path: path.to_owned(), source };
        if path.is_file() {
            return Err(Error::NotADirectory { path: path.to_owned() });
        }
        DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(failed)?;
        check_managed(path)?;
        let lock = lock(path)?;
        let path = std::path::absolute(path).map_err(failed)?;
        let directory = ClusterDir { path, _lock: lock };
        if fresh {
            directory.clear()?;
        }
        Ok(directory)
    }

    /// Returns the number of nodes to run. Existing data determines it.
    pub(super) fn nodes(&self, requested: Option<u64>) -> Result<u64, Error> {
        let highest = (1..=LOGS.len() as u64).rfind(|node| self.file(&format!("node-{node}")).exists());
        let stored = highest.and_then(|highest| CLUSTER_SIZES.into_iter().find(|&size| size >= highest));
        match (stored, requested) {
            (Some(stored), Some(requested)) if stored != requested => {
                Err(Error::SizeMismatch { path: self.path.clone(), stored, requested })
            }
            _ => Ok(stored.or(requested).unwrap_or(DEFAULT_NODES)),
        }
    }

    /// Returns the path of a file in the directory.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Returns the path of a node's log file.
    pub(crate) fn log(&self, node: u64) -> PathBuf {
        self.file(&format!("node-{node}.log"))
    }

    /// Returns the path of the configuration file.
    pub(crate) fn config(&self) -> PathBuf {
        self.file("cluster.toml")
    }

    /// Writes a file that only its owner can read.
    pub(crate) fn write(&self, name: &str, text: &str) -> Result<(), Error> {
        let path = self.file(name);
        let written = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&path)
            .and_then(|mut file| file.write_all(text.as_bytes()));
        written.map_err(|source| Error::File { path, source })
    }

    /// Stores and returns the token in file `name`: `given` if set, otherwise the stored token or a new one.
    pub(crate) fn token(&self, name: &str, given: Option<String>) -> Result<Secret, Error> {
        let path = self.file(name);
        let found = match given {
            None if path.exists() => {
                Some(catalog::text::read(&path).map_err(|source| Error::File { path, source })?)
            }
            given => given,
        };
        let token = match found.as_deref().map(str::trim) {
            Some(token) if !token.is_empty() => {
                Secret::new(token).map_err(|source| Error::Token { source })?
            }
            _ => random_token().map_err(|source| Error::Token { source })?,
        };
        self.write(name, &format!("{}\n", token.expose()))?;
        Ok(token)
    }

    fn clear(&self) -> Result<(), Error> {
        let paths = |names: &[&str]| names.iter().map(|name| self.file(name)).collect::<Vec<_>>();
        let nodes = paths(&DATA).into_iter().map(|path| (std::fs::remove_dir_all(&path), path));
        let files = [paths(&LOGS), paths(&FILES)].concat();
        let files = files.into_iter().filter(|path| !path.ends_with(LOCK));
        let files = files.map(|path| (std::fs::remove_file(&path), path));
        for (removed, path) in nodes.chain(files) {
            match removed {
                Err(source) if source.kind() != std::io::ErrorKind::NotFound => {
                    return Err(Error::File { path, source });
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Rejects a directory that `up` did not create.
fn check_managed(path: &Path) -> Result<(), Error> {
    let failed = |source| Error::File { path: path.to_owned(), source };
    let names: Vec<String> = std::fs::read_dir(path)
        .map_err(failed)?
        .map(|entry| entry.map(|entry| entry.file_name().to_string_lossy().into_owned()))
        .collect::<Result<_, _>>()
        .map_err(failed)?;
    let is_known = |name: &&String| [&DATA[..], &LOGS, &FILES].concat().contains(&name.as_str());
    match names.iter().find(|name| !is_known(name)) {
        Some(entry) => Err(Error::ForeignDirectory { path: path.to_owned(), entry: entry.clone() }),
        // Known file names without the lock file indicate a cluster that `up` does not manage.
        None if !names.is_empty() && !names.iter().any(|name| name == LOCK) => {
            Err(Error::ForeignDirectory { path: path.to_owned(), entry: names[0].clone() })
        }
        None => Ok(()),
    }
}

fn lock(path: &Path) -> Result<File, Error> {
    let lock_path = path.join(LOCK);
    let file = OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(&lock_path);
    let file = file.map_err(|source| Error::File { path: lock_path.clone(), source })?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Error::InUse { path: path.to_owned() }),
        Err(TryLockError::Error(source)) => Err(Error::File { path: lock_path, source }),
    }
}

/// Generates a token with 244 random bits.
fn random_token() -> Result<Secret, crate::config::SecretError> {
    let half = || uuid::Uuid::new_v4().simple().to_string();
    Secret::new(&format!("{}{}", half(), half()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_directory_is_rejected() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("cluster");
        drop(ClusterDir::open(&path, false).expect("a new directory opens"));
        drop(ClusterDir::open(&path, true).expect("the directory reopens"));
        std::fs::write(path.join("thesis.txt"), "years of work").expect("written");
        assert!(matches!(ClusterDir::open(&path, true), Err(Error::ForeignDirectory { .. })));
        assert!(path.join("thesis.txt").exists());
    }

    #[test]
    fn directory_lock_is_exclusive() {
        let dir = tempfile::tempdir().expect("a directory");
        let first = ClusterDir::open(dir.path(), false).expect("opened");
        assert!(matches!(ClusterDir::open(dir.path(), false), Err(Error::InUse { .. })));
        drop(first);
        assert!(ClusterDir::open(dir.path(), false).is_ok());
    }

    #[test]
    fn token_persists_until_overridden() {
        let dir = tempfile::tempdir().expect("a directory");
        let directory = ClusterDir::open(dir.path(), false).expect("opened");
        let first = directory.token("admin.token", None).expect("a token");
        assert_eq!(first.expose().len(), 64);
        assert_eq!(directory.token("admin.token", None).expect("a token"), first);
        let given = directory.token("admin.token", Some("mine".to_owned())).expect("a token");
        assert_eq!(given.expose(), "mine");
        assert_eq!(directory.token("admin.token", None).expect("a token"), given);
        std::fs::write(directory.file("admin.token"), b"\xff\xfeo\0k\0\r\0\n\0").expect("written");
        assert_eq!(directory.token("admin.token", None).expect("UTF-16 is read").expose(), "ok");
    }
}
