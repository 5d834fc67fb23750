//! Records which backup a data directory was restored from, and reports a node that got another.
//!
//! Raft assumes that a shard's replicas start from one state, and nodes that share no shard exchange no entries.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::time::Duration;

use bincode::{Decode, Encode};
use raft::disk::Disk;
use raft::disk::atomic_file::AtomicFile;
use raft::peer::PeerPool;
use raft::types::{LogId, NodeId};
use raft::{data_dir, fatal_exit};
use tokio::time::{Instant, sleep};
use tracing::error;

use crate::base::peer_call::{ANY_SHARD, Call, call};

pub(super) const ORIGIN_FILE: &str = "restored-from";
const MAGIC: [u8; 8] = *b"FLASHRES";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between rounds doubles from the first value to the second, because a node may never answer.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(10);
const REMEDY: &str = "stop all nodes, move their data directories away, and restore the same backup with the same \
     options on each; if the cluster has sold since, see docs/operate/backup.md#if-a-restore-goes-wrong";

call!(pub(crate) RestoreOriginCall = 64: () => Option<RestoreOrigin>);

#[derive(Clone, Debug, Encode, Decode)]
pub struct RestoreOrigin {
    /// Names the backup in messages.
    pub description: String,
    /// Covers the backup's snapshots, and the options that must be equal.
    pub checksum: u32,
    /// The last entry of each shard in the backup.
    pub log_indexes: Vec<u64>,
}

impl RestoreOrigin {
    /// Returns `None` if no restore created `dir`, or a rejoin has replaced its content since. The record only serves
    /// messages, so a damaged one counts as none. Blocks the thread.
    pub fn read(disk: &dyn Disk, dir: &Path) -> Option<RestoreOrigin> {
        let (instance_id, origin) = file(dir).read::<(u128, RestoreOrigin)>(disk).ok()??;
        (data_dir::read_instance_id(disk, dir) == Some(instance_id)).then_some(origin)
    }

    pub(super) fn write(&self, disk: &dyn Disk, dir: &data_dir::DataDir) -> io::Result<()> {
        file(dir.path()).write(disk, &(dir.instance_id().as_u128(), self)).map_err(io::Error::other)
    }

    /// Exits if a leader continues its log of `shard` from within this node's backup. openraft would take the leader's
    /// entries for ones that it has applied. A leader with the same backup has nothing before its end, which is in term 0.
    pub(crate) fn check_leader(&self, shard: u16, after: Option<LogId>) {
        let (Some(&end), Some(after)) = (self.log_indexes.get(usize::from(shard)), after) else { return };

        if after.index < end || (after.index == end && after.leader_id.term > 0) {
            fatal_exit::exit_with_error(&format!(
                "this node was restored from a later backup than the leader of shard {shard}: it has {}; {REMEDY}",
                self.description
            ));
        }
    }

    /// Asks each of `nodes` until it has answered once, and logs those that were restored differently.
    pub(crate) async fn compare(self, mut nodes: BTreeSet<NodeId>, peers: PeerPool) {
        let mut pause = PAUSE_MIN;
        while !nodes.is_empty() {
            sleep(pause).await;
            pause = PAUSE_MAX.min(pause * 2);

            for node in nodes.clone() {
                let deadline = Instant::now() + REQUEST_TIMEOUT;
                let Ok(origin) = RestoreOriginCall::send(&peers, node, ANY_SHARD, &(), deadline).await else {
                    continue;
                };
                nodes.remove(&node);

                if let Some(other) = origin.filter(|other| other.checksum != self.checksum) {
                    error!(
                        "the nodes were restored from different backups, so orders may be missing and stock may be \
                         wrong: this node has {}, and node {node} has {}; {REMEDY}",
                        self.description, other.description
                    );
                }
            }
        }
    }
}

fn file(dir: &Path) -> AtomicFile {
    AtomicFile { magic: MAGIC, path: dir.join(ORIGIN_FILE) }
}
