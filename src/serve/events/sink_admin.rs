//! Implements the admin API that reports the delivery status of event consumers and replays events to them.
//! The API calls a consumer a sink.

use std::sync::Weak;
use std::time::Instant;

use api_model::{SinkShardStatus, SinkStatus, SinkType};
use engine::{ShardId, SubmitError};
use futures_util::future::{BoxFuture, join_all};
use gateway::backend_api::{ReplayError, ReplayFrom, SinkAdmin};
use node::Node;
use node::jobs::delivery::{self, Consumer, ConsumerKind, ConsumerStatus, ReplayStart};

pub(super) struct NodeSinkAdmin {
    pub(super) node: Weak<Node>,
    pub(super) consumers: Vec<Consumer>,
}

impl SinkAdmin for NodeSinkAdmin {
    fn status(&self) -> BoxFuture<'_, Vec<SinkStatus>> {
        Box::pin(async move {
            let Some(node) = self.node.upgrade().filter(|_| !self.consumers.is_empty()) else {
                return Vec::new();
            };
            let shards = (0..node.config.shard_count).map(ShardId);
            let statuses_by_shard =
                join_all(shards.map(|shard| node.delivery.consumer_statuses(shard, &self.consumers))).await;
            let summarize_consumer = |(index, consumer)| {
                summarize(consumer, statuses_by_shard.iter().map(|shard| &shard[index]).collect())
            };
            self.consumers.iter().enumerate().map(summarize_consumer).collect()
        })
    }

    fn replay<'a>(
        &'a self,
        name: &'a str,
        from: ReplayFrom,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<u64, ReplayError>> {
        Box::pin(async move {
            let consumer = self.consumers.iter().find(|consumer| consumer.name == name);
            let consumer = consumer.ok_or(ReplayError::NotFound)?;
            let node = self.node.upgrade().ok_or(ReplayError::Submit(SubmitError::Unavailable))?;

            let start = match from {
                ReplayFrom::Oldest | ReplayFrom::Time(_) if consumer.kind == ConsumerKind::Mail => {
                    return Err(ReplayError::Mail);
                }
                ReplayFrom::Oldest if consumer.kind == ConsumerKind::Postgres => ReplayStart::Beginning,
                ReplayFrom::Oldest => ReplayStart::OldestRetained,
                ReplayFrom::Time(time) => ReplayStart::Time(time),
                ReplayFrom::Now => ReplayStart::Now,
            };

            node.delivery.replay(&consumer.cursor_name(), start, deadline.into()).await.map_err(|error| {
                match error {
                    delivery::ReplayError::Refused(refusal) => ReplayError::Refused(refusal),
                    delivery::ReplayError::Submit(error) => ReplayError::Submit(error),
                }
            })
        })
    }
}

/// Combines a consumer's per-shard statuses into one. `statuses` is indexed by shard.
fn summarize(consumer: &Consumer, statuses: Vec<&ConsumerStatus>) -> SinkStatus {
    let shards = (0..).zip(&statuses).map(|(shard, status)| SinkShardStatus {
        shard,
        leader: status.leader,
        cursor: status.cursor,
        lag_events: status.lag_events,
        lag_seconds: status.lag.as_secs_f64(),
        failures: status.consecutive_failures.into(),
        error: status.error.clone(),
    });
    SinkStatus {
        name: consumer.name.clone(),
        kind: match consumer.kind {
            ConsumerKind::Webhook => SinkType::Webhook,
            ConsumerKind::Postgres => SinkType::Postgres,
            ConsumerKind::Kafka => SinkType::Kafka,
            ConsumerKind::Mail => SinkType::Mail,
        }
        .into(),
        lag_events: statuses.iter().map(|status| status.lag_events).sum(),
        lag_seconds: statuses.iter().map(|status| status.lag).max().unwrap_or_default().as_secs_f64(),
        missed_events: statuses.iter().map(|status| status.missed_events).sum(),
        shards: shards.collect(),
    }
}
