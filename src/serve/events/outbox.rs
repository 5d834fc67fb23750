//! Reads events for webhook delivery from the shards that this node leads. Each webhook's position is a named
//! cursor (a consumer) in the shard's replicated state.

use std::future::pending;
use std::sync::Weak;
use std::time::Duration;

use engine::command::Acknowledge;
use engine::{Command, ConsumerName, Event, ShardId};
use gateway::EventType;
use node::Node;
use node::webhooks::{EventBatch, Outbox};

use super::consumers::propose;

/// Maximum events per delivery, about 60 KB.
const BATCH_EVENTS_MAX: usize = 100;
/// Delay before rereading a cursor or events that are not available yet.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// One webhook's [`Outbox`], backed by this node.
pub(super) struct NodeOutbox {
    pub(super) node: Weak<Node>,
    pub(super) consumer: ConsumerName,
    /// The event types that the webhook subscribes to.
    pub(super) event_types: Vec<EventType>,
}

/// Consecutive events of one shard.
struct EventRun {
    /// The number of events before the first one that were evicted without being delivered.
    missed: u64,
    events: Vec<Event>,
}

impl Outbox for NodeOutbox {
    async fn wait_until_leader(&self, shard: ShardId) -> u64 {
        loop {
            let leader_info = self.node.upgrade().and_then(|node| node.leader_info(shard));
            let Some(mut leader_info) = leader_info else { return pending().await };
            if leader_info.wait_for(Option::is_some).await.is_err() {
                return pending().await;
            }
            if let Some(cursor) = self.cursor(shard).await {
                return cursor;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn wait_until_not_leader(&self, shard: ShardId) {
        let leader_info = self.node.upgrade().and_then(|node| node.leader_info(shard));
        if let Some(mut leader_info) = leader_info {
            // An error means that the node is stopping, which also ends the leader term.
            drop(leader_info.wait_for(Option::is_none).await);
        }
    }

    async fn next_batch(&self, shard: ShardId, cursor: u64) -> EventBatch {
        loop {
            let newest = self.node.upgrade().and_then(|node| node.watch_event_sequence(shard));
            let Some(mut newest) = newest else { return pending().await };
            // A restarted replica may not have reapplied its events yet.
            if newest.wait_for(|newest_sequence| *newest_sequence > cursor).await.is_err() {
                return pending().await;
            }
            let run = self.read_run(shard, cursor).await;
            match run.and_then(|run| self.build_batch(shard, &run)) {
                Some(batch) => return batch,
                None => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    async fn acknowledge(&self, shard: ShardId, sequence: u64) -> bool {
        let Some(node) = self.node.upgrade() else { return false };
        let acknowledge =
            Acknowledge { consumer: self.consumer.clone(), replay_count: engine::Extension(0), sequence };
        propose(&node, shard, Command::Acknowledge(acknowledge)).await
    }
}

impl NodeOutbox {
    /// Returns the webhook's cursor, or `None` if the shard has no such consumer yet.
    async fn cursor(&self, shard: ShardId) -> Option<u64> {
        let (node, consumer) = (self.node.upgrade()?, self.consumer.clone());
        node.inspect(shard, move |engine| engine.consumer_cursor(&consumer)).await?
    }

    async fn read_run(&self, shard: ShardId, cursor: u64) -> Option<EventRun> {
        let node = self.node.upgrade()?;
        Some(EventRun { missed: 0, events: node.read_events(shard, cursor, BATCH_EVENTS_MAX).await.ok()? })
    }

    /// Builds a batch, or returns `None` if there are no events. The batch has a body only if it includes a
    /// subscribed event or reports missed ones.
    fn build_batch(&self, shard: ShardId, EventRun { missed, events }: &EventRun) -> Option<EventBatch> {
        let last = events.last()?;
        let is_subscribed = |event: &&Event| {
            EventType::of(&event.payload).is_some_and(|found| self.event_types.contains(&found))
        };
        let subscribed: Vec<&Event> = events.iter().filter(is_subscribed).collect();
        let id = format!("{}_{}", last.id(shard), subscribed.len());
        let has_body = !subscribed.is_empty() || *missed > 0;
        let body =
            has_body.then(|| gateway::webhook_body(shard, &subscribed, *missed, last.occurred_at).into());
        Some(EventBatch { id, last_sequence: last.sequence, body, missed_events: *missed })
    }
}

#[cfg(test)]
mod tests {
    use engine::view::Adjustment;
    use engine::{AdjustmentId, EventPayload, LogTime, Stock};
    use serde_json::Value;

    use super::*;

    fn adjustments(sequences: std::ops::RangeInclusive<u64>) -> Vec<Event> {
        let adjustment = Adjustment {
            id: AdjustmentId::default(),
            product: "x".parse().expect("an id"),
            delta: 1,
            reason: "a box".parse().expect("a reason"),
            stock: Stock::default(),
            created_at: LogTime(0),
        };
        let payload = EventPayload::Adjustment(Box::new(adjustment));
        sequences
            .map(|sequence| Event { sequence, occurred_at: LogTime(7), payload: payload.clone() })
            .collect()
    }

    fn delivered(event_types: Vec<EventType>, run: &EventRun) -> (u64, Option<(u64, usize)>) {
        let outbox =
            NodeOutbox { node: Weak::new(), consumer: "webhook-x".parse().expect("a name"), event_types };
        let batch = outbox.build_batch(ShardId(1), run).expect("there are events");
        let body = batch.body.map(|body| serde_json::from_slice::<Value>(&body).expect("JSON"));
        let summarize = |body: Value| {
            let events = body["data"].as_array().expect("a list").len();
            (body["missed"].as_u64().expect("a number"), events)
        };
        (batch.last_sequence, body.map(summarize))
    }

    #[test]
    fn batch_has_subscribed_events_and_missed_count() {
        let run = |missed| EventRun { missed, events: adjustments(5..=7) };
        assert_eq!(delivered(vec![EventType::Adjustment], &run(0)), (7, Some((0, 3))));
        assert_eq!(delivered(vec![EventType::Order], &run(0)), (7, None));
        assert_eq!(delivered(vec![EventType::Order], &run(4)), (7, Some((4, 0))));
    }
}
