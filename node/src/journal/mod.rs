//! The event journal: each replica's events on disk.

use std::time::Duration;

use engine::{Event, LogTime, ShardId};

use crate::Node;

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
        _shard: ShardId,
        _after: u64,
        _limit: usize,
    ) -> Result<Vec<Event>, ReadError> {
        todo!()
    }

    /// Returns the cursor before the oldest retained event that is not about to be dropped.
    pub async fn oldest_event_cursor(&self, _shard: ShardId) -> Result<u64, ReadError> {
        todo!()
    }

    /// Returns the cursor before the first retained event that occurred at or after `time`.
    pub async fn event_cursor_at(&self, _shard: ShardId, _time: LogTime) -> Result<u64, ReadError> {
        todo!()
    }

    pub fn journal_stats(&self) -> impl Iterator<Item = (ShardId, JournalStats)> {
        self.replicas.iter().map(|replica| (replica.shard, JournalStats::default()))
    }
}
