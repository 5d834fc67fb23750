//! Keeps this node's product cache current for shards that it does not serve, by long-polling a replica on
//! another node.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::ShardId;
use raft::peer::PeerRefusal;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::{RemoteShardCache, RemoteShardState};
use crate::base::peer_call::{Call, call};
use crate::replica::product_cache::{ChangesPage, ChangesRequest, ProductCache, ShardSummary};
use crate::replica::replicas::ReplicaSlot;

/// Minimum time between the starts of two polls, so that one call fetches a burst of changes. A poll starts
/// earlier only if a request is waiting for an event that the cache does not have yet.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a replica waits for a change before it responds without one. This also limits how long the cache
/// stays with a replica that has lost its leader, because such a replica refuses the next poll.
const LONG_POLL_WAIT: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

// Long-polls for changes to a shard's products after a given log index, to update the caller's cache.
call!(pub(crate) PollProductChangesCall = 26: ChangesPollRequest => ChangesPage);

#[derive(Encode, Decode)]
pub(crate) struct ChangesPollRequest {
    changes_request: ChangesRequest,
    /// Whether the replica waits for a change before it responds.
    should_wait: bool,
}

/// Polls whenever this node does not serve the shard. Never returns.
pub(super) async fn run(
    remote_cache: &RemoteShardCache,
    replica_slot: &ReplicaSlot,
    state: &RemoteShardState,
) {
    let mut serving = replica_slot.watch_serving();
    loop {
        tokio::select! {
            biased;
            _ = serving.wait_for(|&is_serving| is_serving) => {}
            () = poll_repeatedly(remote_cache, replica_slot.shard, state) => {}
        }
        state.is_loaded.store(true, Ordering::Relaxed);
        assert!(serving.wait_for(|&is_serving| !is_serving).await.is_ok(), "the slot owns the sender");
    }
}

async fn poll_repeatedly(remote_cache: &RemoteShardCache, shard: ShardId, state: &RemoteShardState) {
    let mut awaited_sequence = state.awaited_sequence.subscribe();
    loop {
        let next_poll_at = Instant::now() + POLL_INTERVAL;
        let should_wait = state.is_loaded.load(Ordering::Relaxed);
        let summary = poll_changes(remote_cache, shard, should_wait).await;
        state.is_unavailable.store(summary.is_none(), Ordering::Relaxed);
        match summary {
            Some(summary) if summary.hash_key.is_some() => {
                state.is_loaded.store(true, Ordering::Relaxed);
                let newer_event_awaited =
                    awaited_sequence.wait_for(|&wanted| wanted > summary.event_sequence);
                drop(timeout_at(next_poll_at, newer_event_awaited).await);
            }
            _ => sleep_until(next_poll_at).await,
        }
    }
}

/// Fetches all changes that the cache lacks. Returns the shard's updated summary from the cache, or `None` if
/// a call failed.
async fn poll_changes(
    remote_cache: &RemoteShardCache,
    shard: ShardId,
    should_wait: bool,
) -> Option<ShardSummary> {
    let cache = &remote_cache.product_cache;
    let change_tracker = remote_cache.product_cache.changes();
    let summary_before = cache.summary(shard);
    let since_index = summary_before.applied_index;

    let changes_request = ChangesRequest {
        since_index,
        after_product: None,
        wants_reservations: change_tracker.is_consumer_polling(),
    };
    let mut page =
        fetch_page(remote_cache, shard, ChangesPollRequest { changes_request, should_wait }).await?;
    let mut oldest_summary = page.summary;
    let changed_reservations = page.changed_reservations.take();

    while let Some(last_product) = page.next_cursor.take() {
        cache.apply_changes(shard, page, None);
        let changes_request =
            ChangesRequest { since_index, after_product: Some(last_product), wants_reservations: false };
        page = fetch_page(remote_cache, shard, ChangesPollRequest { changes_request, should_wait: false })
            .await?;
        if page.summary.applied_index < oldest_summary.applied_index {
            oldest_summary = page.summary;
        }
    }

    cache.apply_changes(shard, page, Some(oldest_summary));
    if oldest_summary.event_sequence > summary_before.event_sequence {
        match changed_reservations {
            Some(reservations) => change_tracker.record_reservations(reservations),
            None => change_tracker.invalidate(),
        }
    }
    Some(cache.summary(shard))
}

async fn fetch_page(
    remote_cache: &RemoteShardCache,
    shard: ShardId,
    request: ChangesPollRequest,
) -> Option<ChangesPage> {
    remote_cache.call_replica::<PollProductChangesCall>(shard, &request, CALL_TIMEOUT).await
}

/// Answers another node's poll ([`PollProductChangesCall`]).
pub(super) async fn handle_poll(
    cache: &ProductCache,
    shard: ShardId,
    body: &[u8],
) -> Result<Bytes, PeerRefusal> {
    let ChangesPollRequest { changes_request, should_wait } = PollProductChangesCall::request(body)?;
    cache.start_recording_changes(shard, &changes_request);
    if should_wait {
        let change =
            cache.wait_for_summary(shard, |summary| summary.applied_index > changes_request.since_index);
        let _timed_out = timeout(LONG_POLL_WAIT, change).await;
    }
    PollProductChangesCall::respond(&cache.read_changes(shard, &changes_request))
}
