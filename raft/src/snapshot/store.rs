//! A node's snapshot store.

use std::path::Path;
use std::sync::Arc;

use primitives::ShardId;

use super::directory::SnapshotDirectory;
use super::error::Error;
use super::file::SnapshotFile;
use super::writer::SnapshotWriter;
use crate::disk::Disk;
use crate::io_throttle::{IoThrottle, ThrottleBypass};
use crate::types::SnapshotMeta;

/// A node's snapshots, with at most one current file per shard. Clones share the store.
#[derive(Clone)]
pub struct SnapshotStore {
    directory: Arc<SnapshotDirectory>,
    throttle_bypass: ThrottleBypass,
}

impl SnapshotStore {
    /// Opens the store in `dir`, creating the directory if needed and removing temporary files left by an
    /// earlier run.
    ///
    /// The caller must have exclusive use of the directory; see [`crate::data_dir::DataDir`].
    pub fn open(disk: Arc<dyn Disk>, dir: &Path) -> Result<SnapshotStore, Error> {
        Ok(SnapshotStore {
            directory: Arc::new(SnapshotDirectory::open(disk, dir)?),
            throttle_bypass: ThrottleBypass::default(),
        })
    }

    pub fn dir(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the handle that disables write throttling while a snapshot is needed urgently.
    pub fn throttle_bypass(&self) -> &ThrottleBypass {
        &self.throttle_bypass
    }

    /// Starts writing a snapshot of `shard`. Several snapshots can be written concurrently.
    pub fn create(&self, shard: ShardId, meta: SnapshotMeta) -> Result<SnapshotWriter, Error> {
        SnapshotWriter::new(Arc::clone(&self.directory), shard, meta)
    }

    /// Returns the current snapshot of `shard`, if any.
    ///
    /// The first call for a shard blocks while it verifies the whole file, which takes about one second per
    /// gigabyte. Later calls return the cached handle.
    ///
    /// # Errors
    /// Fails on an I/O error or if the snapshot is corrupt. A corrupt snapshot cannot be ignored, because the
    /// log entries that it covers have been purged.
    pub fn current(&self, shard: ShardId) -> Result<Option<SnapshotFile>, Error> {
        self.directory.current_snapshot(shard)
    }

    /// Reads the current snapshot of `shard` again, with blocking I/O. [`SnapshotStore::damage`] has the result.
    pub fn verify(&self, shard: ShardId, throttle: &mut IoThrottle) {
        if let Ok(Some(file)) = self.current(shard) {
            file.verify(&*self.directory.disk, shard, throttle);
        }
    }

    /// Describes each current snapshot that is known to be damaged. Blocks while one is being replaced.
    pub fn damage(&self) -> Vec<(ShardId, String)> {
        let snapshots = self.directory.open_snapshots().into_iter();
        snapshots.filter_map(|(shard, file)| Some((shard, file.damage()?))).collect()
    }

    /// Durably removes the snapshot of `shard`. Snapshots of that shard that are being written will fail to
    /// finish.
    pub fn remove(&self, shard: ShardId) -> Result<(), Error> {
        self.directory.remove_shard_files(shard)
    }
}
