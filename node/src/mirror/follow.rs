//! Long polls that copy a shard's changes from a replica on another node into the product cache.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::ShardId;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::{Mirror, MirroredShard};
use crate::call;
use crate::product_cache::{ChangesPage, ChangesRequest, ProductCache, ShardSummary};
use crate::replicas::Slot;

/// Minimum time between the starts of two polls. All changes within this time cost the replica a single call.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a replica waits for a change before it responds without one. A replica that loses its leader
/// meanwhile refuses the next poll, so this also limits how long the cache follows a stale replica.
const WAIT_MAX: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Encode, Decode)]
pub(crate) struct PollRequest {
    changes: ChangesRequest,
    /// Whether the replica waits for a change before it responds.
    should_wait: bool,
}

/// Polls whenever this node does not serve the shard. Never returns.
pub(super) async fn run(mirror: &Mirror, slot: &Slot, state: &MirroredShard) {
    let mut serving = slot.watch_serving();
    loop {
        tokio::select! {
            biased;
            _ = serving.wait_for(|&is_serving| is_serving) => {}
            () = poll_repeatedly(mirror, slot.shard, state) => {}
        }
        state.is_loaded.store(true, Ordering::Relaxed);
        assert!(serving.wait_for(|&is_serving| !is_serving).await.is_ok(), "the slot owns the sender");
    }
}

async fn poll_repeatedly(mirror: &Mirror, shard: ShardId, state: &MirroredShard) {
    let mut wanted_sequence = state.wanted_sequence.subscribe();
    loop {
        let next_poll_at = Instant::now() + POLL_INTERVAL;
        let should_wait = state.is_loaded.load(Ordering::Relaxed);
        let summary = poll(mirror, shard, should_wait).await;
        state.is_unavailable.store(summary.is_none(), Ordering::Relaxed);
        match summary {
            Some(summary) if summary.secret.is_some() => {
                state.is_loaded.store(true, Ordering::Relaxed);
                let is_wanted = wanted_sequence.wait_for(|&wanted| wanted > summary.event_sequence);
                drop(timeout_at(next_poll_at, is_wanted).await);
            }
            _ => sleep_until(next_poll_at).await,
        }
    }
}

/// Copies all changes that the cache lacks. Returns the cache's new summary, or `None` if a call failed.
async fn poll(mirror: &Mirror, shard: ShardId, should_wait: bool) -> Option<ShardSummary> {
    let (cache, tracker) = (&mirror.cache, mirror.cache.changes());
    let before = cache.summary(shard);
    let since = before.applied_index;
    let changes = ChangesRequest { since, after: None, wants_reservations: tracker.is_polled() };
    let mut page = fetch(mirror, shard, PollRequest { changes, should_wait }).await?;
    let (mut oldest, reservations) = (page.summary, page.reservations.take());
    while let Some(after) = page.next.take() {
        cache.apply_changes(shard, page, None);
        let changes = ChangesRequest { since, after: Some(after), wants_reservations: false };
        page = fetch(mirror, shard, PollRequest { changes, should_wait: false }).await?;
        if page.summary.applied_index < oldest.applied_index {
            oldest = page.summary;
        }
    }
    cache.apply_changes(shard, page, Some(oldest));
    if oldest.event_sequence > before.event_sequence {
        match reservations {
            Some(reservations) => tracker.record_reservations(reservations),
            None => tracker.invalidate(),
        }
    }
    Some(cache.summary(shard))
}

async fn fetch(mirror: &Mirror, shard: ShardId, request: PollRequest) -> Option<ChangesPage> {
    mirror.call(shard, call::CACHE_CHANGES, &request, CALL_TIMEOUT).await
}

/// Handles [`call::CACHE_CHANGES`].
pub(super) async fn respond(cache: &ProductCache, shard: ShardId, request: PollRequest) -> ChangesPage {
    let PollRequest { changes, should_wait } = request;
    cache.record_changes(shard, &changes);
    if should_wait {
        let change = cache.wait_for(shard, |summary| summary.applied_index > changes.since);
        let _timed_out = timeout(WAIT_MAX, change).await;
    }
    cache.read_changes(shard, &changes)
}
