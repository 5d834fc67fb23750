//! The event journal: each replica's events on disk (ADR 21).
//!
//! The inventory actor queues the events that it applies, and a task syncs them to segment files. Until then,
//! replaying the Raft log reproduces them, so a snapshot waits for the journal before the log is purged. A
//! replica fetches the events that it skipped or lost from its peers.

mod contents;
mod handle;
mod ranges;
pub(crate) mod repair;
mod retention;
mod segment;
mod store;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod tests;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use engine::{Event, EventBlock, LogTime, ShardId};
use futures_util::future::{join, join_all};
use raft::disk::Disk;
use raft::peer::Peers;
use tokio::sync::Semaphore;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::contents::Progress;
pub(crate) use self::handle::Journal;
use self::handle::{FLUSH_BYTES, SEGMENT_BYTES_MAX};
use self::store::Store;
use crate::replica::Replica;
use crate::shard::clock::ClockReading;
use crate::{Config, Node};

/// Number of shards that fetch events at once. Fetches share their connections with forwarded requests.
const FETCH_CONCURRENCY: usize = 2;
/// Interval between the verifications of two segments. A pass over 10 GiB takes about 11 hours.
const SCRUB_INTERVAL: Duration = Duration::from_secs(60);

/// How long the journal keeps events.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// Age after which events are dropped, once every webhook and sink has acknowledged them.
    pub max_age: Duration,
    /// Size of the journals of all shards above which the oldest events are dropped, acknowledged or not.
    pub max_bytes: u64,
}

impl Default for Retention {
    fn default() -> Retention {
        Retention { max_age: Duration::from_secs(7 * 86_400), max_bytes: 10 << 30 }
    }
}

/// Name of the consumer that makes a shard journal its events for `GET /v1/events`. It never acknowledges them.
pub const READERS_CONSUMER: &str = "readers";

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The next event is not retained. Reading can continue after `resume_after`.
    #[error("the events up to {resume_after} are no longer retained")]
    Missed { resume_after: u64 },
    /// The next event cannot be read yet, for example because it is being fetched from a peer.
    #[error("the events are temporarily unavailable on this node")]
    Unavailable,
}

/// The state of one shard's journal on this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalStats {
    pub bytes: u64,
    /// The part of `bytes` that a webhook or sink has not acknowledged.
    pub unacknowledged_bytes: u64,
    /// Events that this replica should have and has not fetched from a peer yet.
    pub missing_events: u64,
    /// Damaged segments found since the node started.
    pub damaged_segments: u64,
    /// Whether the latest write failed.
    pub is_write_failing: bool,
}

impl Node {
    /// Reads up to `limit` consecutive events after the sequence number `after`, with erased buyers redacted.
    /// Returns none if this replica has applied no later event. Returns fewer than `limit` only at the newest
    /// event or before a gap.
    pub async fn read_events(
        &self,
        shard: ShardId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Event>, ReadError> {
        let replica = self.journal_replica(shard)?;
        let mut events = replica.journal.read_events(after, limit).await?;
        if !events.is_empty() {
            let erasures = replica.inbox.inspect(|core| core.engine().erasures()).await;
            let erasures = erasures.ok_or(ReadError::Unavailable)?;
            events.iter_mut().for_each(|event| erasures.redact_event(event));
        }
        Ok(events)
    }

    /// Reads consecutive events from `after + 1` up to at most `last`, about 1 MiB per call, for a backup.
    /// Returns none if this replica has applied none of them. Erased buyers are not redacted.
    pub async fn read_event_blocks(
        &self,
        shard: ShardId,
        after: u64,
        last: u64,
    ) -> Result<Vec<EventBlock>, ReadError> {
        let journal = &self.journal_replica(shard)?.journal;
        journal.read_blocks(journal.applied_range(after, last)).await
    }

    /// Returns the cursor before the oldest retained event that is not about to be dropped.
    pub async fn oldest_event_cursor(&self, shard: ShardId) -> Result<u64, ReadError> {
        let contents = self.journal_replica(shard)?.journal.store.contents();
        let now = LogTime(ClockReading::now().wall_ms);
        Ok(contents.skip_missed(retention::expired_through(&contents, self.config.journal.max_age, now)))
    }

    /// Like [`Node::oldest_event_cursor`], for a cursor that other nodes will read from. Nodes drop whole
    /// segments, whose boundaries differ, so this skips the events that a peer may have dropped.
    pub async fn oldest_shared_event_cursor(&self, shard: ShardId) -> Result<u64, ReadError> {
        let replica = self.journal_replica(shard)?;
        let max_age_ms = u64::try_from(self.config.journal.max_age.as_millis()).unwrap_or(u64::MAX);
        let expired_before = LogTime(ClockReading::now().wall_ms.saturating_sub(max_age_ms));
        let unexpired = self.event_cursor_at(shard, expired_before).await?;
        let peer_floor = repair::highest_peer_floor(replica, &self.peers).await;
        let contents = replica.journal.store.contents();
        let Progress { applied, oldest_cursor, acknowledged } = contents.progress;
        let cursor = unexpired.min(acknowledged).max(oldest_cursor).max(peer_floor.min(applied));
        Ok(contents.skip_missed(cursor))
    }

    /// Returns the cursor before the first retained event that occurred at or after `time`.
    pub async fn event_cursor_at(&self, shard: ShardId, time: LogTime) -> Result<u64, ReadError> {
        let journal = &self.journal_replica(shard)?.journal;
        let mut low = self.oldest_event_cursor(shard).await?;
        let mut high = journal.store.contents().progress.applied;
        // A binary search, since event times never decrease.
        while low < high {
            let middle = low.midpoint(high);
            let cursor = journal.store.contents().skip_missed(middle);
            match journal.read_events(cursor, 1).await.map_err(|_| ReadError::Unavailable)?.first() {
                Some(event) if event.occurred_at < time => low = event.sequence,
                _ => high = middle,
            }
        }
        Ok(journal.store.contents().skip_missed(low))
    }

    pub fn journal_stats(&self) -> impl Iterator<Item = (ShardId, JournalStats)> {
        self.replicas.iter().map(|replica| (replica.shard, replica.journal.store.contents().stats()))
    }

    fn journal_replica(&self, shard: ShardId) -> Result<&Replica, ReadError> {
        self.replicas.get(usize::from(shard.0)).ok_or(ReadError::Unavailable)
    }
}

/// Writes the journal of `shard` into a new data directory, from `blocks` in ascending order. The events up to
/// the sequence number `floor` count as dropped. Blocks the thread.
///
/// # Errors
/// Fails if `blocks` yields an error or a malformed block, and on I/O errors.
pub fn restore(
    disk: Arc<dyn Disk>,
    data_dir: &Path,
    shard: ShardId,
    floor: u64,
    blocks: impl IntoIterator<Item = io::Result<EventBlock>>,
) -> io::Result<()> {
    let store = Store::open(disk, data_dir, shard, SEGMENT_BYTES_MAX)?;
    store.start_after(floor)?;
    for block in blocks {
        let block = block?;
        if !block.is_well_formed() {
            let reason = format!("the block at event {} of shard {shard} is malformed", block.first_sequence);
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        store.contents().enqueue(block);
        if store.contents().queued_bytes() >= 8 * FLUSH_BYTES {
            store.flush()?;
        }
    }
    store.flush()
}

/// Writes, repairs, trims and verifies the journals of all shards until `stop` is cancelled.
pub(crate) async fn run(
    replicas: Arc<[Replica]>,
    peers: Peers,
    disk: Arc<dyn Disk>,
    config: Config,
    stop: CancellationToken,
) {
    let journals: Vec<Journal> = replicas.iter().map(|replica| replica.journal.clone()).collect();
    let permits = Semaphore::new(FETCH_CONCURRENCY);
    let shards = replicas
        .iter()
        .map(|replica| join(replica.journal.write_continuously(), repair::run(replica, &peers, &permits)));
    let maintenance = join(retention::run(&journals, &disk, &config), scrub(&journals));
    stop.run_until_cancelled(join(join_all(shards), maintenance)).await;
}

/// Verifies one segment after another, so that damage is repaired while peers still have the events.
async fn scrub(journals: &[Journal]) {
    loop {
        sleep(SCRUB_INTERVAL).await;
        for journal in journals.iter().filter(|journal| journal.store.contents().segments().next().is_some())
        {
            // Stop at the current end, or a busy shard would keep the others from being verified.
            let (mut cursor, end) = (0, journal.store.contents().progress.applied);
            while cursor < end
                && let Ok(Some(last)) = journal.blocking(move |store| store.scrub_after(cursor)).await
            {
                cursor = last;
                sleep(SCRUB_INTERVAL).await;
            }
        }
    }
}
