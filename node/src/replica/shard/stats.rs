//! Per-shard metrics, stored in atomics so that readers do not block the actor that runs the shard.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU16, AtomicU64, Ordering};
use std::time::Duration;

use engine::view::{AlarmCounts, AlarmCountsExtension};
use engine::{DurationMillis, OmittedIfDefault};
use raft::types::LogId;
use telemetry::metrics::{BucketLayout, Histogram};
use tokio::sync::watch;

use super::clock;
use super::clock::term_clock::ClockDrift;
use crate::base::windowed_min::WindowedMin;

/// Histogram buckets for batch sizes, up to [`COMMANDS_PER_BATCH`](engine::limits::COMMANDS_PER_BATCH).
const BATCH_SIZE_BUCKETS: BucketLayout =
    BucketLayout::from_unitless_bounds(&[1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000]);

/// Processing stage of a request on the shard's leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestStage {
    /// From entering the shard actor's inbox until the request is proposed, or answered without a proposal.
    Queue,
    /// From proposal until the actor receives the committed entry.
    Commit,
}

#[derive(Debug)]
pub struct ShardStats {
    /// Commands per batch.
    pub commands_per_batch: Histogram,
    /// Duration of a quorum check that this node is still the leader.
    pub leadership_check_us: Histogram,
    /// Time spent applying committed entries.
    pub apply_us: Histogram,
    /// Time from receiving a request's headers until its command is submitted to the shard, for requests
    /// received by this node.
    pub gateway_us: Histogram,
    /// Time in [`RequestStage::Queue`]. When requests are handled together, the longest wait among them is
    /// recorded for each.
    pub queue_us: Histogram,
    /// Time in [`RequestStage::Commit`].
    pub commit_us: Histogram,
    /// Round-trip time of the requests that this node forwards to the leader.
    pub forward_us: Histogram,
    /// Recent minimum of the queue time on the leader, or of the forwarding time on a follower.
    min_wait_us: WindowedMin,
    follower_refusal_count: AtomicU64,
    applied_index: AtomicU64,
    snapshot_bytes: AtomicU64,
    log_bytes: AtomicU64,
    record_bytes: AtomicU64,
    event_sequence: watch::Sender<u64>,
    unproposed_command_count: AtomicU64,
    last_compared_log_index: AtomicU64,
    differing_replica_count: AtomicU64,
    clock_spread_ms: AtomicU64,
    log_time_offset_ms: AtomicI64,
    active_state_machine_version: AtomicU16,
    agreed_state_machine_version: AtomicU16,
    is_paused: AtomicBool,
    payment_alarm_counts: [AtomicU64; 6],
}

impl Default for ShardStats {
    fn default() -> ShardStats {
        let latency = || Histogram::new(BucketLayout::LATENCY);
        ShardStats {
            commands_per_batch: Histogram::new(BATCH_SIZE_BUCKETS),
            leadership_check_us: latency(),
            apply_us: latency(),
            gateway_us: latency(),
            queue_us: latency(),
            commit_us: latency(),
            forward_us: latency(),
            min_wait_us: WindowedMin::default(),
            follower_refusal_count: AtomicU64::default(),
            applied_index: AtomicU64::default(),
            snapshot_bytes: AtomicU64::default(),
            log_bytes: AtomicU64::default(),
            record_bytes: AtomicU64::default(),
            event_sequence: watch::Sender::new(0),
            unproposed_command_count: AtomicU64::default(),
            last_compared_log_index: AtomicU64::default(),
            differing_replica_count: AtomicU64::default(),
            clock_spread_ms: AtomicU64::default(),
            log_time_offset_ms: AtomicI64::default(),
            active_state_machine_version: AtomicU16::default(),
            agreed_state_machine_version: AtomicU16::default(),
            is_paused: AtomicBool::default(),
            payment_alarm_counts: Default::default(),
        }
    }
}

impl ShardStats {
    pub(crate) fn record_batch(&self, command_count: usize) {
        self.commands_per_batch.record(u64::try_from(command_count).unwrap_or(u64::MAX));
    }

    pub(crate) fn record_leadership_check(&self, elapsed: Duration) {
        self.leadership_check_us.record_duration(elapsed);
    }

    pub(crate) fn record_stage(&self, stage: RequestStage, elapsed_us: u64, request_count: usize) {
        let histogram = match stage {
            RequestStage::Queue => &self.queue_us,
            RequestStage::Commit => &self.commit_us,
        };
        if stage == RequestStage::Queue {
            self.min_wait_us.record(clock::micros_since_boot(), elapsed_us);
        }
        histogram.record_many(elapsed_us, request_count);
    }

    /// Records the round-trip time of a forwarded batch.
    pub(crate) fn record_forward(&self, elapsed: Duration, request_count: usize) {
        self.forward_us.record_durations(elapsed, request_count);
        self.min_wait_us
            .record(clock::micros_since_boot(), u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX));
    }

    pub(crate) fn record_follower_refusals(&self, count: usize) {
        self.follower_refusal_count.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Returns the number of attempts that this node has refused as a follower.
    pub fn follower_refusal_count(&self) -> u64 {
        self.follower_refusal_count.load(Ordering::Relaxed)
    }

    pub(crate) fn record_apply(&self, elapsed: Duration, applied: Option<LogId>) {
        self.apply_us.record_duration(elapsed);
        self.set_applied(applied);
    }

    /// Also needed after loading a snapshot, because no entry may follow it in an idle shard.
    pub(crate) fn set_applied(&self, applied: Option<LogId>) {
        self.applied_index.store(applied.map_or(0, |log_id| log_id.index), Ordering::Relaxed);
    }

    pub(crate) fn snapshot_bytes(&self) -> u64 {
        self.snapshot_bytes.load(Ordering::Relaxed)
    }

    /// Returns the size of the log since the last snapshot was saved.
    pub(crate) fn log_bytes(&self) -> u64 {
        self.log_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn record_snapshot(&self, bytes: u64) {
        self.snapshot_bytes.store(bytes, Ordering::Relaxed);
        self.log_bytes.store(0, Ordering::Relaxed);
    }

    pub(crate) fn add_log_bytes(&self, bytes: u64) {
        self.log_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// See [`engine::Shard::record_bytes`].
    pub(crate) fn record_bytes(&self) -> u64 {
        self.record_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn set_record_bytes(&self, bytes: u64) {
        self.record_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn set_event_sequence(&self, sequence: u64) {
        self.event_sequence.send_if_modified(|newest| std::mem::replace(newest, sequence) != sequence);
    }

    pub(crate) fn set_unproposed_command_count(&self, command_count: usize) {
        self.unproposed_command_count
            .store(u64::try_from(command_count).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    pub(crate) fn set_clock_drift(&self, drift: ClockDrift) {
        self.clock_spread_ms.store(drift.spread.0, Ordering::Relaxed);
        self.log_time_offset_ms.store(drift.offset_ms, Ordering::Relaxed);
    }

    pub(crate) fn set_payment_alarm_counts(&self, alarms: AlarmCounts) {
        let AlarmCounts { disputed, unsettled, compensating, capture_failed, refund_returned, extension } =
            alarms;
        let counts =
            [*disputed, unsettled, compensating, capture_failed, refund_returned, extension.refund_unknown];
        for (gauge, count) in self.payment_alarm_counts.iter().zip(counts) {
            gauge.store(count, Ordering::Relaxed);
        }
    }

    /// Records a comparison of state hashes at log `index`, in which `differing_count` replicas disagreed.
    pub(crate) fn record_state_comparison(&self, index: u64, differing_count: usize) {
        self.last_compared_log_index.store(index, Ordering::Relaxed);
        self.differing_replica_count
            .store(u64::try_from(differing_count).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Records the shard's active state machine version. The highest version is kept, because a replica that
    /// is catching up passes through earlier versions.
    pub(crate) fn set_active_state_machine_version(&self, version: u16) {
        self.active_state_machine_version.fetch_max(version, Ordering::Relaxed);
    }

    /// Records the newest state machine version that all members support. Returns whether it changed.
    pub(crate) fn set_agreed_state_machine_version(&self, version: u16) -> bool {
        self.agreed_state_machine_version.swap(version, Ordering::Relaxed) != version
    }

    /// Returns whether the shard is known to have rules under which it takes requests.
    pub fn can_serve(&self) -> bool {
        self.active_state_machine_version() >= engine::OLDEST_SERVED_VERSION
    }

    pub fn active_state_machine_version(&self) -> u16 {
        // The value is 0 until the actor first publishes it, and versions start at 1.
        self.active_state_machine_version.load(Ordering::Relaxed).max(1)
    }

    /// Before it upgrades the shard, a leader finds the newest state machine version that all members
    /// support. Returns the last such version that this node recorded, or 0 if it has none.
    pub fn agreed_state_machine_version(&self) -> u16 {
        self.agreed_state_machine_version.load(Ordering::Relaxed)
    }

    /// Returns the log index of the last state comparison with other replicas, or 0 before the first.
    pub fn last_compared_log_index(&self) -> u64 {
        self.last_compared_log_index.load(Ordering::Relaxed)
    }

    /// Returns the number of replicas whose state differed in the last comparison.
    pub fn differing_replica_count(&self) -> u64 {
        self.differing_replica_count.load(Ordering::Relaxed)
    }

    /// Returns how many payments need an operator's attention, by cause.
    pub fn payment_alarm_counts(&self) -> AlarmCounts {
        let [disputed, unsettled, compensating, capture_failed, refund_returned, refund_unknown] =
            self.payment_alarm_counts.each_ref().map(|count| count.load(Ordering::Relaxed));
        AlarmCounts {
            disputed: OmittedIfDefault(disputed),
            unsettled,
            compensating,
            capture_failed,
            refund_returned,
            extension: AlarmCountsExtension { refund_unknown },
        }
    }

    /// Returns the recent minimum queueing delay, or zero without recent requests. On a follower, this is the
    /// forwarding round-trip time.
    pub fn queue_delay(&self) -> Duration {
        Duration::from_micros(self.min_wait_us.min(clock::micros_since_boot()).unwrap_or(0))
    }

    /// Returns the last measured difference between the nodes' wall clocks, or zero on a non-leader.
    pub fn clock_spread(&self) -> DurationMillis {
        DurationMillis(self.clock_spread_ms.load(Ordering::Relaxed))
    }

    /// Returns by how much log time is ahead of most wall clocks, or behind them if negative. It is 0 on a follower.
    pub fn log_time_offset_ms(&self) -> i64 {
        self.log_time_offset_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.is_paused.store(is_paused, Ordering::Relaxed);
    }

    /// Returns whether this node's replica is paused after a restore.
    pub fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    pub fn applied_index(&self) -> u64 {
        self.applied_index.load(Ordering::Relaxed)
    }

    /// Subscribes to the sequence number of the newest event.
    pub fn watch_event_sequence(&self) -> watch::Receiver<u64> {
        self.event_sequence.subscribe()
    }

    /// Returns the number of commands that the leader has accepted but not yet proposed.
    pub fn unproposed_command_count(&self) -> u64 {
        self.unproposed_command_count.load(Ordering::Relaxed)
    }
}
