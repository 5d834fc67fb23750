//! The directory in which `flashsale up` keeps a local cluster's configuration, tokens, node data and logs.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use config::Secret;

use super::Error;
use crate::backup::private_files;

/// The size of a new local cluster, unless `--nodes` is given.
pub const DEFAULT_NODE_COUNT: u64 = 3;
pub(crate) const DEFAULT_DIRECTORY: &str = "flashsale-local";
pub(super) const NODE_COUNT_MAX: u64 = 32;

/// The files that `up` writes, besides [`managed_dirs`] and the nodes' logs. `up` deletes only these files,
/// directories and logs.
const MANAGED_FILES: [&str; 13] = [
    "cluster.toml",
    "admin.token",
    "service.token",
    "viewer.token",
    "webhook-1.secret",
    "webhook-2.secret",
    "webhook-3.secret",
    "webhook-4.secret",
    WEBHOOK_KEY_FILE,
    RANDOMNESS_BEACON_KEY_FILE,
    RANDOMNESS_BEACON_INFO_FILE,
    CONTROL_SOCKET_FILE,
    LOCK_FILE,
];
pub(super) const CONTROL_SOCKET_FILE: &str = "up.sock";
const LOCK_FILE: &str = "up.lock";
pub(super) const WEBHOOK_KEY_FILE: &str = "webhook.key";
pub(super) const RANDOMNESS_BEACON_KEY_FILE: &str = "beacon.key";
pub(super) const RANDOMNESS_BEACON_INFO_FILE: &str = "beacon.json";
pub(super) const CERTIFICATES_DIR: &str = "tls";
pub(super) const OUTBOX_DIR: &str = "outbox";

/// A local cluster's directory, locked until this value is dropped.
#[derive(Debug)]
pub struct ClusterDir {
    path: PathBuf,
    _lock: File,
}

impl ClusterDir {
    /// Opens and locks the directory, creating it if needed. `should_clear` deletes the previous cluster.
    pub fn open(path: &Path, should_clear: bool) -> Result<ClusterDir, Error> {
        if path.is_file() {
            return Err(Error::NotADirectory { path: path.to_owned() });
        }
        private_files::create_dir(path).map_err(Error::file(path))?;
        check_created_by_up(path)?;
        let lock = lock(path)?;
        let path = std::path::absolute(path).map_err(Error::file(path))?;
        let directory = ClusterDir { path, _lock: lock };
        if should_clear {
            directory.clear()?;
        }
        Ok(directory)
    }

    /// Returns the numbers of nodes and replicas to run. If the directory has node data, the requested
    /// numbers must match those of the previous run.
    pub(super) fn resolve_cluster_size(
        &self,
        requested_node_count: Option<u64>,
        requested_replica_count: Option<u16>,
    ) -> Result<(u64, u16), Error> {
        let Some((stored_node_count, stored_replica_count)) = self.stored_cluster_size() else {
            let node_count = requested_node_count.unwrap_or(
                requested_replica_count.map_or(DEFAULT_NODE_COUNT, u64::from).max(DEFAULT_NODE_COUNT),
            );
            let replica_count = requested_replica_count.unwrap_or_else(|| default_replica_count(node_count));
            if node_count < u64::from(replica_count) {
                return Err(Error::TooFewNodes { nodes: node_count, replicas: replica_count });
            }
            return Ok((node_count, replica_count));
        };

        if let Some(requested) = requested_node_count.filter(|&nodes| nodes != stored_node_count) {
            return Err(Error::NodeCountMismatch {
                path: self.path.clone(),
                stored: stored_node_count,
                requested,
            });
        }
        if let Some(requested) = requested_replica_count.filter(|&replicas| replicas != stored_replica_count)
        {
            return Err(Error::ReplicaCountMismatch {
                path: self.path.clone(),
                stored: stored_replica_count,
                requested,
            });
        }
        Ok((stored_node_count, stored_replica_count))
    }

    /// Returns the numbers of nodes and replicas of the previous run, or `None` if no node has data.
    fn stored_cluster_size(&self) -> Option<(u64, u16)> {
        let highest_node_id = (1..=NODE_COUNT_MAX).rfind(|node| self.node_data_path(*node).exists())?;
        // Also count the nodes in the configuration file, because the previous run may have stopped before
        // every node had created its directory.
        let text = std::fs::read_to_string(self.config_path()).unwrap_or_default();
        let config: toml::Table = text.parse().unwrap_or_default();
        let configured_node_count = config.get("node").and_then(toml::Value::as_array).map_or(0, Vec::len);
        let node_count = highest_node_id.max(configured_node_count as u64);
        let replica_count = config.get("cluster").and_then(|cluster| cluster.get("replicas")?.as_integer());
        Some((
            node_count,
            replica_count
                .and_then(|count| count.try_into().ok())
                .unwrap_or_else(|| default_replica_count(node_count)),
        ))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn node_data_path(&self, node: u64) -> PathBuf {
        self.file_path(&format!("node-{node}"))
    }

    pub fn file_path(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    pub fn log_path(&self, node: u64) -> PathBuf {
        self.file_path(&format!("node-{node}.log"))
    }

    pub fn config_path(&self) -> PathBuf {
        self.file_path("cluster.toml")
    }

    /// Returns the path of the file that describes the local randomness beacon, which supplies the random
    /// values for draws. Verifying a draw requires this file.
    pub fn randomness_beacon_info_path(&self) -> PathBuf {
        self.file_path(RANDOMNESS_BEACON_INFO_FILE)
    }

    /// Writes a file that only its owner can read.
    pub fn write(&self, name: &str, text: &str) -> Result<(), Error> {
        let path = self.file_path(name);
        let written = private_files::create_file(&path).and_then(|mut file| file.write_all(text.as_bytes()));
        written.map_err(Error::file(&path))
    }

    /// Writes a token to the file `name` and returns the token. Uses `token_override` if it is set, otherwise
    /// the file's current token, otherwise a random token.
    pub fn ensure_token(&self, name: &str, token_override: Option<String>) -> Result<Secret, Error> {
        let path = self.file_path(name);
        let existing = match token_override {
            None if path.exists() => Some(catalog::text::read(&path).map_err(Error::file(&path))?),
            given => given,
        };
        let token = match existing.as_deref().map(str::trim) {
            Some(token) if !token.is_empty() => Secret::new(token),
            _ => Secret::new(&random_token()),
        };
        let token = token.map_err(|source| Error::InvalidAdminToken { source })?;
        self.write(name, &format!("{}\n", token.expose()))?;
        Ok(token)
    }

    fn clear(&self) -> Result<(), Error> {
        for name in managed_entries().filter(|name| name != LOCK_FILE) {
            let path = self.file_path(&name);
            let remove = if managed_dirs().any(|dir| dir == name) {
                std::fs::remove_dir_all
            } else {
                std::fs::remove_file
            };
            if let Err(source) = remove(&path)
                && source.kind() != std::io::ErrorKind::NotFound
            {
                return Err(Error::File { path, source });
            }
        }
        Ok(())
    }
}

pub(super) fn default_replica_count(node_count: u64) -> u16 {
    node::Config::default_replica_count(usize::try_from(node_count).unwrap_or(usize::MAX))
}

fn managed_dirs() -> impl Iterator<Item = String> {
    (1..=NODE_COUNT_MAX)
        .map(|node| format!("node-{node}"))
        .chain(["provider", CERTIFICATES_DIR, OUTBOX_DIR].map(str::to_owned))
}

fn managed_entries() -> impl Iterator<Item = String> {
    let logs = (1..=NODE_COUNT_MAX).map(|node| format!("node-{node}.log"));
    managed_dirs().chain(logs).chain(MANAGED_FILES.map(str::to_owned))
}

/// Rejects a directory that `up` did not create.
fn check_created_by_up(path: &Path) -> Result<(), Error> {
    let names: Vec<String> = std::fs::read_dir(path)
        .and_then(|dir| dir.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect())
        .map_err(Error::file(path))?;
    let unexpected_entry = names.iter().find(|name| !managed_entries().any(|known| known == name.as_str()));
    // `up` always creates the lock file. If a non-empty directory has none, `up` did not create its files.
    let entry_without_lock_file = names.first().filter(|_| !names.iter().any(|name| name == LOCK_FILE));
    match unexpected_entry.or(entry_without_lock_file) {
        Some(entry) => Err(Error::UnmanagedDirectory { path: path.to_owned(), entry: entry.clone() }),
        None => Ok(()),
    }
}

fn lock(path: &Path) -> Result<File, Error> {
    let lock_path = path.join(LOCK_FILE);
    let file = OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(&lock_path);
    let file = file.map_err(Error::file(&lock_path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Error::DirectoryInUse { path: path.to_owned() }),
        Err(TryLockError::Error(source)) => Err(Error::File { path: lock_path, source }),
    }
}

/// Generates a token with 244 random bits.
pub(crate) fn random_token() -> String {
    format!("{}{}", uuid::Uuid::new_v4().simple(), uuid::Uuid::new_v4().simple())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unmanaged_directory_is_rejected() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("cluster");
        drop(ClusterDir::open(&path, false).expect("a new directory opens"));
        drop(ClusterDir::open(&path, true).expect("the directory reopens"));
        std::fs::write(path.join("thesis.txt"), "years of work").expect("written");
        assert!(matches!(ClusterDir::open(&path, true), Err(Error::UnmanagedDirectory { .. })));
        assert!(path.join("thesis.txt").exists());
    }

    #[test]
    fn size_of_the_previous_run_is_kept() {
        let dir = tempfile::tempdir().expect("a directory");
        let directory = ClusterDir::open(dir.path(), false).expect("opened");
        let size = |nodes, replicas| directory.resolve_cluster_size(nodes, replicas).ok();
        assert_eq!(
            [size(Some(6), None), size(None, Some(5)), size(Some(2), None)],
            [Some((6, 3)), Some((5, 5)), None]
        );
        directory.write("cluster.toml", "[cluster]\nreplicas = 1\n[[node]]\n[[node]]\n").expect("written");
        std::fs::create_dir(directory.file_path("node-1")).expect("created");
        assert_eq!([size(None, None), size(Some(3), None), size(None, Some(3))], [Some((2, 1)), None, None]);
    }

    #[test]
    fn directory_lock_is_exclusive() {
        let dir = tempfile::tempdir().expect("a directory");
        let first = ClusterDir::open(dir.path(), false).expect("opened");
        assert!(matches!(ClusterDir::open(dir.path(), false), Err(Error::DirectoryInUse { .. })));
        drop(first);
        assert!(ClusterDir::open(dir.path(), false).is_ok());
    }

    #[test]
    fn token_persists_until_overridden() {
        let dir = tempfile::tempdir().expect("a directory");
        let directory = ClusterDir::open(dir.path(), false).expect("opened");
        let first = directory.ensure_token("admin.token", None).expect("a token");
        assert_eq!(first.expose().len(), 64);
        assert_eq!(directory.ensure_token("admin.token", None).expect("a token"), first);
        let given = directory.ensure_token("admin.token", Some("mine".to_owned())).expect("a token");
        assert_eq!(given.expose(), "mine");
        assert_eq!(directory.ensure_token("admin.token", None).expect("a token"), given);
        std::fs::write(directory.file_path("admin.token"), b"\xff\xfeo\0k\0\r\0\n\0").expect("written");
        assert_eq!(directory.ensure_token("admin.token", None).expect("UTF-16 is read").expose(), "ok");
    }
}
