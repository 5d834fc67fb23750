//! Repairs a replica's journal by fetching missing events from peers. Also answers such requests from peers
//! ([`EventJournalCall`]), and finds out whether a quorum may have lost the entries of some events.

use std::collections::BTreeSet;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::EventBlock;
use futures_util::future::join_all;
use raft::log::Doubt;
use raft::peer::{Error, PeerPool, PeerRefusal};
use raft::types::NodeId;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};
use tracing::warn;

use crate::base::peer_call::{Call, PerVariant, Reply, call};
use crate::replica::Replica;
use crate::storage::event_journal::sequence_ranges::SequenceRange;

const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for asking a peer which events it lacks. The query runs within one step of a membership change, so
/// it must time out well before that step does.
const GAPS_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for asking peers which old events they have deleted. It is short, because an API client's request
/// waits for the answer.
const RETENTION_FLOOR_TIMEOUT: Duration = Duration::from_millis(250);
/// Maximum number of gaps (ranges of missing events) in a response.
const GAPS_MAX: usize = 4_096;
/// Initial backoff between attempts while a gap is neither filled nor known to be lost.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// Interval between requests for events that were marked as lost because no peer supplied them. A peer that
/// was down may still have them.
const LOST_EVENTS_RETRY_INTERVAL: Duration = Duration::from_secs(300);

// Fetches events from the replica's journal, or the ranges of events that it lacks.
call!(pub(crate) EventJournalCall = 10: JournalRequest => PerVariant);

#[derive(Encode, Decode)]
pub(crate) enum JournalRequest {
    Fetch(SequenceRange, Reply<FetchResponse>),
    /// Requests the ranges of applied events that the replica lacks.
    Gaps(Reply<Vec<SequenceRange>>),
    /// Requests the newest ranges of applied events that the replica holds.
    Retained(Reply<Vec<SequenceRange>>),
    /// See [`Journal::digest`](crate::storage::event_journal::Journal::digest).
    Digest(SequenceRange, Reply<Option<u32>>),
    /// Asks whether the replica's log is in doubt.
    IsInDoubt(Reply<bool>),
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FetchResponse {
    /// The requested events, starting at the first one that the replica stores. May cover only part of the
    /// request, and is empty if the replica stores none of them.
    pub(crate) blocks: Vec<EventBlock>,
    /// Sequence number of the newest event that the replica has applied.
    pub(crate) last_applied_sequence: u64,
    /// Sequence number up to which the replica has deleted old events.
    pub(crate) retention_floor: u64,
}

pub(crate) async fn handle_call(replica: &Replica, body: &[u8]) -> Result<Bytes, PeerRefusal> {
    let journal = &replica.event_journal;
    let store = &replica.event_journal.store;
    match EventJournalCall::request(body)? {
        JournalRequest::Fetch(sequences, reply) => {
            let (first_stored, last_applied_sequence, retention_floor) = {
                let index = store.index();
                (index.first_stored(&sequences), index.watermarks.last_applied, index.retention_floor)
            };
            let blocks = match first_stored {
                Some(first) => {
                    journal.read_blocks(first..=*sequences.end()).await.map_err(PeerRefusal::failed)?
                }
                None => Vec::new(),
            };
            reply.with(&FetchResponse { blocks, last_applied_sequence, retention_floor })
        }
        JournalRequest::Gaps(reply) => {
            let gaps: Vec<SequenceRange> = store.index().gaps(0).take(GAPS_MAX).collect();
            // Wake the repair task, because the calling peer may have events that this replica marked as
            // lost.
            store.repair_needed.notify_one();
            journal.sync().await.map_err(PeerRefusal::failed)?;
            reply.with(&gaps)
        }
        JournalRequest::Retained(reply) => {
            let ranges = Vec::from_iter(store.index().retained());
            reply.with(&ranges[ranges.len().saturating_sub(GAPS_MAX)..].to_vec())
        }
        JournalRequest::Digest(sequences, reply) => reply.with(&journal.digest(sequences).await),
        JournalRequest::IsInDoubt(reply) => reply.with(&replica.log.doubt().is_some()),
    }
}

/// Notes a loss if a quorum of the voters is in doubt, because they may all have dropped the same committed entry. Call
/// it once every voter has reported, and before the replica takes part in Raft again. The first replica that gets there
/// then still finds the others in doubt. Returns `None` if it must be called again.
pub(crate) async fn note_loss_if_quorum_is_in_doubt(replica: &Replica, peers: &PeerPool) -> Option<()> {
    let journal = &replica.event_journal;
    if replica.log.doubt() != Some(Doubt::VotesAndEntries) || journal.has_noted_loss_since_start() {
        return Some(());
    }

    let own_id = *replica.raft.node_id();
    let members = replica.membership.get();
    let mut others = members.all_voters();
    others.remove(&own_id);

    let deadline = Instant::now() + GAPS_TIMEOUT;
    let ask = |&node: &NodeId| {
        EventJournalCall::ask(peers, node, replica.shard, JournalRequest::IsInDoubt, deadline)
    };
    let answers = join_all(others.iter().map(ask)).await;

    let mut in_doubt = BTreeSet::from([own_id]);
    for (&node, answer) in others.iter().zip(answers) {
        match answer {
            Ok(true) => in_doubt.extend([node]),
            // A node without a replica refuses. One that cannot be reached has reported, or is no voter any more.
            Ok(false) | Err(Error::Refused { .. } | Error::Unreachable { .. } | Error::NoAddress { .. }) => {}
            Err(_) => return None,
        }
    }

    if members.is_quorum(&in_doubt) {
        journal.note_loss().await.ok()?;
    }
    Some(())
}

/// Returns whether `node` has every event of the shard that this node holds.
pub(crate) async fn peer_has_all_local_events(replica: &Replica, peers: &PeerPool, node: NodeId) -> bool {
    let deadline = Instant::now() + GAPS_TIMEOUT;
    match EventJournalCall::ask(peers, node, replica.shard, JournalRequest::Gaps, deadline).await {
        Ok(gaps) => {
            let index = replica.event_journal.store.index();
            gaps.iter().all(|gap| index.first_stored(gap).is_none())
        }
        Err(_) => false,
    }
}

/// Returns whether this node has every event of the shard that `node` can supply.
pub(crate) async fn has_all_events_of_peer(replica: &Replica, peers: &PeerPool, node: NodeId) -> bool {
    let mut cursor = 0;
    while let Some(gap) = next_gap(replica, cursor) {
        if let Ok(_) | Err(FetchFailure::Failed) = fetch_from(replica, peers, node, &gap).await {
            // Wake the repair task. It may have marked these events as lost while `node` was down, and it
            // rarely retries lost events on its own.
            replica.event_journal.store.repair_needed.notify_one();
            return false;
        }
        cursor = *gap.end();
    }
    // Wait for the disk, because a fetched event stops counting as missing as soon as it is queued for
    // writing.
    replica.event_journal.sync().await.is_ok()
}

/// Returns the highest sequence number up to which any connected Raft member has deleted old events.
pub(crate) async fn highest_peer_retention_floor(replica: &Replica, peers: &PeerPool) -> u64 {
    let deadline = Instant::now() + RETENTION_FLOOR_TIMEOUT;
    let fetch_floor = |node| async move {
        // No event has the sequence number 0, so this fetches only `last_applied_sequence` and
        // `retention_floor`.
        let request = |reply| JournalRequest::Fetch(0..=0, reply);
        Some(EventJournalCall::ask(peers, node, replica.shard, request, deadline).await.ok()?.retention_floor)
    };
    let members = replica.membership.get();
    let mut nodes = peers.connected_nodes();
    nodes.retain(|&node| members.contains(node));
    join_all(nodes.into_iter().map(fetch_floor)).await.into_iter().flatten().max().unwrap_or(0)
}

/// Fills the replica's gaps as they appear. Each fetch takes one of `fetch_permits`. Never returns.
pub(crate) async fn run(replica: &Replica, peers: &PeerPool, fetch_permits: &Semaphore) {
    let store = &replica.event_journal.store;
    let mut backoff = BACKOFF_MIN;
    loop {
        let mut cursor = 0;
        while let Some(gap) = next_gap(replica, cursor) {
            let _permit = fetch_permits.acquire().await;
            if !fill_gap(replica, peers, &gap).await {
                cursor = *gap.end();
            }
        }
        let has_fillable_gaps = store.index().pending_gaps().next().is_some();
        let delay = if has_fillable_gaps { backoff } else { LOST_EVENTS_RETRY_INTERVAL };
        backoff = if has_fillable_gaps { (backoff * 2).min(BACKOFF_MAX) } else { BACKOFF_MIN };
        let _notified_or_due = timeout(delay, store.repair_needed.notified()).await;
    }
}

fn next_gap(replica: &Replica, cursor: u64) -> Option<SequenceRange> {
    replica.event_journal.store.index().gaps(cursor).next()
}

/// The reason why a member supplied none of the requested events.
#[derive(Clone, Copy, Debug)]
enum FetchFailure {
    /// The member holds none of the events.
    NotStored {
        last_applied_sequence: u64,
        retention_floor: u64,
    },
    Unreachable,
    /// The request failed, but the member is running and may hold the events.
    Failed,
}

/// Returns the sequence number up to which the requested events are lost. `failures` has one entry for each
/// other Raft member.
fn last_lost_sequence(failures: &[FetchFailure]) -> u64 {
    let mut applied_by_all = u64::MAX;
    let mut deleted_by_any = 0;
    for failure in failures {
        match *failure {
            FetchFailure::NotStored { last_applied_sequence, retention_floor } => {
                applied_by_all = applied_by_all.min(last_applied_sequence);
                deleted_by_any = deleted_by_any.max(retention_floor);
            }
            FetchFailure::Unreachable => applied_by_all = 0,
            FetchFailure::Failed => return 0,
        }
    }
    applied_by_all.max(deleted_by_any)
}

/// Fetches and stores events of `gap` from the first member that has any, and returns whether that succeeded.
/// If no member has any, records which part of `gap` is lost.
async fn fill_gap(replica: &Replica, peers: &PeerPool, gap: &SequenceRange) -> bool {
    let journal = &replica.event_journal;
    let members = replica.membership.get();
    // Disk writes are failing, so fetched events would only pile up in the write queue.
    if journal.store.index().is_write_failing {
        return false;
    }

    let mut nodes: Vec<NodeId> = members.nodes().filter(|node| node != replica.raft.node_id()).collect();
    let connected = peers.connected_nodes();
    nodes.sort_by_key(|node| !connected.contains(node));

    let mut failures = Vec::new();
    for node in nodes {
        match fetch_from(replica, peers, node, gap).await {
            Ok(blocks) => {
                for block in blocks {
                    journal.store.index().enqueue(block);
                }
                journal.store.flush_needed.notify_one();
                return journal.sync().await.is_ok();
            }
            Err(failure) => failures.push(failure),
        }
    }

    // Mark events as lost only if the member list came from the Raft log. A list from the configuration may
    // omit a node that has the events.
    if members.log_index.is_some() {
        let first = *gap.start();
        let last = last_lost_sequence(&failures).min(*gap.end());
        let mut index = journal.store.index();
        if index.lost_events.gaps(first..=last).next().is_some() {
            warn!(shard = %replica.shard, first, last, "no reachable node has these events; readers will miss them");
            index.lost_events.insert(first..=last);
        }
    }
    false
}

/// Fetches events of `gap` from `node`. On success, the result has at least one block.
async fn fetch_from(
    replica: &Replica,
    peers: &PeerPool,
    node: NodeId,
    gap: &SequenceRange,
) -> Result<Vec<EventBlock>, FetchFailure> {
    let request = |reply| JournalRequest::Fetch(gap.clone(), reply);
    let response =
        EventJournalCall::ask(peers, node, replica.shard, request, Instant::now() + FETCH_TIMEOUT).await;
    let response = response.map_err(|error| match error {
        Error::Unreachable { .. } | Error::NoAddress { .. } => FetchFailure::Unreachable,
        _ => FetchFailure::Failed,
    })?;
    let FetchResponse { blocks, last_applied_sequence, retention_floor } = response;
    let is_valid = |block: &EventBlock| {
        block.is_well_formed() && gap.contains(&block.first_sequence) && gap.contains(&block.last_sequence())
    };
    if blocks.is_empty() {
        Err(FetchFailure::NotStored { last_applied_sequence, retention_floor })
    } else if blocks.iter().all(is_valid) {
        Ok(blocks)
    } else {
        Err(FetchFailure::Failed)
    }
}

#[cfg(test)]
mod tests {
    use engine::codec::encode;

    use super::*;

    #[test]
    fn messages_keep_their_encoding() {
        assert_eq!(encode(&JournalRequest::Fetch(5..=7, Reply::new())), [1, 0, 5, 7]);
        assert_eq!(encode(&JournalRequest::Gaps(Reply::new())), [1, 1]);
        let bytes = [1, 1, 5, 1, 9, 2, 0xAB, 0xCD, 7, 4];
        let response: FetchResponse = engine::codec::decode(&bytes).expect("a response");
        assert_eq!((response.last_applied_sequence, response.retention_floor), (7, 4));
        assert_eq!((response.blocks[0].first_sequence, response.blocks[0].last_sequence()), (5, 5));
    }

    #[test]
    fn events_are_lost_only_if_a_peer_deleted_them_or_no_peer_has_them() {
        let not_stored = |last_applied_sequence, retention_floor| FetchFailure::NotStored {
            last_applied_sequence,
            retention_floor,
        };
        assert_eq!(last_lost_sequence(&[]), u64::MAX, "a single node");
        assert_eq!(last_lost_sequence(&[not_stored(90, 0), not_stored(70, 0)]), 70);
        assert_eq!(last_lost_sequence(&[not_stored(90, 0), FetchFailure::Unreachable]), 0);
        assert_eq!(last_lost_sequence(&[not_stored(90, 20), FetchFailure::Unreachable]), 20);
        assert_eq!(last_lost_sequence(&[not_stored(90, 20), FetchFailure::Failed]), 0);
    }
}
