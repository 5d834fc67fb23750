//! Decides when to take a snapshot of a shard.

use engine::ShardId;
use raft::types::NodeId;
use tokio::sync::watch;

/// How much further the log may grow while a snapshot is postponed. This bounds the added disk space and restart
/// time.
const POSTPONED_BYTES_MAX: u64 = 256 << 20;

/// Counter of log bytes applied since the last snapshot request. It counts bytes instead of entries, because
/// entry sizes vary by a factor of 1,000.
#[derive(Debug)]
pub struct SnapshotTrigger {
    /// Minimum log size between two snapshots.
    min_log_bytes: u64,
    last_snapshot_bytes: u64,
    /// Raises the threshold by this many 32nds of itself, so that replicas do not snapshot at the same time.
    stagger_steps: u64,
    log_bytes_since_snapshot: watch::Sender<u64>,
}

impl SnapshotTrigger {
    /// Creates a trigger that waits for at least `min_log_bytes` between snapshots, plus a margin of up to
    /// 25% that depends on `node` and `shard`.
    ///
    /// The margin staggers snapshots. All replicas apply the same log, so they could otherwise snapshot at
    /// the same entry and slow down together. The same applies to equally busy shards on one node.
    pub fn new(
        min_log_bytes: u64,
        last_snapshot_bytes: u64,
        node: NodeId,
        shard: ShardId,
    ) -> SnapshotTrigger {
        let replica_number = (node % 8) + u64::from(shard.0) * 3;
        // Multiplying by 5 modulo 8 spreads the margins, so that consecutive replica numbers differ widely.
        SnapshotTrigger {
            min_log_bytes,
            last_snapshot_bytes,
            stagger_steps: replica_number * 5 % 8,
            log_bytes_since_snapshot: watch::Sender::new(0),
        }
    }

    /// Counts applied log bytes and returns whether a snapshot is due. To limit write amplification, the next
    /// snapshot is never due before the log has grown by the size of the last snapshot.
    pub fn record_applied(&mut self, bytes: u64) -> bool {
        // Receivers only sample the count, so nobody needs a notification.
        self.log_bytes_since_snapshot.send_if_modified(|total| {
            *total = total.saturating_add(bytes);
            false
        });
        *self.log_bytes_since_snapshot.borrow() >= self.due_bytes()
    }

    /// Returns whether the snapshot must start even during a burst.
    pub(crate) fn is_overdue(&self) -> bool {
        *self.log_bytes_since_snapshot.borrow() >= self.due_bytes().saturating_add(POSTPONED_BYTES_MAX)
    }

    fn due_bytes(&self) -> u64 {
        let threshold = self.min_log_bytes.max(self.last_snapshot_bytes);
        threshold.saturating_add(threshold / 32 * self.stagger_steps)
    }

    pub(crate) fn watch_log_bytes(&self) -> watch::Receiver<u64> {
        self.log_bytes_since_snapshot.subscribe()
    }

    pub(crate) fn last_snapshot_bytes(&self) -> u64 {
        self.last_snapshot_bytes
    }

    pub fn set_snapshot_bytes(&mut self, bytes: u64) {
        self.last_snapshot_bytes = bytes;
    }

    /// Resets the count after a snapshot is requested or installed.
    pub fn reset(&mut self) {
        self.log_bytes_since_snapshot.send_replace(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a trigger without a margin.
    fn trigger_without_margin(min_log_bytes: u64) -> SnapshotTrigger {
        SnapshotTrigger::new(min_log_bytes, 0, 8, ShardId(0))
    }

    #[test]
    fn threshold_grows_with_snapshot_size() {
        let mut trigger = trigger_without_margin(100);
        assert_eq!(
            [60, 39, 1, 1].map(|bytes| trigger.record_applied(bytes)),
            [false, false, true, true],
            "stays due until reset"
        );
        trigger.reset();
        trigger.set_snapshot_bytes(1_000);
        assert_eq!([999, 1].map(|bytes| trigger.record_applied(bytes)), [false, true]);
        trigger.reset();
        trigger.set_snapshot_bytes(10);
        assert_eq!(
            [99, 1].map(|bytes| trigger.record_applied(bytes)),
            [false, true],
            "the minimum applies after a small snapshot"
        );
    }

    #[test]
    fn snapshot_is_overdue_256_mib_after_it_is_due() {
        let mut trigger = trigger_without_margin(100);
        trigger.record_applied((256 << 20) + 99);
        assert!(!trigger.is_overdue());

        trigger.record_applied(1);
        assert!(trigger.is_overdue());
    }

    #[test]
    fn replicas_snapshot_at_different_log_sizes() {
        let threshold_of = |node, shard| {
            let mut trigger = SnapshotTrigger::new(3_200, 0, node, ShardId(shard));
            (1..=4_000).find(|_| trigger.record_applied(1)).expect("margin is at most 25%")
        };
        for shard in 0..8 {
            let mut thresholds = [1, 2, 3].map(|node| threshold_of(node, shard));
            thresholds.sort_unstable();
            let [first, second, third] = thresholds;
            assert!(first >= 3_200 && second - first >= 100 && third - second >= 100, "{thresholds:?}");
        }
    }
}
