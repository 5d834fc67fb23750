//! Tombstones: what a node remembers about a shard's replica after deleting it.
//!
//! Raft assumes that a member never forgets its log. A stale member that missed some membership changes may
//! still count this node as a voter. With an empty log, this node would vote for that member, so the two
//! could form a quorum of the old membership and overwrite committed entries. The tombstone keeps the last
//! log id, so that the node can refuse such a vote. The node's Raft vote is not part of the tombstone: it
//! stays in the log store.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use primitives::ShardId;

use crate::disk::Disk;
use crate::disk::atomic_file::{self, AtomicFile};
use crate::types::LogId;
use crate::{operator_advice, wire_types};

const DIR_NAME: &str = "tombstones";
const MAGIC: [u8; 8] = *b"FLASHTOM";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tombstone {
    /// The newest log entry of the deleted replica. If this node has deleted several replicas of the shard,
    /// it is the newest entry that any of them had.
    pub last_log_id: Option<LogId>,
    /// The log index of a committed membership entry that excludes this node. That entry comes after the
    /// node's last acknowledgement of an entry.
    pub removal_index: u64,
    /// Whether the shard's data on disk belongs to a replica that was opened after the deletion. If not, the
    /// data is left over from the deleted replica and must be removed.
    pub is_reopened: bool,
}

impl Tombstone {
    /// Returns whether the deleted replica's log would have allowed a vote for a candidate with this log.
    pub fn allows_vote_for(&self, candidate_last_log_id: Option<LogId>) -> bool {
        candidate_last_log_id >= self.last_log_id
    }

    /// Returns whether the membership entry `log_id` is newer than this node's removal. If this node gets a
    /// replica of the shard again, that replica replays older membership entries, which may list this node.
    /// Those entries must not make the replica start an election or serve requests.
    pub fn is_membership_after_removal(&self, log_id: Option<LogId>) -> bool {
        log_id > self.last_log_id && log_id.is_some_and(|log_id| log_id.index > self.removal_index)
    }

    /// Returns whether the log entry at `index` was deleted with the replica, rather than lost.
    pub fn covers_index(&self, index: u64) -> bool {
        self.last_log_id.is_some_and(|last| index <= last.index)
    }
}

/// The stored form of a [`Tombstone`].
type StoredTombstone = (Option<wire_types::LogId>, u64, bool);

/// A node's tombstones, one file per shard. All methods block.
#[derive(Clone)]
pub struct TombstoneStore {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
}

impl TombstoneStore {
    pub fn new(disk: Arc<dyn Disk>, data_dir: &Path) -> TombstoneStore {
        TombstoneStore { disk, dir: data_dir.join(DIR_NAME) }
    }

    /// Reads all tombstones. They are durable when this returns.
    pub fn load(&self) -> io::Result<BTreeMap<ShardId, Tombstone>> {
        let names = match self.disk.list(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeMap::new()),
            names => names?,
        };
        // The previous process may have exited after renaming a file into place but before syncing the
        // directory.
        self.disk.sync_dir(&self.dir)?;
        let mut tombstones = BTreeMap::new();
        for shard in names.iter().filter_map(|name| name.parse().ok()).map(ShardId) {
            let stored =
                self.shard_file(shard).read::<StoredTombstone>(&*self.disk).map_err(|error| match error {
                    atomic_file::Error::Corrupt { .. } => io::Error::new(
                        io::ErrorKind::InvalidData,
                        format!("{error}; {}", operator_advice::CORRUPT_FILES_ADVICE),
                    ),
                    atomic_file::Error::Io { .. } => io::Error::other(error),
                })?;
            tombstones.extend(stored.map(|(last_log_id, removal_index, is_reopened)| {
                (shard, Tombstone { last_log_id: last_log_id.map(Into::into), removal_index, is_reopened })
            }));
        }
        Ok(tombstones)
    }

    /// Durably replaces the tombstone of `shard`. After an error, a restart may find either version.
    pub fn save(&self, shard: ShardId, tombstone: Tombstone) -> io::Result<()> {
        let Tombstone { last_log_id, removal_index, is_reopened } = tombstone;
        let stored: StoredTombstone = (last_log_id.map(Into::into), removal_index, is_reopened);
        self.disk.create_dir(&self.dir)?;
        self.shard_file(shard).write(&*self.disk, &stored).map_err(io::Error::other)
    }

    fn shard_file(&self, shard: ShardId) -> AtomicFile {
        AtomicFile { magic: MAGIC, path: self.dir.join(shard.0.to_string()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;
    use crate::types::LeaderId;

    /// A tombstone file in version 1 of the format. Later releases must still be able to read it.
    const FORMAT_1_FILE_CONTENTS: &[u8] =
        b"FLASHTOM\x46\x9d\xc4\x5d\x01\x01\x04\x02\xfb\x2c\x01\xfb\x2d\x01\x01";

    #[test]
    fn file_encoding_is_stable() {
        let disk = SimDisk::new();
        let store = TombstoneStore::new(disk.process_handle(), Path::new("/data"));
        let last_log_id = Some(LogId { leader_id: LeaderId { term: 4, node_id: 2 }, index: 300 });
        let tombstone = Tombstone { last_log_id, removal_index: 301, is_reopened: true };
        store.save(ShardId(513), tombstone).expect("saved");
        assert_eq!(disk.contents(Path::new("/data/tombstones/513")), FORMAT_1_FILE_CONTENTS);
        assert_eq!(store.load().expect("readable"), BTreeMap::from([(ShardId(513), tombstone)]));
    }
}
