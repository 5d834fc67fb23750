//! Makes a snapshot that is due by the log's size wait for the end of a burst. The snapshots of erasures and
//! backups are requested from Raft directly, so they never wait.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use raft::blocking;
use raft::disk::Disk;
use raft::members::SharedMembership;

use super::trigger::SnapshotTrigger;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const CHECK_COUNT_MAX: u32 = 60;
/// Log growth between two checks that counts as a burst: about 15,000 holds.
const BURST_BYTES_MIN: u64 = 1 << 20;
/// Free space for the writes until the next check.
const FREE_BYTES_MIN: u64 = 1 << 30;
/// Free space in log segments. It is well above the level at which the journal drops events early.
const FREE_SEGMENTS_MIN: u64 = 8;

#[derive(Clone)]
pub(crate) struct SnapshotPostponement {
    pub(crate) membership: SharedMembership,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) data_dir: PathBuf,
    pub(crate) shard_count: u16,
    pub(crate) segment_bytes: u32,
}

impl SnapshotPostponement {
    /// Waits until the burst is over, or the snapshot may wait no longer. The caller enforces
    /// [`SnapshotTrigger::is_overdue`], which cannot wait for the next check.
    pub(crate) fn wait(self, trigger: &SnapshotTrigger) -> impl Future<Output = ()> + use<> {
        let log_bytes = trigger.watch_log_bytes();
        let last_snapshot_bytes = trigger.last_snapshot_bytes();
        async move {
            for _ in 0..CHECK_COUNT_MAX {
                let bytes_before = *log_bytes.borrow();
                // A hold takes up to twice as much space in a snapshot as in the log.
                if self.has_joining_replica()
                    || !self.has_space_for(last_snapshot_bytes + 2 * bytes_before).await
                {
                    return;
                }

                tokio::time::sleep(CHECK_INTERVAL).await;
                if *log_bytes.borrow() < bytes_before + BURST_BYTES_MIN {
                    return;
                }
            }
        }
    }

    /// A joining replica must replay all log after the snapshot that it receives.
    fn has_joining_replica(&self) -> bool {
        let members = self.membership.get();
        members.is_joint() || members.nodes().any(|node| !members.is_voter(node))
    }

    /// Assumes that every shard waits with a snapshot of this size.
    async fn has_space_for(&self, snapshot_bytes: u64) -> bool {
        let margin_bytes = FREE_BYTES_MIN + FREE_SEGMENTS_MIN * u64::from(self.segment_bytes);
        let needed_bytes = margin_bytes + snapshot_bytes * u64::from(self.shard_count);

        let disk = Arc::clone(&self.disk);
        let dir = self.data_dir.clone();
        let free = blocking::run(move || disk.available_space(&dir)).await;
        matches!(free, Ok(Ok(Some(free_bytes))) if free_bytes >= needed_bytes)
    }
}

#[cfg(test)]
mod tests {
    use engine::ShardId;
    use raft::disk::SimDisk;
    use raft::members::Members;
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Returns how many seconds a snapshot waits in a burst of `burst_seconds`. `change` happens in the third.
    async fn seconds_waited(burst_seconds: u32, change: impl Fn(&SimDisk, &SharedMembership)) -> u64 {
        let disk = SimDisk::new();
        disk.report_available_space(100 << 30);
        let membership = SharedMembership::new(Members::from_config([(1, String::new())].into()));
        let postponement = SnapshotPostponement {
            membership: membership.clone(),
            disk: disk.process_handle(),
            data_dir: "/".into(),
            shard_count: 3,
            segment_bytes: 64 << 20,
        };
        let mut trigger = SnapshotTrigger::new(0, 1 << 30, 8, ShardId(0));

        let started_at = Instant::now();
        let wait = postponement.wait(&trigger);
        let timed_wait = async {
            wait.await;
            started_at.elapsed().as_secs()
        };
        let burst = async {
            sleep(CHECK_INTERVAL / 2).await;
            for second in 1..=burst_seconds {
                trigger.record_applied(BURST_BYTES_MIN);
                if second == 3 {
                    change(&disk, &membership);
                }
                sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::join!(timed_wait, burst).0
    }

    #[tokio::test(start_paused = true)]
    async fn snapshot_waits_for_the_end_of_a_burst_but_at_most_a_minute() {
        for (burst_seconds, expected) in [(0, 1), (10, 11), (100, 60)] {
            assert_eq!(seconds_waited(burst_seconds, |_, _| {}).await, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn short_disk_ends_the_wait() {
        assert_eq!(seconds_waited(10, |disk, _| disk.report_available_space(4 << 30)).await, 3);
    }

    #[tokio::test(start_paused = true)]
    async fn joining_replica_ends_the_wait() {
        let add_learner = |_: &SimDisk, membership: &SharedMembership| {
            let mut members = membership.get();
            members.addresses.insert(2, String::new());
            membership.set(members);
        };
        assert_eq!(seconds_waited(10, add_learner).await, 3);
    }
}
