//! Source of server-sent events for a queue's status. Each event is encoded once for all subscribers.

use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::GroupId;
use futures_util::{StreamExt, stream};

use super::channels::Subscription;
use super::metrics::StreamKind;
use super::subscriber::{StreamSource, event_from_json};
use crate::backend::Ports;
use crate::context::Context;
use crate::problem::Problem;

/// Interval between reads of a queue's status. The status is polled, because joins and the passing of time
/// change it without an event.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const CONCURRENT_READS_MAX: usize = 64;

pub(crate) struct QueueSource(Subscription<GroupId, Bytes>);

impl QueueSource {
    /// Opens the source, if the group exists.
    pub(crate) async fn open<P: Ports>(
        context: &Context<P>,
        group: GroupId,
        deadline: Instant,
    ) -> Result<QueueSource, Problem> {
        let access = context.public_access(&group, deadline).await?;
        let subscription = context.streams.queues.subscribe(group, || encode(&access.queue_status))?;
        context.streams.on_queue_subscriber.notify_one();
        Ok(QueueSource(subscription))
    }

    pub(crate) fn latest(&mut self) -> Bytes {
        self.0.latest()
    }
}

impl StreamSource for QueueSource {
    async fn next(&mut self) -> Option<Bytes> {
        self.0.changed().await.ok()?;
        Some(self.latest())
    }
}

/// Publishes the status of each group that has subscribers, until the future is dropped.
pub(super) async fn publish_changes<P: Ports>(context: &Context<P>) {
    loop {
        let groups = context.streams.queues.keys();
        if groups.is_empty() {
            context.streams.on_queue_subscriber.notified().await;
            continue;
        }
        let next_poll_at = tokio::time::Instant::now() + POLL_INTERVAL;
        stream::iter(groups).for_each_concurrent(CONCURRENT_READS_MAX, |group| publish(context, group)).await;
        tokio::time::sleep_until(next_poll_at).await;
    }
}

/// Publishes a group's status if it has changed. A failed or slow read is left to the next poll, so that one
/// shard does not delay the groups on other shards.
async fn publish<P: Ports>(context: &Context<P>, group: GroupId) {
    let reading = context.public_access(&group, Instant::now() + context.request_timeout);
    if let Ok(Ok(access)) = tokio::time::timeout(POLL_INTERVAL, reading).await {
        context.streams.queues.publish_if_changed(&group, encode(&access.queue_status));
    }
}

fn encode(status: &[u8]) -> Bytes {
    event_from_json(StreamKind::Queue.as_str(), status)
}
