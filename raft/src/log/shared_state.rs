//! Write-ahead log state that is shared by the log's callers, its writer and its segment allocator thread.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex, Weak};

use primitives::ShardId;
use tokio::sync::{oneshot, watch};

use super::error::Error;
use super::options::Options;
use super::record::WalRecord;
use super::segment::Segment;
use super::shard_state::{ShardLogState, SharedShardLogState};
use super::stats::{Counters, Stats};
use super::write_queue::{WriteQueue, WriteRequest};
use crate::blocking::lock;

pub(super) struct SharedLogState {
    pub(super) options: Options,
    pub(super) queue: WriteQueue,
    pub(super) counters: Counters,
    /// The callers of [`super::LogHandle::scrub`] whose scrub has not started.
    pub(super) scrub_requests: Mutex<Vec<oneshot::Sender<()>>>,
    /// The segments in use, and the preallocated ones. They are held weakly, so that the writer can recycle their files.
    pub(super) segments: Mutex<Vec<Weak<Segment>>>,
    shards: Mutex<BTreeMap<ShardId, Arc<SharedShardLogState>>>,
    cached_bytes: AtomicUsize,
    has_failed: AtomicBool,
    allocation_error: watch::Sender<Option<Arc<str>>>,
}

impl SharedLogState {
    pub(super) fn new(
        options: Options,
        shards: BTreeMap<ShardId, Arc<SharedShardLogState>>,
    ) -> Arc<SharedLogState> {
        Arc::new(SharedLogState {
            queue: WriteQueue::new(options.queue_bytes),
            options,
            counters: Counters::default(),
            scrub_requests: Mutex::default(),
            segments: Mutex::default(),
            shards: Mutex::new(shards),
            cached_bytes: AtomicUsize::new(0),
            has_failed: AtomicBool::new(false),
            allocation_error: watch::Sender::new(None),
        })
    }

    pub(super) fn publish_segments(&self, segments: &VecDeque<Arc<Segment>>) {
        self.counters.set_segment_count(segments.len());

        // Keep the preallocated segments, whose numbers follow those in use, and replace all others.
        let last_used = segments.back().map(|segment| segment.number);
        let mut known = lock(&self.segments);
        known.retain(|segment| segment.upgrade().is_some_and(|segment| Some(segment.number) > last_used));
        known.extend(segments.iter().map(Arc::downgrade));
    }

    pub(super) fn publish_preallocated(&self, segment: Segment) -> Arc<Segment> {
        let segment = Arc::new(segment);
        lock(&self.segments).push(Arc::downgrade(&segment));
        segment
    }

    /// Returns shard `id`, creating an empty one if needed.
    pub(super) fn shard(&self, id: ShardId) -> Arc<SharedShardLogState> {
        let mut shards = lock(&self.shards);
        Arc::clone(shards.entry(id).or_insert_with(|| SharedShardLogState::new(id, ShardLogState::default())))
    }

    /// Returns a shard that has written to the log, if there is one.
    pub(super) fn any_used_shard(&self) -> Option<Arc<SharedShardLogState>> {
        let is_used =
            |state: &ShardLogState| state.vote.is_some() || state.entry_range.last_log_id().is_some();
        lock(&self.shards).values().find(|shard| is_used(&shard.lock_state())).cloned()
    }

    /// Updates a shard's state and adjusts the total cache size.
    pub(super) fn update_shard<T>(
        &self,
        shard: &SharedShardLogState,
        update: impl FnOnce(&mut ShardLogState) -> T,
    ) -> T {
        let mut state = shard.lock_state();
        let cached_bytes_before = state.cached_bytes();
        let result = update(&mut state);
        let cached_bytes_after = state.cached_bytes();

        // If the cache shrank, the difference wraps around, and so does the addition, which then subtracts.
        self.cached_bytes.fetch_add(cached_bytes_after.wrapping_sub(cached_bytes_before), Relaxed);
        result
    }

    /// Evicts entries if the cache is over its limit, starting with the shard that caches the most. Eviction
    /// scans all shards, so it shrinks the cache to seven eighths of the limit to delay the next scan.
    pub(super) fn evict_excess_cache(&self) {
        if self.cached_bytes.load(Relaxed) <= self.options.cache_bytes {
            return;
        }

        let mut shards: Vec<_> = lock(&self.shards).values().cloned().collect();
        shards.sort_by_cached_key(|shard| std::cmp::Reverse(shard.lock_state().cached_bytes()));

        let target_bytes = self.options.cache_bytes / 8 * 7;
        for shard in shards {
            let excess_bytes = self.cached_bytes.load(Relaxed).saturating_sub(target_bytes);
            if excess_bytes == 0 {
                return;
            }
            self.update_shard(&shard, |state| state.evict(excess_bytes));
        }
    }

    /// Queues each shard's commit index if it has changed since it was last queued.
    pub(super) fn queue_commit_indexes(&self) {
        for shard in lock(&self.shards).values() {
            let mut state = shard.lock_state();
            if std::mem::take(&mut state.is_committed_dirty) {
                let record = WalRecord::Committed(state.committed);
                self.queue.push([WriteRequest {
                    shard: Arc::clone(shard),
                    record,
                    append_id: 0,
                    waiter: None,
                }]);
            }
        }
    }

    /// Puts the log into the failed state: calls the fatal-error hook once, then fails all queued writes. The
    /// hook runs first so that the process reports the root cause instead of a secondary error.
    pub(super) fn fail(&self, error: &Error) {
        // Close the queue first. A request that arrived after the queue is emptied below would wait forever.
        self.queue.close();
        if !self.has_failed.swap(true, Relaxed) {
            self.options.on_fatal.invoke(error);
        }

        let mut queued = VecDeque::new();
        self.queue.try_take_batch(&mut queued);
        for waiter in queued.into_iter().filter_map(|request| request.waiter) {
            waiter.complete(Err(io::Error::other(error.to_string())));
        }
    }

    /// Sets or clears the error that prevents allocating the next segment.
    pub(super) fn set_allocation_error(&self, error: Option<&Error>) {
        let error = error.map(|error| Arc::from(error.to_string()));
        self.allocation_error.send_if_modified(|current| {
            // Watchers wake only when a shortage starts or ends, and not for each failed retry.
            let is_changed = current.is_some() != error.is_some();
            *current = error;
            is_changed
        });
    }

    pub(super) fn watch_allocation_error(&self) -> watch::Receiver<Option<Arc<str>>> {
        self.allocation_error.subscribe()
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed.load(Relaxed)
    }

    pub(super) fn stats(&self) -> Stats {
        self.counters.stats(self.cached_bytes.load(Relaxed), self.queue.queued_bytes())
    }
}
