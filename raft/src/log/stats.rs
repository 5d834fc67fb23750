//! Write-ahead log statistics.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use telemetry::metrics::{BucketLayout, Histogram, HistogramSnapshot};

/// Histogram buckets for sync latency, from a fraction of a millisecond on a healthy disk to seconds on a
/// failing one.
const SYNC_BUCKETS: BucketLayout = BucketLayout::from_micros_bounds(&[
    50, 100, 150, 200, 300, 500, 750, 1_000, 2_000, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 5_000_000,
]);

/// Counters since the log was opened, and current gauges. Reading them costs a few dozen atomic loads.
#[derive(Clone, Debug, PartialEq)]
pub struct Stats {
    /// Frames written. A frame is a batch of records that is written and synced together.
    pub frames_written: u64,
    /// Records written, including bookkeeping. Divide by `frames_written` for the average batch size.
    pub records_written: u64,
    /// Bytes written, including padding.
    pub bytes_written: u64,
    /// Raft entries copied out of old segment files so that those files could be freed.
    pub entries_relocated: u64,
    /// Entries read from segments because they were not cached.
    pub entries_reread: u64,
    /// Time taken to write and sync each frame.
    pub sync_latency: HistogramSnapshot,
    pub latest_sync_time: Duration,
    /// Segments that contain frames.
    pub segment_count: u64,
    /// Bytes of cached entries.
    pub cached_bytes: usize,
    /// Bytes queued or being written.
    pub queued_bytes: usize,
}

pub(super) struct Counters {
    frames_written: AtomicU64,
    records_written: AtomicU64,
    bytes_written: AtomicU64,
    entries_relocated: AtomicU64,
    entries_reread: AtomicU64,
    sync_latency: Histogram,
    latest_sync_ms: AtomicU64,
    segment_count: AtomicU64,
}

impl Default for Counters {
    fn default() -> Counters {
        Counters {
            frames_written: AtomicU64::default(),
            records_written: AtomicU64::default(),
            bytes_written: AtomicU64::default(),
            entries_relocated: AtomicU64::default(),
            entries_reread: AtomicU64::default(),
            sync_latency: Histogram::new(SYNC_BUCKETS),
            latest_sync_ms: AtomicU64::default(),
            segment_count: AtomicU64::default(),
        }
    }
}

impl Counters {
    pub(super) fn record_frame(&self, record_count: u32, bytes: usize, elapsed: Duration) {
        self.frames_written.fetch_add(1, Relaxed);
        self.records_written.fetch_add(record_count.into(), Relaxed);
        self.bytes_written.fetch_add(bytes as u64, Relaxed);
        self.sync_latency.record_duration(elapsed);
    }

    pub(super) fn set_latest_sync_time(&self, time: Duration) {
        self.latest_sync_ms.store(u64::try_from(time.as_millis()).unwrap_or(u64::MAX), Relaxed);
    }

    pub(super) fn latest_sync_time(&self) -> Duration {
        Duration::from_millis(self.latest_sync_ms.load(Relaxed))
    }

    pub(super) fn frames_written(&self) -> u64 {
        self.frames_written.load(Relaxed)
    }

    pub(super) fn record_relocation(&self) {
        self.entries_relocated.fetch_add(1, Relaxed);
    }

    pub(super) fn record_rereads(&self, entry_count: usize) {
        self.entries_reread.fetch_add(entry_count as u64, Relaxed);
    }

    pub(super) fn set_segment_count(&self, count: usize) {
        self.segment_count.store(count as u64, Relaxed);
    }

    pub(super) fn stats(&self, cached_bytes: usize, queued_bytes: usize) -> Stats {
        Stats {
            frames_written: self.frames_written.load(Relaxed),
            records_written: self.records_written.load(Relaxed),
            bytes_written: self.bytes_written.load(Relaxed),
            entries_relocated: self.entries_relocated.load(Relaxed),
            entries_reread: self.entries_reread.load(Relaxed),
            sync_latency: self.sync_latency.snapshot(),
            latest_sync_time: self.latest_sync_time(),
            segment_count: self.segment_count.load(Relaxed),
            cached_bytes,
            queued_bytes,
        }
    }
}
