//! Reads events for webhook delivery from the shards that this node leads.

use std::future::pending;
use std::sync::Weak;
use std::time::Duration;

use engine::command::Acknowledge;
use engine::{Command, ConsumerName, Event, ShardId};
use gateway::EventType;
use raft::node::Node;
use webhooks::{Lot, Outbox};

use super::consumers::record;

/// Maximum events per delivery, about 60 KB.
const LOT_MAX: usize = 100;
/// Delay before rereading a cursor or events that are not available yet.
const PAUSE: Duration = Duration::from_millis(200);

/// One webhook's [`Outbox`], backed by this node.
pub(super) struct NodeOutbox {
    pub(super) node: Weak<Node>,
    pub(super) consumer: ConsumerName,
    /// The event types that the webhook subscribes to.
    pub(super) events: Vec<EventType>,
}

/// A run of consecutive events.
struct Read {
    /// The number of events lost to retention before the first one.
    missed: u64,
    events: Vec<Event>,
}

impl Outbox for NodeOutbox {
    async fn begin(&self, shard: ShardId) -> u64 {
        loop {
            let standing = self.node.upgrade().and_then(|node| node.standing(shard));
            let Some(mut standing) = standing else { return pending().await };
            if standing.wait_for(Option::is_some).await.is_err() {
                return pending().await;
            }
            if let Some(cursor) = self.cursor(shard).await {
                return cursor;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn end(&self, shard: ShardId) {
        let standing = self.node.upgrade().and_then(|node| node.standing(shard));
        if let Some(mut standing) = standing {
            // An error means that the node is stopping, which also ends the leader term.
            drop(standing.wait_for(Option::is_none).await);
        }
    }

    async fn next(&self, shard: ShardId, last: u64) -> Lot {
        loop {
            let newest = self.node.upgrade().and_then(|node| node.newest_event(shard));
            let Some(mut newest) = newest else { return pending().await };
            // A restarted replica may not have reapplied its events yet.
            if newest.wait_for(|newest| *newest > last).await.is_err() {
                return pending().await;
            }
            let read = self.read(shard, last).await;
            match read.and_then(|read| self.lot(shard, &read)) {
                Some(lot) => return lot,
                None => tokio::time::sleep(PAUSE).await,
            }
        }
    }

    async fn acknowledge(&self, shard: ShardId, last: u64) -> bool {
        let Some(node) = self.node.upgrade() else { return false };
        let acknowledge = Acknowledge { consumer: self.consumer.clone(), sequence: last };
        record(&node, shard, Command::Acknowledge(acknowledge)).await
    }
}

impl NodeOutbox {
    /// Returns the webhook's cursor, or `None` if the shard has no such consumer yet.
    async fn cursor(&self, shard: ShardId) -> Option<u64> {
        let (node, consumer) = (self.node.upgrade()?, self.consumer.clone());
        node.look(shard, move |engine| engine.cursor(&consumer)).await?
    }

    async fn read(&self, shard: ShardId, last: u64) -> Option<Read> {
        let node = self.node.upgrade()?;
        let look = move |engine: &engine::Shard| {
            let from = last.max(engine.kept_behind());
            let events = engine.events_behind(from, LOT_MAX).unwrap_or_default();
            Read { missed: from - last, events }
        };
        node.look(shard, look).await
    }

    /// Builds a batch, or returns `None` if there are no events. The batch has a body only if it includes a
    /// subscribed event or reports missed ones.
    fn lot(&self, shard: ShardId, Read { missed, events }: &Read) -> Option<Lot> {
        let last = events.last()?;
        let concerns = |event: &&Event| self.events.contains(&EventType::from(&event.fact));
        let wanted: Vec<&Event> = events.iter().filter(concerns).collect();
        let id = format!("{}_{}", last.id(shard), wanted.len());
        let is_news = !wanted.is_empty() || *missed > 0;
        let body = is_news.then(|| gateway::delivery(shard, &wanted, *missed, last.at).into());
        Some(Lot { id, last: last.sequence, body, missed: *missed })
    }
}

#[cfg(test)]
mod tests {
    use engine::view::Adjustment;
    use engine::{AdjustmentId, Fact, LogTime, Stock};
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
        let fact = Fact::Adjustment(Box::new(adjustment));
        sequences.map(|sequence| Event { sequence, at: LogTime(7), fact: fact.clone() }).collect()
    }

    fn told(events: Vec<EventType>, read: &Read) -> (u64, Option<(u64, usize)>) {
        let outbox = NodeOutbox { node: Weak::new(), consumer: "webhook-x".parse().expect("a name"), events };
        let lot = outbox.lot(ShardId(1), read).expect("there are events");
        let body = lot.body.map(|body| serde_json::from_slice::<Value>(&body).expect("JSON"));
        let told = |body: Value| {
            let events = body["data"].as_array().expect("a list").len();
            (body["missed"].as_u64().expect("a number"), events)
        };
        (lot.last, body.map(told))
    }

    #[test]
    fn a_webhook_is_told_of_what_concerns_it_and_always_of_what_it_missed() {
        let read = |missed| Read { missed, events: adjustments(5..=7) };
        assert_eq!(told(vec![EventType::Adjustment], &read(0)), (7, Some((0, 3))));
        assert_eq!(told(vec![EventType::Order], &read(0)), (7, None));
        assert_eq!(told(vec![EventType::Order], &read(4)), (7, Some((4, 0))));
    }
}
