//! The delivery status of webhooks and sinks, and replays of their events.

use std::time::Instant;

use api_model::SinkStatus;
use engine::{Refusal, SubmitError, UnixMillis};
use futures_util::future::BoxFuture;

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
