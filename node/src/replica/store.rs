//! Deletes a replica's data so that a crash at any point leaves either all of the data or a tombstone (a
//! durable record of the deletion).

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use openraft::storage::RaftLogStorage;
use raft::blocking;
use raft::disk::Disk;
use raft::snapshot::SnapshotStore;
use raft::tombstone::{Tombstone, TombstoneStore};
use raft::types::Vote;

use crate::replica::replicas::ReplicaSlot;
use crate::storage::event_journal;
use crate::storage::order_archive::Archive;

/// The stored data of all replicas in a data directory. Every method requires that the replica in the given
/// [`ReplicaSlot`] is closed.
pub(crate) struct ReplicaStore {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) data_dir: PathBuf,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) archive: Archive,
}

impl ReplicaStore {
    /// Loads the tombstones into `slots`, and completes the deletions that a crash interrupted.
    pub(crate) async fn recover(&self, slots: &[ReplicaSlot]) -> io::Result<()> {
        let tombstones = self.tombstone_store().load()?;
        for slot in slots {
            slot.tombstone.send_replace(tombstones.get(&slot.shard).copied());
            if slot.is_deleted() {
                self.remove_data(slot).await?;
            }
            raise_vote_to_tombstone(slot).await?;
        }
        Ok(())
    }

    /// Deletes the replica. `removal_index` is the log index of a committed Raft membership that excludes
    /// this node. After an error, do not use the data, and call [`ReplicaStore::finish_deletion`] to retry.
    pub(crate) async fn delete(&self, slot: &ReplicaSlot, removal_index: u64) -> io::Result<()> {
        let old_tombstone_last_log_id = slot.tombstone.borrow().and_then(|earlier| earlier.last_log_id);
        // Read the snapshot's last log id too. Just after a snapshot is installed, it can be ahead of the
        // log's last id.
        let snapshots = self.snapshots.clone();
        let shard = slot.shard;
        let snapshot = blocking::run(move || snapshots.current(shard)).await?.map_err(io::Error::other)?;
        let snapshot_last_log_id = snapshot.and_then(|file| file.meta().last_log_id);
        let last_log_id = slot.log.last_log_id().max(snapshot_last_log_id).max(old_tombstone_last_log_id);
        #[cfg(feature = "simulation")]
        crate::replica::simulation::on_replica_deleted(shard);
        // Set the tombstone in memory before saving it, because a failed write may still reach the disk.
        slot.tombstone.send_replace(Some(Tombstone { last_log_id, removal_index, is_reopened: false }));
        self.finish_deletion(slot).await
    }

    /// Saves the tombstone and removes the data. Does nothing unless the replica is deleted.
    pub(crate) async fn finish_deletion(&self, slot: &ReplicaSlot) -> io::Result<()> {
        let Some(tombstone) = slot.tombstone().filter(|tombstone| !tombstone.is_reopened) else {
            return Ok(());
        };
        self.save_tombstone(slot, tombstone).await?;
        self.remove_data(slot).await
    }

    /// Prepares for a new replica of a shard whose earlier replica was deleted. Finishes the deletion and
    /// marks the tombstone as reopened, so that a restart does not remove the new replica's data.
    pub(crate) async fn prepare_to_open(&self, slot: &ReplicaSlot) -> io::Result<()> {
        let Some(tombstone) = slot.tombstone().filter(|tombstone| !tombstone.is_reopened) else {
            return Ok(());
        };
        self.finish_deletion(slot).await?;
        let reopened = Tombstone { is_reopened: true, ..tombstone };
        self.save_tombstone(slot, reopened).await?;
        slot.tombstone.send_replace(Some(reopened));
        Ok(())
    }

    async fn save_tombstone(&self, slot: &ReplicaSlot, tombstone: Tombstone) -> io::Result<()> {
        let tombstones = self.tombstone_store();
        let shard = slot.shard;
        blocking::run(move || tombstones.save(shard, tombstone)).await?
    }

    async fn remove_data(&self, slot: &ReplicaSlot) -> io::Result<()> {
        slot.log.reset().await?;
        let disk = Arc::clone(&self.disk);
        let data_dir = self.data_dir.clone();
        let shard = slot.shard;
        let snapshots = self.snapshots.clone();
        let removal = blocking::run(move || {
            snapshots.remove(shard).map_err(io::Error::other)?;
            event_journal::remove(&*disk, &data_dir, shard)
        });
        removal.await??;
        self.archive.remove_shard(shard).await
    }

    fn tombstone_store(&self) -> TombstoneStore {
        TombstoneStore::new(Arc::clone(&self.disk), &self.data_dir)
    }
}

/// A directory that a rejoin has created has tombstones, but no votes. It must not follow a leader from before them, which
/// would count it as the node's old directory.
async fn raise_vote_to_tombstone(slot: &ReplicaSlot) -> io::Result<()> {
    let Some(last_log_id) = slot.tombstone().and_then(|tombstone| tombstone.last_log_id) else {
        return Ok(());
    };
    if slot.log.vote().is_some_and(|vote| vote.leader_id >= last_log_id.leader_id) {
        return Ok(());
    }

    slot.log.clone().save_vote(&Vote { leader_id: last_log_id.leader_id, committed: false }).await
}
