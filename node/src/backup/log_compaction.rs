//! Compacts the logs after erasures and on an operator's request, so that erased buyers leave the disks of an idle cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::{DurationMillis, Shard, ShardId, UnixMillis};
use futures_util::future::{BoxFuture, join_all};
use openraft::async_runtime::watch::WatchReceiver;
use raft::blocking;
use raft::disk::Disk;
use raft::disk::atomic_file::AtomicFile;
use raft::log::LogHandle;
use raft::types::NodeId;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::warn;

use crate::backup::Backups;
use crate::base::COMPACTED_FILE;
use crate::base::call_error::CallError;
use crate::cluster::reservation_attempt_counts::AttemptCountsReader;
use crate::reads::remote::RemoteRead;
use crate::replica::Replica;
use crate::replica::shard::clock::ClockReading;

const MAGIC: [u8; 8] = *b"FLASHCMP";
/// A compaction waits for such an interval without a burst and, at first, without another erasure.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// The attempts and events in one interval that count as a burst.
const BURST_COUNT_MIN: u64 = 500;
/// A compaction does not start if a sale opens within this time.
const OPENING_MARGIN: DurationMillis = DurationMillis::from_secs(120);
/// The least time between two compactions, and the longest that a series of erasures postpones one.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(600);
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(300);
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// Twice the free space at which the journal starts to drop events early.
const FREE_SEGMENTS_MIN: u64 = 8;

/// The sequence number of the last erasure in each of this node's replicas that has one.
type LastErasures = BTreeMap<ShardId, u64>;

impl Backups {
    /// Never returns.
    pub(crate) async fn compact_after_erasures(self, log: LogHandle, attempts: AttemptCountsReader) {
        let mut compacted = None;

        loop {
            let erasures = self.last_erasures().await;
            if !erasures.is_empty() && compacted.is_none() {
                compacted = Some(
                    self.on_file(|disk, file| file.read::<LastErasures>(disk).ok()?)
                        .await
                        .unwrap_or_default(),
                );
            }
            if erasures
                .iter()
                .all(|(shard, last)| compacted.as_ref().and_then(|it| it.get(shard)) == Some(last))
            {
                sleep(CHECK_INTERVAL).await;
                continue;
            }

            let erasures = self.wait_for_calm(erasures, &attempts).await;
            if let Err(error) = self.compact_if_there_is_room(&log).await {
                warn!("the log still has erased buyers, because it cannot be compacted: {error}");
                sleep(RETRY_INTERVAL).await;
                continue;
            }

            compacted = Some(erasures.clone());
            self.on_file(move |disk, file| file.write(disk, &erasures).ok()).await;
            sleep(COMPACTION_INTERVAL).await;
        }
    }

    /// A failure only costs another compaction.
    async fn on_file<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Disk, AtomicFile) -> Option<T> + Send + 'static,
    ) -> Option<T> {
        let disk = self.cluster_view.disk();
        let file = AtomicFile { magic: MAGIC, path: self.config.data_dir.join(COMPACTED_FILE) };
        blocking::run(move || work(&*disk, file)).await.ok()?
    }

    async fn last_erasures(&self) -> LastErasures {
        let mut sequences = LastErasures::new();
        for replica in self.replicas.open_replicas() {
            let erasures = self.replicas.inspect_shard(replica.shard, Shard::erased_buyers).await;
            sequences
                .extend(erasures.filter(|it| !it.is_empty()).map(|it| (replica.shard, it.last_sequence())));
        }
        sequences
    }

    /// Returns the erasures that a compaction then covers.
    async fn wait_for_calm(
        &self,
        mut erasures: LastErasures,
        attempts: &AttemptCountsReader,
    ) -> LastErasures {
        let overdue_at = Instant::now() + COMPACTION_INTERVAL;
        let mut count = self.activity_count(attempts).await;

        loop {
            sleep(CHECK_INTERVAL).await;
            let earlier_count = std::mem::replace(&mut count, self.activity_count(attempts).await);
            let earlier_erasures = std::mem::replace(&mut erasures, self.last_erasures().await);

            // A replica that moves would have to start again from a new snapshot.
            let is_changing = self.cluster_view.layout().is_some_and(|layout| layout.active_change.is_some());
            let is_calm = count.abs_diff(earlier_count) < BURST_COUNT_MIN && !is_changing;
            let is_due = erasures == earlier_erasures || Instant::now() >= overdue_at;
            if is_calm && is_due && !self.is_sale_about_to_open().await {
                return erasures;
            }
        }
    }

    async fn is_sale_about_to_open(&self) -> bool {
        let soon = UnixMillis(ClockReading::now().wall_ms).after(OPENING_MARGIN);
        for replica in self.replicas.open_replicas() {
            let has_opening = move |shard: &Shard| !shard.work_due_by(soon).opening.is_empty();
            if self.replicas.inspect_shard(replica.shard, has_opening).await == Some(true) {
                return true;
            }
        }
        false
    }

    /// Counts the whole cluster's attempts, because a refused one leaves no event, and may come through another node.
    async fn activity_count(&self, attempts: &AttemptCountsReader) -> u64 {
        let nodes = attempts.collect(&self.cluster_view).await.into_values().flatten();
        let attempt_count: u64 = nodes.flat_map(|node| node.counts_by_outcome.into_values()).sum();
        let replicas = self.replicas.open_replicas();
        attempt_count
            + replicas.iter().map(|replica| *replica.stats.watch_event_sequence().borrow()).sum::<u64>()
    }

    async fn compact_if_there_is_room(&self, log: &LogHandle) -> Result<(), String> {
        // A snapshot is written beside the old one. A hold takes up to twice as much space there as in the log.
        let replicas = self.replicas.open_replicas();
        let snapshots =
            replicas.iter().map(|replica| replica.stats.snapshot_bytes() + 2 * replica.stats.log_bytes());
        let needed = snapshots.sum::<u64>() + FREE_SEGMENTS_MIN * u64::from(self.config.segment_bytes);

        let disk = self.cluster_view.disk();
        let dir = self.config.data_dir.clone();
        if let Ok(Ok(Some(free))) = blocking::run(move || disk.available_space(&dir)).await
            && free < needed
        {
            return Err(format!("that needs {} MiB of free space; free some", needed.div_ceil(1 << 20)));
        }

        let deadline = Instant::now() + COMPACTION_TIMEOUT;
        let result = timeout_at(deadline, self.compact_local_log(log, deadline)).await;
        result.unwrap_or_else(|_| Err("it took too long".to_owned()))
    }

    /// Removes the entries acknowledged so far from every node's log files, and returns each node's result.
    /// That includes gateways, which may once have held replicas.
    pub fn compact_logs(&self, deadline: Instant) -> BoxFuture<'_, Vec<(NodeId, Result<(), String>)>> {
        let compact = move |node| async move {
            let client = self.remote_reads.backup_peer_client(node);
            let response = client.send(ShardId(0), RemoteRead::CompactLog, deadline).await;
            let no_response =
                |error: CallError| Err(format!("{error}; check that it is running and upgraded"));
            (node, response.unwrap_or_else(no_response))
        };
        Box::pin(join_all(self.cluster_view.nodes().into_iter().map(compact)))
    }

    /// Handles [`RemoteRead::CompactLog`]. The caller drops the future at `deadline`. The error is text,
    /// because it travels in the response and is only shown to the operator.
    pub(crate) async fn compact_local_log(&self, log: &LogHandle, deadline: Instant) -> Result<(), String> {
        for replica in self.replicas.open_replicas() {
            let result = replica.while_open(self.purge_acknowledged_entries(&replica, deadline)).await;
            result
                .unwrap_or_else(|| Err("the replica is moving to another node".to_owned()))
                .map_err(|error| format!("shard {}: {error}", replica.shard))?;
        }
        log.scrub().await.map_err(|error| error.to_string())?;
        tracing::info!("compacted the log");
        Ok(())
    }

    async fn purge_acknowledged_entries(&self, replica: &Replica, deadline: Instant) -> Result<(), String> {
        // The snapshot may cover later entries. They stay, so that a lagging follower needs no snapshot.
        let index = self.acknowledged_log_index(replica.shard).await.map_err(|error| error.to_string())?;
        self.take_backup_snapshot(replica.shard, deadline).await.map_err(|error| error.to_string())?;
        let metrics = replica.raft.metrics();
        // A new leader may have discarded unacknowledged entries up to `index`.
        let index = metrics.borrow_watched().snapshot.map_or(0, |last| last.index).min(index);
        replica.purge_log(index).await.map_err(|error| error.to_string())
    }
}
