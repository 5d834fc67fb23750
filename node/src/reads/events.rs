//! Reads a shard's events from the local journal, or from a node that has a replica of the shard. A cursor is
//! the sequence number after which a read starts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::{ConsumerName, Event, EventBlock, ShardId, UnixMillis, codec};
use raft::peer::PeerPool;

use crate::cluster::journal_repair;
use crate::reads::remote::{JournalReply, REMOTE_READ_TIMEOUT, RemoteRead, RemoteReadState};
use crate::replica::Replica;
use crate::replica::replicas::Replicas;
use crate::storage::event_journal::index::EventWatermarks;
use crate::storage::event_journal::{JournalReadError, retention};

/// A response takes no more events once its encoded size reaches this limit. The limit is half of the maximum
/// size of a message between nodes.
const PAGE_BYTES_MAX: usize = 4 << 20;
/// Short, because a status request waits for the consumers' positions.
const POSITIONS_TIMEOUT: Duration = Duration::from_secs(2);

/// The events in one response to another node.
#[derive(Encode, Decode)]
pub(crate) struct RemoteEventPage {
    events: Vec<Event>,
    /// Whether requested events were left out because of their size.
    is_truncated: bool,
}

/// How far a destination has got in one shard's events. The position is part of the shard's replicated state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerPosition {
    /// The sequence number of the last event that was delivered.
    pub cursor: u64,
    /// The number of times that an operator has moved the cursor to replay events.
    pub replay_count: u32,
}

/// Reads the events of any shard.
#[derive(Clone)]
pub struct EventReader {
    pub(crate) max_age: Duration,
    pub(crate) replicas: Replicas,
    pub(crate) peers: PeerPool,
    pub(crate) remote_reads: RemoteReadState,
}

impl EventReader {
    /// Reads up to `limit` consecutive events after the sequence number `after`. Removes the personal data of
    /// buyers who asked for its erasure. The result is empty if the replica has applied no later event. It is
    /// shorter than `limit` only if it reaches the newest event or a missing event.
    pub async fn read_events(
        &self,
        shard: ShardId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Event>, JournalReadError> {
        let Some(replica) = self.replicas.get_serving(shard) else {
            return self.read_remote_events(shard, after, limit).await;
        };
        let mut events = replica.event_journal.read_events(after, limit).await?;
        if !events.is_empty() {
            let erased_buyers = replica.inbox.inspect(|core| core.engine().erased_buyers()).await;
            let erased_buyers = erased_buyers.ok_or(JournalReadError::Unavailable)?;
            for event in events.iter_mut() {
                erased_buyers.redact_event(event);
            }
        }
        Ok(events)
    }

    async fn read_remote_events(
        &self,
        shard: ShardId,
        mut after_sequence: u64,
        limit: usize,
    ) -> Result<Vec<Event>, JournalReadError> {
        let mut events: Vec<Event> = Vec::new();
        loop {
            let read = |reply| RemoteRead::Events {
                after_sequence,
                limit: limit.saturating_sub(events.len()),
                reply,
            };
            let page = match self.read_remote_journal(shard, read).await {
                Err(JournalReadError::Missed { .. }) if !events.is_empty() => return Ok(events),
                result => result?,
            };
            events.extend(page.events);
            match events.last() {
                Some(last) if page.is_truncated && last.sequence > after_sequence => {
                    after_sequence = last.sequence
                }
                _ => return Ok(events),
            }
        }
    }

    /// Like [`Self::read_events`], but truncates the events to fit one response to another node.
    pub(crate) async fn read_event_page(
        &self,
        shard: ShardId,
        after: u64,
        limit: usize,
    ) -> Result<RemoteEventPage, JournalReadError> {
        let mut events = self.read_events(shard, after, limit).await?;
        let mut encoded_size = 0;
        let last_included_index = events.iter().position(|event| {
            encoded_size += codec::encoded_len(event);
            encoded_size >= PAGE_BYTES_MAX
        });
        let count = last_included_index.map_or(events.len(), |last| last + 1);
        let is_truncated = count < events.len();
        events.truncate(count);
        Ok(RemoteEventPage { events, is_truncated })
    }

    /// Returns the sequence number of the newest event that a local or remote replica of `shard` has applied.
    /// Later reads on this node see a state that includes that event.
    pub async fn applied_event_sequence(&self, shard: ShardId) -> Result<u64, JournalReadError> {
        if self.replicas.serves_shard(shard) {
            let sequence = self.replicas.inspect_shard(shard, engine::Shard::event_sequence).await;
            return sequence.ok_or(JournalReadError::Unavailable);
        }
        let sequence = self.read_remote_journal(shard, RemoteRead::AppliedEventSequence).await?;
        self.remote_reads.require_event_sequence(shard, sequence);
        Ok(sequence)
    }

    /// Waits until the shard has recorded the losses that this node knows of.
    pub async fn wait_until_losses_are_recorded(&self, shard: ShardId) {
        if let Some(replica) = self.replicas.get(shard) {
            replica.while_open(replica.event_journal.wait_until_losses_are_recorded()).await;
        }
    }

    /// Reads consecutive events from `after + 1` up to at most `last_sequence`, about 1 MiB per call, for a
    /// backup. The result is empty if this replica has applied none of those events. Unlike
    /// [`Self::read_events`], this keeps the personal data of erased buyers.
    pub async fn read_event_blocks(
        &self,
        shard: ShardId,
        after: u64,
        last_sequence: u64,
    ) -> Result<Vec<EventBlock>, JournalReadError> {
        let journal = &self.require_open_replica(shard)?.event_journal;
        journal.read_blocks(journal.applied_range(after, last_sequence)).await
    }

    /// Returns the cursor from which to read the oldest event in the local journal. Skips expired events,
    /// which are about to be deleted.
    pub async fn oldest_event_cursor(&self, shard: ShardId) -> Result<u64, JournalReadError> {
        let replica = self.require_open_replica(shard)?;
        let now = replica.agreed_time().await;
        let index = replica.event_journal.store.index();
        Ok(index.skip_missed(retention::expired_through(&index, self.max_age, now)))
    }

    /// Like [`Self::oldest_event_cursor`], but also skips the events that another node may have deleted, so
    /// that other nodes can read from the cursor too. Nodes keep different events because they delete whole
    /// segment files, and the file boundaries differ between nodes.
    pub async fn oldest_cluster_wide_event_cursor(&self, shard: ShardId) -> Result<u64, JournalReadError> {
        let Some(replica) = self.replicas.get_serving(shard) else {
            return self.read_remote_journal(shard, RemoteRead::OldestEventCursor).await;
        };
        let max_age_ms = u64::try_from(self.max_age.as_millis()).unwrap_or(u64::MAX);
        let expired_before = UnixMillis(replica.agreed_time().await.0.saturating_sub(max_age_ms));
        let unexpired_cursor = self.event_cursor_at(shard, expired_before).await?;
        let peer_deleted_through = journal_repair::highest_peer_retention_floor(&replica, &self.peers).await;
        let index = replica.event_journal.store.index();
        let EventWatermarks { last_applied, journal_start_cursor, acknowledged_through } = index.watermarks;
        let cursor = unexpired_cursor
            .min(acknowledged_through)
            .max(journal_start_cursor)
            .max(peer_deleted_through.min(last_applied));
        Ok(index.skip_missed(cursor))
    }

    /// Returns the cursor before the first retained event that occurred at or after `time`.
    pub async fn event_cursor_at(&self, shard: ShardId, time: UnixMillis) -> Result<u64, JournalReadError> {
        let Some(replica) = self.replicas.get_serving(shard) else {
            return self.read_remote_journal(shard, |reply| RemoteRead::EventCursorAt(time, reply)).await;
        };
        let journal = &replica.event_journal;
        let mut low = self.oldest_event_cursor(shard).await?;
        let mut high = journal.store.index().watermarks.last_applied;
        // Event times decrease only where a restore has set log time back. The search may then stop among the events
        // with wrong times, but it skips no later one.
        while low < high {
            let middle = low.midpoint(high);
            let cursor = journal.store.index().skip_missed(middle);
            match journal.read_events(cursor, 1).await.map_err(|_| JournalReadError::Unavailable)?.first() {
                Some(event) if event.occurred_at < time => low = event.sequence,
                _ => high = middle,
            }
        }
        Ok(journal.store.index().skip_missed(low))
    }

    /// Reads from a replica of `shard` the sequence number of the newest event and each consumer's position.
    pub(crate) async fn consumer_positions(
        &self,
        shard: ShardId,
    ) -> Option<(u64, BTreeMap<ConsumerName, ConsumerPosition>)> {
        if !self.replicas.serves_shard(shard) {
            let read = RemoteRead::EventConsumerPositions;
            return self.remote_reads.read_remote(shard, read, POSITIONS_TIMEOUT).await.ok();
        }
        let read = |engine: &engine::Shard| {
            let positions = engine.consumers().map(|(name, cursor)| {
                (name.clone(), ConsumerPosition { cursor, replay_count: engine.replay_count(name) })
            });
            (engine.event_sequence(), positions.collect::<BTreeMap<_, _>>())
        };
        self.replicas.inspect_shard(shard, read).await
    }

    /// Returns the time of the first retained event after `cursor`, if this node can read it.
    pub(crate) async fn next_event_time(&self, shard: ShardId, cursor: u64) -> Option<UnixMillis> {
        let events = match self.read_events(shard, cursor, 1).await {
            Err(JournalReadError::Missed { resume_after }) => self.read_events(shard, resume_after, 1).await,
            result => result,
        };
        Some(events.ok()?.first()?.occurred_at)
    }

    fn require_open_replica(&self, shard: ShardId) -> Result<Arc<Replica>, JournalReadError> {
        self.replicas.get(shard).ok_or(JournalReadError::Unavailable)
    }

    async fn read_remote_journal<T: Decode<()>>(
        &self,
        shard: ShardId,
        read: impl FnOnce(JournalReply<T>) -> RemoteRead,
    ) -> Result<T, JournalReadError> {
        self.remote_reads
            .read_remote(shard, read, REMOTE_READ_TIMEOUT)
            .await
            .unwrap_or(Err(JournalReadError::Unavailable))
    }
}
