//! Implements sink administration for the fake backend. A sink is an external system that receives events.
//! The fake has one PostgreSQL sink, named `reports`, whose deliveries are failing.

use std::time::Instant;

use api_model::{SinkShardStatus, SinkStatus, SinkType};
use futures_util::future::BoxFuture;
use gateway::backend_api::{ReplayError, ReplayFrom, SinkAdmin};

use super::FakeBackend;

impl SinkAdmin for FakeBackend {
    fn status(&self) -> BoxFuture<'_, Vec<SinkStatus>> {
        let (lag_events, lag_seconds, error) = (7, 1.5, Some("connection refused".to_owned()));
        let shard_status = SinkShardStatus {
            shard: 0,
            leader: Some(2),
            cursor: 40,
            lag_events,
            lag_seconds,
            failures: 3,
            error,
        };
        let (name, kind) = ("reports".to_owned(), SinkType::Postgres);
        Box::pin(async move {
            vec![SinkStatus {
                name,
                kind: SinkType::into(kind),
                lag_events,
                lag_seconds,
                missed_events: 0,
                shards: vec![shard_status],
            }]
        })
    }

    fn replay<'a>(
        &'a self,
        name: &'a str,
        from: ReplayFrom,
        _: Instant,
    ) -> BoxFuture<'a, Result<u64, ReplayError>> {
        Box::pin(async move {
            self.inject_next_fault().await.map_err(ReplayError::Submit)?;
            if name != "reports" {
                return Err(ReplayError::NotFound);
            }
            self.state().last_replay = Some(from);
            Ok(47)
        })
    }
}

impl FakeBackend {
    pub(crate) fn last_replay(&self) -> Option<ReplayFrom> {
        self.state().last_replay
    }
}
