//! The delivery status of webhooks and sinks, and replays of their events.

use std::time::Instant;

use engine::{Refusal, SubmitError, UnixMillis};
use futures_util::future::BoxFuture;
use serde::Serialize;
use utoipa::ToSchema;

/// Administers the configured webhooks and sinks. The futures are boxed, which is cheap enough because only
/// operators' requests call this trait.
pub trait SinkAdmin: Send + Sync + 'static {
    /// Returns the status of every webhook and sink, on all shards.
    fn status(&self) -> BoxFuture<'_, Vec<SinkStatus>>;

    /// Moves the cursor of the webhook or sink `name` on every shard. Returns the number of events that
    /// follow the new cursors. After an error, some cursors may have moved.
    fn replay<'a>(
        &'a self,
        name: &'a str,
        from: ReplayFrom,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<u64, ReplayError>>;
}

/// The delivery status of a webhook or sink.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct SinkStatus {
    /// The name in the configuration.
    pub name: String,
    /// The kind of destination.
    #[serde(rename = "type")]
    pub kind: SinkType,
    /// The number of events that are not acknowledged yet, on all shards.
    pub lag_events: u64,
    /// The age of the oldest event that is not acknowledged yet, or 0 if there is none.
    pub lag_seconds: f64,
    /// The number of events that were dropped before delivery, as counted by the current shard leaders.
    pub missed_events: u64,
    /// The status on each shard.
    pub shards: Vec<SinkShardStatus>,
}

/// The kind of destination that receives events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SinkType {
    Webhook,
    Postgres,
    Kafka,
    Mail,
}

/// The delivery status of a webhook or sink on one shard.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct SinkShardStatus {
    /// The shard number.
    pub shard: u16,
    /// The ID of the node that delivers the shard's events, if the shard has a leader.
    pub leader: Option<u64>,
    /// The sequence number of the last acknowledged event.
    pub cursor: u64,
    /// The number of events that are not acknowledged yet.
    pub lag_events: u64,
    /// The age of the oldest event that is not acknowledged yet, or 0 if there is none.
    pub lag_seconds: f64,
    /// The number of consecutive failed delivery attempts.
    pub failures: u64,
    /// A human-readable description of why delivery is failing, if it is.
    pub error: Option<String>,
}

/// The first event of a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayFrom {
    /// The oldest retained event. A PostgreSQL sink instead refills its tables from the current state.
    Oldest,
    /// The first retained event that occurred at or after this time.
    Time(UnixMillis),
    /// The next new event, which skips the backlog.
    Now,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplayError {
    /// No webhook or sink has this name.
    NotFound,
    /// The replay would send old mail again.
    Mail,
    /// A shard refused to move its cursor.
    Refused(Refusal),
    /// A shard or its event files are unavailable.
    Submit(SubmitError),
}
