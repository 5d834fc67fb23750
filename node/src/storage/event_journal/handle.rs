//! The asynchronous interface of one shard's journal, and the journal's background writer.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use engine::{Event, EventBlock, ShardId};
use raft::blocking;
use raft::disk::Disk;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::error;

use super::JournalReadError;
use super::index::EventWatermarks;
use super::sequence_ranges::SequenceRange;
use super::store::JournalStore;
use crate::base::config::Config;

pub(super) const SEGMENT_BYTES_MAX: u64 = 16 << 20;
const SEGMENT_BYTES_MIN: u64 = 64 << 10;
/// A shard's share of the journal size limit is divided into at least this many segment files, so that
/// deleting one segment removes only a small part of the events.
const SEGMENTS_PER_SHARD_MIN: u64 = 8;
/// Size of the write queue at which a flush starts. It is kept small so that flushes are short, because a
/// flush can delay an fsync of the Raft log.
pub(super) const FLUSH_THRESHOLD_BYTES: usize = 1 << 20;
/// Minimum time after which a queue smaller than [`FLUSH_THRESHOLD_BYTES`] is flushed. The actual delay grows
/// with the number of shards, to limit the node's fsync rate.
const FLUSH_DELAY_MIN: Duration = Duration::from_secs(1);
const FLUSH_DELAY_PER_SHARD: Duration = Duration::from_millis(20);
/// Size of the write queue above which the replica stops applying Raft log entries.
pub(super) const QUEUED_BYTES_MAX: usize = 32 << 20;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Approximate size of the result of [`Journal::read_blocks`].
const READ_BYTES_TARGET: usize = 1 << 20;

/// The number of events in a digest. The journal remembers the digests of whole chunks, so that each audit gets further.
pub(crate) const DIGEST_CHUNK_EVENTS: u64 = 4_096;

/// One shard's journal on this node. Clones refer to the same journal.
#[derive(Clone)]
pub(crate) struct Journal {
    pub(crate) store: Arc<JournalStore>,
    flush_delay: Duration,
    /// Counts the starts and ends of the background writer's flushes, so it is odd during one.
    flush_steps: Arc<AtomicU64>,
    closed: CancellationToken,
}

impl Journal {
    pub(crate) async fn open(disk: Arc<dyn Disk>, config: &Config, shard: ShardId) -> io::Result<Journal> {
        let shard_bytes_max = config.journal_retention.max_bytes / u64::from(config.shard_count);
        let segment_bytes =
            (shard_bytes_max / SEGMENTS_PER_SHARD_MIN).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX);
        let data_dir = config.data_dir.clone();
        let store =
            blocking::run(move || JournalStore::open(disk, &data_dir, shard, segment_bytes)).await??;
        Ok(Journal::new(store, config.shard_count))
    }

    pub(super) fn new(store: JournalStore, shard_count: u16) -> Journal {
        let flush_delay = FLUSH_DELAY_MIN.max(FLUSH_DELAY_PER_SHARD * u32::from(shard_count));
        Journal {
            store: Arc::new(store),
            flush_delay,
            flush_steps: Arc::default(),
            closed: CancellationToken::new(),
        }
    }

    /// Moves the new events of `engine` to the write queue. Call this after every change to `engine`. Does
    /// not block.
    pub(crate) fn record(&self, engine: &mut engine::Shard) {
        let blocks = engine.take_event_blocks();
        let watermarks = EventWatermarks::from_shard(engine);
        let mut index = self.store.index();
        let bytes_before = index.queued_bytes();
        let applied_before = index.watermarks.last_applied;
        for block in blocks {
            index.enqueue(block);
        }
        index.watermarks = watermarks;
        // Tell the engine which events it need not produce again. After a restart, the journal already has
        // the events of most replayed log entries.
        engine.set_journaled_through(index.stored_through(watermarks.last_applied));
        if [1, FLUSH_THRESHOLD_BYTES]
            .iter()
            .any(|limit| (bytes_before + 1..=index.queued_bytes()).contains(limit))
        {
            self.store.flush_needed.notify_one();
        }
        if index.gaps(applied_before).next().is_some() {
            self.store.repair_needed.notify_one();
        }
    }

    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&JournalStore) -> T + Send + 'static,
    ) -> io::Result<T> {
        let store = Arc::clone(&self.store);
        Ok(blocking::run(move || work(&store)).await?)
    }

    /// Makes every recorded event durable. A failure is already logged when this returns.
    pub(crate) async fn sync(&self) -> io::Result<()> {
        self.run_blocking(JournalStore::flush).await?
    }

    /// Waits until the queue is within its limit, or the journal is closed.
    pub(crate) async fn wait_for_queue_space(&self) {
        // Flush here, because the background writer is not running yet while the Raft log is replayed at
        // startup.
        while self.queued_bytes() > QUEUED_BYTES_MAX && !self.closed.is_cancelled() {
            if self.sync().await.is_err() {
                self.closed.run_until_cancelled(sleep(RETRY_INTERVAL)).await;
            }
        }
    }

    /// Makes the queued events durable and closes the journal. No file is modified after this returns.
    pub(crate) async fn close(&self) {
        self.closed.cancel();
        if let Err(error) = self.run_blocking(JournalStore::close).await {
            error!(shard = %self.store.shard, %error, "cannot close the event journal");
        }
    }

    pub(crate) fn is_write_failing(&self) -> bool {
        self.store.index().is_write_failing
    }

    /// Returns a number that identifies the background writer's current flush, if there is one.
    pub(crate) fn running_flush(&self) -> Option<u64> {
        Some(self.flush_steps.load(Ordering::Relaxed)).filter(|steps| steps % 2 == 1)
    }

    fn queued_bytes(&self) -> usize {
        self.store.index().queued_bytes()
    }

    /// Flushes the queue whenever it is large or old enough. Never returns.
    pub(crate) async fn write_continuously(&self) {
        loop {
            if self.queued_bytes() == 0 {
                self.store.flush_needed.notified().await;
            }
            let large_enough = async {
                while self.queued_bytes() < FLUSH_THRESHOLD_BYTES {
                    self.store.flush_needed.notified().await;
                }
            };
            let _large_or_old = timeout(self.flush_delay, large_enough).await;

            self.flush_steps.fetch_add(1, Ordering::Relaxed);
            while self.sync().await.is_err() {
                sleep(RETRY_INTERVAL).await;
            }
            self.flush_steps.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the sequence numbers from `after + 1` to `last`, limited to the events that the replica has
    /// applied.
    pub(crate) fn applied_range(&self, after: u64, last: u64) -> SequenceRange {
        after.saturating_add(1)..=last.min(self.store.index().watermarks.last_applied)
    }

    /// Reads consecutive events from the start of `sequences`, about [`READ_BYTES_TARGET`] at most.
    pub(crate) async fn read_blocks(
        &self,
        sequences: SequenceRange,
    ) -> Result<Vec<EventBlock>, JournalReadError> {
        let read = move |store: &JournalStore| {
            let blocks = store.read(&sequences, READ_BYTES_TARGET)?;
            Ok(blocks.iter().filter_map(|block| block.slice(&sequences)).collect())
        };
        self.run_blocking(read).await.map_err(|_| JournalReadError::Unavailable)?
    }

    /// Returns a checksum of the ids of the events in `sequences`, or `None` unless all are readable. The payloads are
    /// left out, because a backup redacts them, and releases add fields to them.
    pub(crate) async fn digest(&self, sequences: SequenceRange) -> Option<u32> {
        let (first, last) = sequences.into_inner();
        let count = last.checked_sub(first)?.checked_add(1).filter(|&count| count <= DIGEST_CHUNK_EVENTS)?;
        let removal_count = self.store.index().removal_count;
        if let Some(&digest) = self.store.index().digests.get(&(first, last)) {
            return Some(digest);
        }

        let mut digest = 0;
        let mut next = first;
        while next <= last {
            let blocks = self.read_blocks(self.applied_range(next.checked_sub(1)?, last)).await.ok()?;
            next = blocks.last()?.last_sequence() + 1;
            let add = move |store: &JournalStore| {
                let mut events = blocks.iter().flat_map(|block| block.events_after(0));
                events.try_fold(digest, |digest, event| {
                    Some(crc32c::crc32c_append(digest, &event.ok()?.id(store.shard).0))
                })
            };
            digest = self.run_blocking(add).await.ok()??;
        }

        let mut index = self.store.index();
        if count == DIGEST_CHUNK_EVENTS && index.removal_count == removal_count {
            index.digests.insert((first, last), digest);
        }
        Some(digest)
    }

    /// Like `EventReader::read_events`, but does not redact buyers whose personal data has been erased.
    pub(crate) async fn read_events(&self, after: u64, limit: usize) -> Result<Vec<Event>, JournalReadError> {
        let sequences = self.applied_range(after, after.saturating_add(limit as u64));
        if sequences.is_empty() {
            return Ok(Vec::new());
        }
        let read = move |store: &JournalStore| {
            let blocks = store.read(&sequences, usize::MAX)?;
            let events = blocks.iter().flat_map(|block| block.events_after(after));
            let events: Result<Vec<Event>, _> = sequences.zip(events).map(|(_, event)| event).collect();
            events.map_err(|error| {
                error!(shard = %store.shard, after, %error, "cannot decode an event in the journal");
                JournalReadError::Unavailable
            })
        };
        self.run_blocking(read).await.map_err(|_| JournalReadError::Unavailable)?
    }
}
