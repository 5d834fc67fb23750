//! Keeps a backup from taking the disk space that the node needs, because a node with a full disk exits.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use backups::Error;
use config::backup::Location;
use raft::disk::{Disk, RealDisk};

/// Twice the free space at which the journal starts to drop events early.
const KEPT_SEGMENT_COUNT: u64 = 8;
/// The log grows by a snapshot's size, the next snapshot is written beside the old one, and a backup copies it.
const KEPT_SNAPSHOT_COUNT: u64 = 3;
/// How much two readings of one pool's free space may differ.
const SAME_POOL_TOLERANCE_BYTES: u64 = 1 << 20;

/// All methods block. They let a write pass if the free space is unknown.
pub(super) struct Room {
    data_dir: PathBuf,
    backup_dir: Option<PathBuf>,
    segment_bytes: u64,
}

impl Room {
    pub(super) fn new(config: &node::Config, location: &Location) -> Room {
        let backup_dir = match location {
            Location::Directory(dir) => Some(dir.clone()),
            Location::S3(_) => None,
        };
        Room { data_dir: config.data_dir.clone(), backup_dir, segment_bytes: config.segment_bytes.into() }
    }

    /// Checks that the backup's location can take `bytes` more. Only the node's own disk has a limit.
    pub(super) fn check_upload(&self, bytes: u64) -> Result<(), Error> {
        let Some(dir) = &self.backup_dir else { return Ok(()) };
        let Some(free_bytes) = self.free_bytes_if_shared(dir) else { return Ok(()) };

        let kept_bytes =
            KEPT_SEGMENT_COUNT * self.segment_bytes + KEPT_SNAPSHOT_COUNT * self.snapshot_bytes();
        if free_bytes >= kept_bytes.saturating_add(bytes) {
            return Ok(());
        }
        Err(Error::NoRoom(format!(
            "{} shares the node's disk, which has {} MiB free, and the node needs {} MiB of that; set `backup.url` to \
             another disk or to S3, free some space, or lower `backup.keep`",
            dir.display(),
            free_bytes >> 20,
            kept_bytes.div_ceil(1 << 20)
        )))
    }

    /// Checks that the data directory can take the temporary copy of a snapshot. The limit is low, because the copy
    /// is brief, and a node whose disk is almost full needs a backup most.
    pub(super) fn check_copy(&self, bytes: u64) -> Result<(), Error> {
        match free_bytes(&self.data_dir) {
            Some(free_bytes) if free_bytes < bytes.saturating_add(bytes.min(self.segment_bytes)) => {
                Err(Error::NoRoom(format!(
                    "{} has {} MiB free, which is too little for the log and a copy of a snapshot of {} MiB; free some \
                     space, or enlarge the volume",
                    self.data_dir.display(),
                    free_bytes >> 20,
                    bytes.div_ceil(1 << 20)
                )))
            }
            _ => Ok(()),
        }
    }

    /// Returns the node's free space if files in `dir` reduce it.
    fn free_bytes_if_shared(&self, dir: &Path) -> Option<u64> {
        let device = |dir: &Path| fs::metadata(dir).ok().map(|metadata| metadata.dev());
        let own_bytes = free_bytes(&self.data_dir)?;

        // Btrfs subvolumes and ZFS datasets are separate devices that draw on one pool.
        let is_same_pool = own_bytes.abs_diff(free_bytes(dir)?) <= SAME_POOL_TOLERANCE_BYTES;
        (is_same_pool || device(dir)? == device(&self.data_dir)?).then_some(own_bytes)
    }

    fn snapshot_bytes(&self) -> u64 {
        let files = fs::read_dir(self.data_dir.join("snapshots")).into_iter().flatten().flatten();
        files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
    }
}

fn free_bytes(dir: &Path) -> Option<u64> {
    RealDisk.available_space(dir).ok()?
}
