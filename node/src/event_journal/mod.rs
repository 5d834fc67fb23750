//! The event journal, which stores each replica's events on disk. See `docs/adr/0021-events.md`.
//!
//! Applying Raft log entries produces events. A replica queues these events, and a task syncs them to segment
//! files. Until then, only the Raft log can reproduce them. A snapshot lets that log be purged, so it first
//! waits for the journal to sync. A replica that skipped or lost events fetches them from its peers.

pub mod backup_files;
mod handle;
mod index;
pub(crate) mod read;
pub(crate) mod repair;
mod retention;
pub(crate) mod salvage;
mod segment;
mod sequence_ranges;
mod store;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod tests;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::ShardId;
use futures_util::future::join;
use raft::disk::Disk;
use raft::peer::PeerPool;
use tokio::sync::Semaphore;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

pub(crate) use self::handle::Journal;
use crate::Config;
use crate::replicas::Replicas;

/// Maximum number of shards that fetch events from peers at once. The limit leaves room for forwarded client
/// requests, which use the same connections.
const FETCH_CONCURRENCY: usize = 2;
/// Pause between verifying one segment and the next. A pass over 10 GiB takes about 11 hours.
const SEGMENT_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// How long the journal keeps events.
#[derive(Clone, Copy, Debug)]
pub struct JournalRetention {
    /// Age after which events are dropped, once every webhook and sink has acknowledged them.
    pub max_age: Duration,
    /// Maximum total size of all shards' journals. Above it, the oldest events are dropped, acknowledged or
    /// not.
    pub max_bytes: u64,
}

impl Default for JournalRetention {
    fn default() -> JournalRetention {
        JournalRetention { max_age: Duration::from_secs(7 * 86_400), max_bytes: 10 << 30 }
    }
}

/// Name of the built-in event consumer for `GET /v1/events`. A shard writes events to its journal only while
/// it has a consumer, so this one exists to keep the journal written. It never acknowledges events.
pub const EVENT_FEED_CONSUMER: &str = "readers";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum JournalReadError {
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

/// Durably removes the files of a journal that is not open. Does blocking I/O.
pub(crate) fn remove(disk: &dyn Disk, data_dir: &Path, shard: ShardId) -> io::Result<()> {
    let dir = store::journal_dir(data_dir, shard);
    let names = match disk.list(&dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        names => names?,
    };
    names.iter().try_for_each(|name| disk.remove(&dir.join(name)))?;
    disk.sync_dir(&dir)
}

/// Writes, repairs, trims and verifies the journals of the open replicas until `stop` is cancelled.
pub(crate) async fn run(
    replicas: Replicas,
    peers: PeerPool,
    disk: Arc<dyn Disk>,
    config: Config,
    stop: CancellationToken,
) {
    let peers = &peers;
    let fetch_permits = &Semaphore::new(FETCH_CONCURRENCY);
    let write_and_repair = replicas.run_for_each(|replica| async move {
        join(replica.event_journal.write_continuously(), repair::run(&replica, peers, fetch_permits)).await;
    });
    let maintenance = join(retention::run(&replicas, &disk, &config), verify_all_journals(&replicas));
    stop.run_until_cancelled(join(write_and_repair, maintenance)).await;
}

/// Verifies the segments one at a time, so that damage is repaired while peers still have the events.
async fn verify_all_journals(replicas: &Replicas) {
    loop {
        sleep(SEGMENT_CHECK_INTERVAL).await;
        for slot in replicas.slots() {
            if let Some(replica) = slot.replica() {
                replica.while_open(verify_journal(&replica.event_journal)).await;
            }
        }
    }
}

async fn verify_journal(journal: &Journal) {
    if journal.store.index().segments().next().is_none() {
        return;
    }
    // Stop at the current end, or a busy shard would keep the others from being verified.
    let mut cursor = 0;
    let end = journal.store.index().watermarks.last_applied;
    while cursor < end
        && let Ok(Some(last)) = journal.run_blocking(move |store| store.verify_segment_after(cursor)).await
    {
        cursor = last;
        sleep(SEGMENT_CHECK_INTERVAL).await;
    }
}
