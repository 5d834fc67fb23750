//! Keeps a file with this node's knowledge of the cluster's nodes and shards. After a restart, the file lets
//! a node with an outdated configuration find the cluster. It also prevents the node from bootstrapping a
//! shard's Raft group a second time.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use raft::blocking;
use raft::disk::Disk;
use raft::disk::atomic_file::{self, AtomicFile};
use raft::types::NodeId;
use tokio::time::sleep;
use tracing::warn;

use super::ClusterView;
use crate::cluster::membership::layout::ClusterLayout;

const MAGIC: [u8; 8] = *b"FLASHDIR";
const FILE_NAME: &str = "directory";
/// Pause between writes, so that one write covers the changes of many shards.
const WRITE_PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
pub(crate) struct StoredClusterView {
    /// Peer address of each other node.
    pub(super) peer_addresses: BTreeMap<NodeId, String>,
    /// Shards whose Raft groups have been bootstrapped.
    pub(super) existing_shards: BTreeSet<u16>,
    pub(super) layout: Option<ClusterLayout>,
}

#[derive(Clone)]
pub(super) struct ClusterViewStore {
    disk: Arc<dyn Disk>,
    file: AtomicFile,
}

impl ClusterViewStore {
    pub(super) fn new(disk: Arc<dyn Disk>, data_dir: &Path) -> ClusterViewStore {
        ClusterViewStore { disk, file: AtomicFile { magic: MAGIC, path: data_dir.join(FILE_NAME) } }
    }

    pub(super) fn read(&self) -> io::Result<StoredClusterView> {
        self.file.read(&*self.disk).map(Option::unwrap_or_default).map_err(|error| {
            let is_corrupt = matches!(error, atomic_file::Error::Corrupt { .. });
            let message = format!(
                "{error}; this file caches the cluster's layout: list the current nodes in the configuration, \
                 then delete the file"
            );
            io::Error::new(if is_corrupt { io::ErrorKind::InvalidData } else { io::ErrorKind::Other }, message)
        })
    }

    async fn write(&self, stored: StoredClusterView) -> io::Result<()> {
        let store = self.clone();
        blocking::run(move || store.file.write(&*store.disk, &stored)).await?.map_err(io::Error::other)
    }
}

/// Records in a new data directory that every shard's Raft group already exists. Blocks the thread.
pub(crate) fn mark_all_shards_existing(
    disk: Arc<dyn Disk>,
    data_dir: &Path,
    shard_count: u16,
    peer_addresses: BTreeMap<NodeId, String>,
) -> io::Result<()> {
    let ClusterViewStore { disk, file } = ClusterViewStore::new(disk, data_dir);
    let stored =
        StoredClusterView { peer_addresses, existing_shards: (0..shard_count).collect(), layout: None };
    file.write(&*disk, &stored).map_err(io::Error::other)
}

impl ClusterView {
    /// Returns the disk through which this node reaches its data directory.
    pub fn disk(&self) -> Arc<dyn Disk> {
        Arc::clone(&self.store.disk)
    }

    /// Rewrites the file whenever the stored part of the view changes.
    pub(super) async fn persist_changes(&self) {
        let mut changes = self.watch_changes();
        let mut last_written_view = self.stored_at_startup.clone();
        loop {
            if let Some(stored) = self.to_stored().filter(|stored| *stored != last_written_view) {
                if let Err(error) = self.store.write(stored.clone()).await {
                    warn!(%error, "cannot save the cluster's layout; retrying");
                    sleep(RETRY_PAUSE).await;
                    continue;
                }
                last_written_view = stored;
            }
            sleep(WRITE_PAUSE).await;
            changes.changed().await.expect("the cluster view owns the sender");
        }
    }

    /// Returns the content for the file, or `None` if the node's own Raft logs already contain all of it.
    fn to_stored(&self) -> Option<StoredClusterView> {
        let own_id = self.config.node;
        let layout = self.layout();
        let shards = || self.replicas.slots().iter().map(|slot| slot.shard);
        let known_shards = Vec::from_iter(shards().filter(|&shard| self.is_raft_group_known(shard)));
        if layout.is_none() && known_shards.iter().all(|&shard| self.members(shard).contains(own_id)) {
            return None;
        }
        // Start from the addresses that the file held at startup. Just after a restart, no peer has confirmed
        // its address yet, and the new file would otherwise lose them.
        let mut peer_addresses = self.stored_at_startup.peer_addresses.clone();
        peer_addresses
            .extend(self.nodes().into_iter().filter_map(|node| Some((node, self.peers.address(node)?))));
        let retired_nodes = self.peer_registry.retired_nodes();
        peer_addresses.retain(|node, _| !retired_nodes.contains(node));
        let existing_shards = known_shards.into_iter().map(|shard| shard.0).collect();
        Some(StoredClusterView { peer_addresses, existing_shards, layout: layout.as_deref().cloned() })
    }
}

#[cfg(test)]
mod tests {
    use raft::disk::SimDisk;

    use super::*;

    /// A file in format 1, which later releases must be able to read. Its `layout` is `None`, because the
    /// peer protocol's tests already cover the encoding of `ClusterLayout`.
    const FORMAT_1_FILE_BYTES: &[u8] =
        b"FLASHDIR\xc4\x7a\x75\x8a\x01\x01\xfb\x2c\x01\x03\x63\x3a\x31\x02\x00\x01\x00";

    #[tokio::test]
    async fn written_file_matches_format_1_bytes() {
        let (disk, data_dir) = (SimDisk::new(), Path::new("/data"));
        let store = ClusterViewStore::new(disk.process_handle(), data_dir);
        store.disk.create_dir(data_dir).expect("created");
        mark_all_shards_existing(disk.process_handle(), data_dir, 2, BTreeMap::new()).expect("written");
        let stored = StoredClusterView {
            peer_addresses: [(300, "c:1".to_owned())].into(),
            ..store.read().expect("readable")
        };
        store.write(stored.clone()).await.expect("written");
        assert_eq!(disk.contents(&data_dir.join("directory")), FORMAT_1_FILE_BYTES);
        assert_eq!(store.read().expect("readable"), stored);
    }
}
