//! The event journal, which stores each replica's events on disk. See `docs/adr/0021-events.md`.
//!
//! Applying Raft log entries produces events. A replica queues these events, and a task syncs them to segment
//! files. Until then, only the Raft log can reproduce them. A snapshot lets that log be purged, so it first
//! waits for the journal to sync. A replica that skipped or lost events fetches them from its peers.

pub mod backup_files;
mod handle;
pub(crate) mod index;
mod losses;
pub(crate) mod retention;
pub(crate) mod salvage;
mod segment;
pub(crate) mod sequence_ranges;
mod store;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod tests;

use std::io;
use std::path::Path;

use bincode::{Decode, Encode};
use engine::ShardId;
use raft::disk::Disk;

pub(crate) use self::handle::{DIGEST_CHUNK_EVENTS, Journal};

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
