//! Shard snapshots for backups, covering every write acknowledged before the request.

use std::time::Duration;

use engine::ShardId;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::Instant;

use super::{Node, Report};
use crate::blocking;
use crate::snapshot::SnapshotFile;

/// Interval between checks for the finished snapshot.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Interval between snapshot triggers until a snapshot covers the required index.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// Error taking a snapshot for a backup.
#[derive(Debug, thiserror::Error)]
pub enum NoSnapshot {
    /// The shard does not exist.
    #[error("no such shard")]
    NoShard,
    /// Fewer than a quorum of members reported their last log index.
    #[error("cannot reach a quorum of the shard's members")]
    NoMajority,
    /// This node did not apply and snapshot the required entries before the deadline.
    #[error("this node did not catch up with the shard's log in time")]
    Late,
    /// The snapshot could not be triggered or read.
    #[error("{0}")]
    Unreadable(String),
}

impl Node {
    /// Returns a snapshot of `shard` at a committed index that includes every write acknowledged before this
    /// call.
    ///
    /// Writes the shard's state to disk unless the current snapshot is already up to date.
    ///
    /// # Errors
    /// See [`BackupSnapshotError`].
    pub async fn snapshot(&self, shard: ShardId, deadline: Instant) -> Result<SnapshotFile, NoSnapshot> {
        let replica = self.replicas.get(usize::from(shard.0)).ok_or(NoSnapshot::NoShard)?;
        let reports = self.reports(shard, false, None).await;
        // Every quorum includes a node whose log has all acknowledged entries.
        if !replica.roster.get().is_majority(&reports.iter().map(|report| report.node).collect()) {
            return Err(NoSnapshot::NoMajority);
        }
        let needed = reports.iter().map(|Report { last_log_index, .. }| *last_log_index).max().unwrap_or(0);
        let covered = || replica.raft.metrics().borrow_watched().snapshot.map_or(0, |last| last.index);
        let _waits = self.snapshots.haste().wait();
        let mut asked: Option<Instant> = None;
        while covered() < needed {
            if Instant::now() >= deadline {
                return Err(NoSnapshot::Late);
            }
            // Trigger repeatedly: a snapshot already in progress may not cover the required index.
            let is_due = asked.is_none_or(|asked| asked.elapsed() >= ASK_EVERY);
            if is_due && replica.stats.applied_index() >= needed {
                let asking = replica.raft.trigger().snapshot().await;
                asking.map_err(|fatal| NoSnapshot::Unreadable(fatal.to_string()))?;
                asked = Some(Instant::now());
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        let snapshots = self.snapshots.clone();
        let current = blocking::run(move || snapshots.current(shard)).await;
        let current = current.map_err(|error| NoSnapshot::Unreadable(error.to_string()))?;
        let current = current.map_err(|error| NoSnapshot::Unreadable(error.to_string()))?;
        current.ok_or(NoSnapshot::Late)
    }
}
